import { drawHolders, priceLease, sizingTheLease } from '../src/blocks/05-sizing-the-lease.ts';
import { chosen, drawCurves, nearest, spread } from './curves.js';
import { find, make, say, seconds } from './elements.js';
import { scene } from './scene.js';

/** @type {readonly (readonly [string, number])[]} */
const CHOICES = [
  ['About 1 of 100', 0.01],
  ['About 1 of 6', 1 / 6],
  ['About 1 of 2', 0.5],
];

/** Fills the section of the page that compares short and long locks. */
export function showLockLength() {
  const place = find(document, '#length', HTMLElement);
  const slider = find(place, 'input', HTMLInputElement);
  const holders = drawHolders();
  const prices = spread(0.1, 60).map((ttlS) => priceLease(holders, ttlS));
  /** @type {{ x: number, label: string }[]} */
  const machine = [];

  const { draw } = scene(place, {
    questions: [
      {
        text: 'The work takes half a second on average. A few programs fall asleep. Each lock lasts one second. How many programs are still at work when their lock ends?',
        choices: CHOICES.map(([text]) => text),
        right: nearest(CHOICES, priceLease(holders, 1).late),
        because:
          'Make the lock longer, and fewer come too late. But about 1 of 1,000 programs crashes. Then all others wait until its lock ends.',
      },
    ],
    functions: [priceLease, drawHolders],
    draw: (known) => {
      const ttlS = chosen(slider);
      const price = priceLease(holders, ttlS);
      const late = `${(price.late * 100).toFixed(2)}%`;
      const common = { xUnit: ' s', xTicks: [0.1, 1, 10, 60], logX: true };
      const marks = [{ x: ttlS, label: '' }, ...machine];
      drawCurves(place, [
        {
          ...common,
          title: known ? `Too late: ${late} of the programs` : 'Programs that are too late',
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
          marks: marks.map(({ x }) => ({ x, label: '' })),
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
  markMachine(find(place, '.machine', HTMLElement), (ttlS) => {
    machine.push({ x: ttlS, label: 'your machine' });
    draw();
  });
}

/**
 * @param {ReturnType<typeof priceLease>} price
 * @param {string} percent
 */
function verdict({ ttlS, late, waitS }, percent) {
  if (late > 0.02) return `Too short: ${percent} of the programs still work when their lock ends.`;
  if (waitS > 0.03) return `Too long: after each crash, all others wait up to ${seconds(ttlS)}.`;
  return `A good middle. Still ${percent} come too late. Only a fence makes them harmless.`;
}

/**
 * Asks the page's server to measure its machine with `pawl advise`. If the page was opened as a file, it has no server. Then the
 * page says how to start one.
 *
 * @param {HTMLElement} place
 * @param {(ttlS: number) => void} show gets the best TTL for the machine, in s
 */
async function markMachine(place, show) {
  if (!location.protocol.startsWith('http')) {
    place.replaceChildren(
      'This page can also measure your own computer. In a checkout of Pawl, after npm ci, type: ',
      make('code', '', 'node packages/lab/bin/pawl-lab.js page'),
    );
    return;
  }
  say(place, 'Your machine is being measured. This takes 5 seconds.');
  try {
    const response = await fetch('advice');
    if (!response.ok) throw new Error(await response.text());
    const { bestTtlS, longestPauseMs } = await response.json();
    const pause = `${longestPauseMs.toFixed(0)} ms`;
    say(
      place,
      `pawl advise has measured your machine. Programs slept for up to ${pause} there. With a fence, a lock of ${seconds(bestTtlS)} costs the least.`,
    );
    show(bestTtlS);
  } catch (error) {
    say(place, `Your machine could not be measured: ${error instanceof Error ? error.message : error}`);
  }
}
