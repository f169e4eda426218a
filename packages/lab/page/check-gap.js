import { assembly, drawLate, missedShare, passesFence, slipsThrough } from '../src/assembly.ts';
import { chosen, drawCurves, logSlider, nearest, spread } from './curves.js';
import { find, say } from './elements.js';
import { scene } from './scene.js';

/** @type {readonly (readonly [string, number])[]} */
const CHOICES = [
  ['About 1 in 100', 0.01],
  ['About 10 in 100', 0.1],
  ['About 70 in 100', 0.7],
];

/** Fills the section of the page where program A checks its own lock, and saves a value some time later. */
export function showCheckGap() {
  const place = find(document, '#gaps', HTMLElement);
  const slider = logSlider(place);
  const late = drawLate();
  const gapsMs = spread(1, 1000);
  const fenced = late.filter(passesFence).length;
  const curves = [
    { label: 'The fence', points: gapsMs.map((ms) => /** @type {const} */ ([ms, fenced])) },
    {
      label: 'A checks',
      points: gapsMs.map((ms) => /** @type {const} */ ([ms, missedShare(late, ms / 1000) * 100])),
    },
  ];

  say(find(place, '.late', HTMLElement), late.length.toLocaleString('en'));

  const { draw } = scene(place, {
    questions: [
      {
        text: 'Each client checks that it still holds the lock, and writes one second later. How many of the stale writes does this check miss?',
        choices: CHOICES.map(([text]) => text),
        right: nearest(CHOICES, missedShare(late, 1)),
        because:
          'The check cannot detect a pause that begins after it. The longer the time between the check and the write, the more often that happens.',
      },
    ],
    functions: [missedShare, slipsThrough],
    draw: (known) => {
      const gapMs = chosen(slider);
      const share = missedShare(late, gapMs / 1000);
      const percent = `${(share * 100).toFixed(1)}%`;
      drawCurves(place, [
        {
          title: known ? `Stale writes that get through: ${percent}` : 'Stale writes that get through',
          yUnit: '%',
          xUnit: ' ms',
          xTicks: [1, 10, 100, 1000],
          logX: true,
          curves,
          marks: [{ x: gapMs, label: '' }],
          dots: [
            [gapMs, fenced],
            [gapMs, share * 100],
          ],
        },
      ]);
      say(find(place, '.value', HTMLElement), `${gapMs} ms`);
      slider.setAttribute('aria-valuetext', `${gapMs} ms`);
      return {
        verdict: `A’s own check misses ${percent} of the stale writes. The fence misses ${fenced === 0 ? 'none' : fenced}.`,
        good: false,
        call: `missedShare(drawLate(), ${gapMs / 1000})`,
        result: share,
        lines: assembly.lines,
      };
    },
  });
  addEventListener('resize', draw);
}
