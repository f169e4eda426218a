/**
 * Draws charts as SVG, with colours for light and dark backgrounds. This module also runs in a browser. A library such as uPlot
 * draws on a canvas, so the SVG files would still need this code.
 */

export interface Curve {
  readonly label: string;
  /** Sorted by x. */
  readonly points: readonly Point[];
}

export type Point = readonly [x: number, y: number];

export interface Chart {
  readonly title: string;
  readonly xLabel?: string;
  /** The unit is written after each number on the axis. */
  readonly xUnit?: string;
  readonly yUnit?: string;
  /** The numbers on the x axis. */
  readonly xTicks: readonly number[];
  readonly logX: boolean;
  readonly curves: readonly Curve[];
  /** Points to mark with a dot. */
  readonly dots?: readonly Point[];
  /** Vertical lines with a label. */
  readonly marks?: readonly { readonly x: number; readonly label: string }[];
}

export interface Size {
  readonly width: number;
  readonly height: number;
}

/** The margins around the curves, in px. */
export const MARGIN = { left: 52, right: 16, top: 38, bottom: 52 };

const STYLE = `
  .chart { --text: #1f2328; --quiet: #59636e; --line: #d1d9e0; --c0: #1a56c4; --c1: #b8430b }
  @media (prefers-color-scheme: dark) {
    .chart { --text: #f0f6fc; --quiet: #9da5af; --line: #3d444d; --c0: #82b1ff; --c1: #ff9d5c }
  }
  .chart text { fill: var(--text) } .chart .tick { font-size: 13px; fill: var(--quiet) }
  .chart line { stroke: var(--line) } .chart .mark { stroke: var(--text); stroke-dasharray: 3 4; stroke-width: 2 }
  .chart polyline { fill: none; stroke-width: 3; stroke-linejoin: round }
  .chart .c0 { stroke: var(--c0) } .chart .l0 { fill: var(--c0) } .chart .c1 { stroke: var(--c1) } .chart .l1 { fill: var(--c1) }
  .chart circle { fill: var(--text) }
`;

/** Draws a chart. The size is in px. */
export function toSvg(chart: Chart, { width, height }: Size): string {
  const { title, xLabel = '', xTicks, logX, curves, dots = [], marks = [], xUnit = '', yUnit = '' } = chart;
  const points = curves.flatMap((curve) => curve.points);
  const yTicks = ticksTo(Math.max(...points.map(([, y]) => y)));
  const top = yTicks.at(-1) ?? 1;
  const scale = (x: number) => (logX ? Math.log10(x) : x);
  const from = scale(Math.min(...points.map(([x]) => x)));
  const to = scale(Math.max(...points.map(([x]) => x)));
  const right = width - MARGIN.right;
  const bottom = height - MARGIN.bottom;
  const px = (x: number) => round(MARGIN.left + ((scale(x) - from) / (to - from)) * (right - MARGIN.left));
  const py = (y: number) => round(bottom - (y / top) * (bottom - MARGIN.top));

  const grid = yTicks.map(
    (y) =>
      `<line x1="${MARGIN.left}" x2="${right}" y1="${py(y)}" y2="${py(y)}"/>` +
      `<text class="tick" x="${MARGIN.left - 8}" y="${py(y) + 4}" text-anchor="end">${y}${yUnit}</text>`,
  );
  const xs = xTicks.map(
    (x) => `<text class="tick" x="${px(x)}" y="${bottom + 28}" text-anchor="middle">${x}${xUnit}</text>`,
  );
  const upright = marks.map(({ x, label }) => {
    const anchor = px(x) > width / 2 ? 'end' : 'start';
    return (
      `<line class="mark${label === '' ? '' : ' c1'}" x1="${px(x)}" x2="${px(x)}" y1="${MARGIN.top}" y2="${bottom}"/>` +
      `<text class="tick" x="${px(x) + (anchor === 'end' ? -6 : 6)}" y="${MARGIN.top + 12}" text-anchor="${anchor}">${label}</text>`
    );
  });
  const lines = curves.map(({ label, points: each }, i) => {
    // The label is at three quarters of the curve, where there is room for it.
    const [x = 0, y = 0] = each[Math.floor(each.length * 0.75)] ?? [];
    const path = each.map(([a, b]) => `${px(a)},${py(b)}`).join(' ');
    return (
      `<polyline class="c${i}" points="${path}"/>` +
      `<text class="l${i}" x="${px(x) - 4}" y="${py(y) - 9}" text-anchor="end">${label}</text>`
    );
  });
  const circles = dots.map(([x, y]) => `<circle cx="${px(x)}" cy="${py(y)}" r="6"/>`);
  return `<svg xmlns="http://www.w3.org/2000/svg" class="chart" viewBox="0 0 ${width} ${height}" font-family="system-ui, sans-serif" font-size="14" role="img" aria-label="${title}">
<style>${STYLE}</style>
<text x="0" y="18" font-weight="600">${title}</text>
<text class="tick" x="${right}" y="${height - 6}" text-anchor="end">${xLabel}</text>
${[...grid, ...xs, ...upright, ...lines, ...circles].join('\n')}
</svg>
`;
}

/** The numbers for an axis: round numbers from 0 to at least `most`. */
function ticksTo(most: number): number[] {
  const rough = (most || 1) / 4;
  const unit = 10 ** Math.floor(Math.log10(rough));
  const step = [1, 2, 5, 10].map((each) => each * unit).find((each) => each >= rough) ?? rough;
  return Array.from({ length: Math.ceil(most / step) + 1 }, (_, i) => Number((i * step).toPrecision(6)));
}

function round(px: number): number {
  return Number(px.toFixed(1));
}
