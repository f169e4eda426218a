import { element, setText } from './dom.js';
import { countText, measuredText, NOTHING } from './text.js';

/** @import { Activity, Overview } from './api.js' */

const WINDOW_MS = 15 * 60_000;
/** The time that one bar of a graph covers, in ms. Rare events are shown as bars. */
const BAR_MS = 30_000;
/** The number above a line chart only covers this many of the most recent ms. */
const RECENT_MS = 60_000;
/** The possible spacings of a graph's grid lines. */
const GRID_STEPS = [1, 2, 5]
  .flatMap((each) => [0, 1, 2, 3, 4, 5, 6].map((zeros) => each * 10 ** zeros))
  .sort((a, b) => a - b);

/** A number and its graph. */
class Figure {
  #value = element('p', { class: 'value' });
  #note = element('p', { class: 'quiet' });
  #container = element('div', { class: 'graph', 'aria-hidden': 'true' });
  #defaultNote = '';
  /** @type {uPlot | undefined} */
  #plot;
  #kind;
  /** @type {(value: number) => string} */
  #text = String;

  /**
   * @param {HTMLElement} parent
   * @param {string} title
   * @param {'line' | 'bars' | 'bad'} kind
   */
  constructor(parent, title, kind) {
    this.#kind = kind;
    const heading = element('h2', {}, title);
    this.card = element(
      'article',
      { class: `card figure ${kind}` },
      heading,
      this.#value,
      this.#note,
      this.#container,
    );
    parent.append(this.card);
    new ResizeObserver(() => this.#plot?.setSize(this.#size())).observe(this.#container);
  }

  /**
   * @param {(value: number) => string} text formats a value of the graph, with its unit
   * @param {string} value
   * @param {string} note
   * @param {number[]} times in seconds since the epoch
   * @param {(number | null)[]} values
   */
  show(text, value, note, times, values) {
    this.#text = text;
    setText(this.#value, value);
    this.#value.classList.toggle('some', this.#kind === 'bad' && values.some((each) => (each ?? 0) > 0));
    this.#defaultNote = note;
    this.#updateNote();
    this.#plot ??= this.#draw();
    this.#plot.setData([times, values]);
  }

  /** If the mouse is over the graph, shows the value at this place. Otherwise shows the usual note. */
  #updateNote() {
    const i = this.#plot?.cursor.idx;
    const [at, value] = [this.#plot?.data[0][i ?? -1], this.#plot?.data[1]?.[i ?? -1]];
    if (at === undefined) setText(this.#note, this.#defaultNote);
    else {
      const text = value === null || value === undefined ? NOTHING : this.#text(value);
      setText(this.#note, `${new Date(at * 1000).toLocaleTimeString()}: ${text}`);
    }
  }

  #size() {
    return { width: Math.max(120, this.#container.clientWidth), height: this.#container.clientHeight };
  }

  #draw() {
    const quiet = () => getComputedStyle(this.#note).color;
    const line = () => getComputedStyle(this.#container).borderTopColor;
    const paint = () => getComputedStyle(this.#container).color;
    const pale = () => paint().replace('rgb(', 'rgba(').replace(')', ', 0.14)');
    const isLine = this.#kind === 'line';
    const bars = isLine ? undefined : uPlot.paths.bars?.({ size: [0.8, 12] });
    /** @type {uPlot.Axis} */
    const axis = { stroke: quiet, font: '10px system-ui, sans-serif', ticks: { show: false } };
    return new uPlot(
      {
        ...this.#size(),
        padding: [6, 14, 0, 0],
        legend: { show: false },
        cursor: {
          y: false,
          drag: { x: false, y: false },
          sync: { key: 'figures' },
          points: { show: isLine, size: 6 },
        },
        scales: {
          x: { range: (_, __, last) => [last - WINDOW_MS / 1000, last + (isLine ? 0 : BAR_MS / 2000)] },
          y: { range: (_, __, max) => [0, Math.max(isLine ? 1 : 4, (max ?? 0) * 1.1)] },
        },
        axes: [
          {
            ...axis,
            size: 18,
            gap: 3,
            space: 70,
            grid: { show: false },
            values: (_, at) => at.map(clockText),
          },
          {
            ...axis,
            size: isLine ? 54 : 34,
            gap: 4,
            space: 26,
            incrs: isLine ? [0.1, 0.2, 0.5, ...GRID_STEPS] : GRID_STEPS,
            grid: { stroke: line, width: 1 },
            values: (_, at) => at.map(isLine ? this.#text : shortNumber),
          },
        ],
        series: [
          {},
          isLine
            ? {
                stroke: paint,
                fill: pale,
                width: 1.5,
                points: { size: 4, width: 0, fill: paint, filter: isolatedPoints },
              }
            : {
                fill: paint,
                width: 0,
                points: { show: false },
                ...(bars && { paths: bars }),
              },
        ],
        hooks: { setCursor: [() => this.#updateNote()] },
      },
      [[], []],
      this.#container,
    );
  }
}

/** The numbers at the top of the page. Each has a graph of the last 15 minutes. */
export class Figures {
  #grants;
  #waits;
  #lost;
  #errors;

  /** @param {HTMLElement} parent */
  constructor(parent) {
    this.#grants = new Figure(parent, 'Grants', 'line');
    this.#waits = new Figure(parent, 'Acquire p99', 'line');
    this.#lost = new Figure(parent, 'Lost leases', 'bad');
    this.#errors = new Figure(parent, 'Store errors', 'bad');
  }

  /**
   * @param {Activity} activity what happened on this server
   * @param {Pick<Overview, 'lostAtMs' | 'readsAll'> | undefined} overview `undefined` until the store has been read
   */
  show({ everyMs, endedAtMs, grants, waitP99Ms, storeErrors }, overview) {
    const times = grants.map((_, i) => (endedAtMs - (grants.length - i - 0.5) * everyMs) / 1000);
    const recentPoints = RECENT_MS / everyMs;
    const perSecond = grants.map((each) => (each === null ? null : (each * 1000) / everyMs));
    const recentRates = perSecond.slice(-recentPoints).filter((each) => each !== null);
    const rate = recentRates.reduce((sum, each) => sum + each, 0) / Math.max(1, recentRates.length);
    const here = 'this server';
    // If all programs use Pawl as a library, the server grants nothing.
    for (const { card } of [this.#grants, this.#waits]) card.hidden = !grants.some(Boolean);
    // The graph must have the unit of the number above it.
    const [unit, seconds] = rate > 0 && rate < 1 ? ['/min', 60] : ['/s', 1];
    /** @param {number} value */
    const rateText = (value) => `${shortNumber(value)} ${unit}`;
    const rates = perSecond.map((each) => (each === null ? null : each * seconds));
    this.#grants.show(rateText, rateText(rate * seconds), here, times, rates);
    const wait = waitP99Ms.slice(-recentPoints).findLast((each) => each !== null) ?? null;
    this.#waits.show(
      measuredText,
      measuredText(wait),
      wait === null ? 'none in the last minute' : here,
      times,
      [...waitP99Ms],
    );

    const errors = storeErrors.map((each, i) => ({ atMs: (times[i] ?? 0) * 1000, count: each ?? 0 }));
    const losses = (overview?.lostAtMs ?? []).map((atMs) => ({ atMs, count: 1 }));
    this.#lost.show(
      (each) => countText(each, 'lost', 'lost'),
      overview === undefined ? NOTHING : countText(losses.length),
      `found expired or force-released, ${overview?.readsAll === false ? 'your locks' : 'whole store'}, 15 min`,
      ...bars(losses, endedAtMs),
    );
    const failed = errors.reduce((sum, { count }) => sum + count, 0);
    this.#errors.show(
      (each) => countText(each, 'error'),
      countText(failed),
      `${here}, 15 min`,
      ...bars(errors, endedAtMs),
    );
  }
}

/**
 * @param {readonly { atMs: number, count: number }[]} events
 * @param {number} nowMs
 * @returns {[times: number[], counts: number[]]} of each bar: its middle in seconds, and its number of events
 */
function bars(events, nowMs) {
  const last = Math.floor(nowMs / BAR_MS);
  const first = last - WINDOW_MS / BAR_MS + 1;
  const counts = new Array(last - first + 1).fill(0);
  for (const { atMs, count } of events) {
    // Clock skew between servers can put an event in the future. It then goes into the last bar.
    const i = Math.min(last, Math.floor(atMs / BAR_MS)) - first;
    if (i >= 0) counts[i] += count;
  }
  return [counts.map((_, i) => ((first + i + 0.5) * BAR_MS) / 1000), counts];
}

/** @param {number} seconds since the epoch */
function clockText(seconds) {
  return new Date(seconds * 1000).toLocaleTimeString([], {
    hour: '2-digit',
    minute: '2-digit',
    hourCycle: 'h23',
  });
}

/** @param {number} value */
function shortNumber(value) {
  if (value >= 1000) return `${Number((value / 1000).toFixed(1))}k`;
  return String(Number(value.toFixed(1)));
}

/**
 * Finds points without neighbours. A line connects only neighbours, so these points need a dot.
 *
 * @param {uPlot} plot
 * @param {number} series
 * @returns {number[]}
 */
function isolatedPoints({ data }, series) {
  const values = data[series] ?? [];
  /** @param {number} i */
  const has = (i) => typeof values[i] === 'number';
  return [...values.keys()].filter((i) => has(i) && !has(i - 1) && !has(i + 1));
}
