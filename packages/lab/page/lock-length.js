import { drawHolders, priceLease, sizingTheLease } from '../src/blocks/05-sizing-the-lease.ts';
import { chosen, drawCurves, logSlider, nearest, spread } from './curves.js';
import { find, make, say, seconds } from './elements.js';
import { scene } from './scene.js';

/** @type {readonly (readonly [string, number])[]} */
const CHOICES = [
  ['About 1 in 100', 0.01],
  ['About 1 in 6', 1 / 6],
  ['About 1 in 2', 0.5],
];

/** Fills the section of the page that compares short and long locks. */
export function showLockLength() {
  const place = find(document, '#length', HTMLElement);
  const slider = logSlider(place);
  const holders = drawHolders();
  const prices = spread(0.1, 60).map((ttlS) => priceLease(holders, ttlS));

  const { draw } = scene(place, {
    questions: [
      {
        text: 'Each lock lasts one second. The work takes half a second on average, and a few clients have a long pause. How many clients are still working when their lock expires?',
        choices: CHOICES.map(([text]) => text),
        right: nearest(CHOICES, priceLease(holders, 1).late),
        because:
          'With a longer TTL, fewer clients outlive their lock. But about 1 in 1,000 clients crashes, and the others then have to wait until its lock expires.',
      },
    ],
    functions: [priceLease, drawHolders],
    draw: (known) => {
      const ttlS = chosen(slider);
      const price = priceLease(holders, ttlS);
      const late = `${(price.late * 100).toFixed(2)}%`;
      const common = { xUnit: ' s', xTicks: [0.1, 1, 10, 60], logX: true };
      const marks = [{ x: ttlS, label: '' }];
      drawCurves(place, [
        {
          ...common,
          title: known ? `${late} of clients outlive their lock` : 'Clients that outlive their lock',
          yUnit: '%',
          curves: [{ label: '', points: prices.map((each) => [each.ttlS, each.late * 100]) }],
          marks,
          dots: [[ttlS, price.late * 100]],
        },
        {
          ...common,
          title: known ? `After a crash, all others wait up to ${seconds(ttlS)}` : 'Waiting after a crash',
          yUnit: ' s',
          curves: [{ label: '', points: prices.map((each) => [each.ttlS, each.ttlS]) }],
          marks,
          dots: [[ttlS, ttlS]],
        },
      ]);
      say(find(place, '.value', HTMLElement), seconds(ttlS));
      slider.setAttribute('aria-valuetext', seconds(ttlS));
      return {
        verdict: verdict(price, late),
        good: price.late <= 0.02 && price.waitS <= 0.03,
        call: `priceLease(drawHolders(), ${ttlS})`,
        result: price,
        lines: sizingTheLease.lines,
      };
    },
  });
  addEventListener('resize', draw);
  void measureMachine(find(place, '.machine', HTMLElement));
}

/**
 * @param {ReturnType<typeof priceLease>} price
 * @param {string} percent
 */
function verdict({ ttlS, late, waitS }, percent) {
  if (late > 0.02)
    return `For a lock that is never renewed, this TTL is too short: ${percent} of clients are still working when their lock expires.`;
  if (waitS > 0.03) return `This TTL is too long: after each crash, all others wait up to ${seconds(ttlS)}.`;
  return `This TTL is a good compromise, but ${percent} of clients still outlive their lock, so you need a fence.`;
}

/**
 * Asks the page's server to measure its machine with `pawl advise`. Only `pawl-lab page` can do that, so a saved copy of the
 * page shows that command instead.
 *
 * @param {HTMLElement} place
 */
async function measureMachine(place) {
  const { url } = place.dataset;
  if (url === undefined) {
    place.replaceChildren(
      'To see which TTL suits your own machine, run this in a checkout of Pawl, after npm ci: ',
      make('code', '', 'npx pawl-lab page'),
    );
    return;
  }
  say(place, 'Measuring the pauses on your machine, which takes 5 seconds…');
  try {
    const response = await fetch(url);
    if (!response.ok) throw new Error((await response.text()) || `HTTP status ${response.status}`);
    const { bestTtlS, longestPauseMs } = await response.json();
    const pause = `${longestPauseMs.toFixed(0)} ms`;
    say(
      place,
      `pawl advise has measured your machine, and saw pauses of up to ${pause}. Unlike the locks in this experiment, Pawl renews its leases, so they only have to outlast a pause and not the work. For such a lease with a fence, it recommends a TTL of ${seconds(bestTtlS)}.`,
    );
  } catch (error) {
    say(
      place,
      `Your machine could not be measured (${error instanceof Error ? error.message : error}). Run npx pawl advise in a terminal instead.`,
    );
  }
}
