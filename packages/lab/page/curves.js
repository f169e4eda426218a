import { toSvg } from '../src/chart.ts';
import { find } from './elements.js';

/**
 * Draws charts with a slider. The slider lies on the x axis of the charts, which is logarithmic.
 *
 * @param {HTMLElement} place
 * @param {readonly import('../src/chart.ts').Chart[]} charts
 */
export function drawCurves(place, charts) {
  const plots = find(place, '.plots', HTMLElement);
  const size = { width: Math.max(280, plots.clientWidth), height: charts.length === 1 ? 340 : 210 };
  plots.innerHTML = charts.map((chart) => toSvg(chart, size)).join('');
}

/**
 * The value of a slider on a logarithmic axis, rounded to two digits.
 *
 * @param {HTMLInputElement} slider
 */
export function chosen(slider) {
  return Number((10 ** slider.valueAsNumber).toPrecision(2));
}

/** How far an arrow key moves a slider on a logarithmic axis, in powers of ten. It always changes the second digit. */
const KEY_STEP = 0.05;
/** @type {Readonly<Record<string, number>>} */
const DIRECTIONS = { ArrowRight: 1, ArrowUp: 1, ArrowLeft: -1, ArrowDown: -1 };

/**
 * Finds the slider on a scene's logarithmic axis. Its own step is tiny so that dragging is smooth, and {@link chosen} would
 * round it away, so the arrow keys get a larger one.
 *
 * @param {HTMLElement} place
 */
export function logSlider(place) {
  const slider = find(place, 'input', HTMLInputElement);
  slider.addEventListener('keydown', (event) => {
    const direction = DIRECTIONS[event.key];
    if (direction === undefined || event.altKey || event.metaKey) return;
    event.preventDefault();
    slider.valueAsNumber += direction * KEY_STEP;
    slider.dispatchEvent(new Event('input', { bubbles: true }));
  });
  return slider;
}

/**
 * Values with equal distances on a logarithmic axis.
 *
 * @param {number} from
 * @param {number} to
 */
export function spread(from, to) {
  const last = 40;
  return Array.from({ length: last + 1 }, (_, i) => (i === last ? to : from * (to / from) ** (i / last)));
}

/**
 * The choice closest to the measured value.
 *
 * @param {readonly (readonly [text: string, value: number])[]} choices
 * @param {number} measured
 */
export function nearest(choices, measured) {
  const [best] = choices.toSorted(([, a], [, b]) => Math.abs(a - measured) - Math.abs(b - measured));
  return best?.[0] ?? '';
}
