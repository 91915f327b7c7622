/**
 * Renders a chart as static SVG with Observable Plot. The chart needs no JavaScript and can be printed. It takes its colours from the page,
 * so it follows the light or dark theme.
 *
 * Each mark shows the median of several runs, with a whisker from the minimum to the maximum. Hovering over a mark shows its numbers, which
 * are also in the table below the chart.
 */

import { barY, dot, line, plot, ruleX } from '@observablehq/plot';
import { parseHTML } from 'linkedom';

import type { Spread } from '../../../test/support/figures/spread.ts';
import { escapeHtml, formatNumber, formatCompact } from './number-text.ts';

export interface Series {
  /** The index that selects the colour and marker shape of the series. */
  readonly colour: number;
  readonly name: string;
  readonly points: readonly { readonly x: number; readonly y: Spread }[];
}

export interface Chart {
  readonly title: string;
  readonly xTitle: string;
  /** The x scale: `point` spaces discrete values evenly, and `log` is for measured values. */
  readonly xKind: 'point' | 'log';
  readonly xText: (value: number) => string;
  readonly yKind: 'linear' | 'log';
  readonly mark: 'line' | 'dot' | 'bar';
  readonly series: readonly Series[];
}

/** A shape for each colour, for readers who cannot tell the colours apart. */
const shapes = ['circle', 'square', 'triangle', 'diamond'];
/** Plot needs a DOM document to create its elements. Node has neither a DOM nor its type declarations. */
const { document } = parseHTML('<!doctype html><html><body></body></html>') as { readonly document: unknown };

/** Renders the chart and its title as a `figure` element. */
export function chartHtml({ title, xTitle, xKind, xText, yKind, mark, series }: Chart): string {
  const rows = series.flatMap(({ colour, name, points }) =>
    points.map(({ x, y }) => ({
      ...y,
      x,
      colour,
      paint: `var(--c${colour})`,
      shape: shapes[colour % shapes.length],
      text: `${name}, ${xText(x)}: ${spreadText(y)}`,
    })),
  );
  const axis = { label: xTitle, labelAnchor: 'center', labelArrow: 'none', tickFormat: xText } as const;
  // Bars and dots with the same x value are drawn side by side. Lines share the same x positions.
  const isLine = mark === 'line';
  const place = isLine ? { x: 'x' } : { fx: 'x', x: 'colour' };
  const at = { ...place, y: 'median', title: 'text' };
  const whiskers = ruleX(rows, {
    ...place,
    y1: 'min',
    y2: 'max',
    stroke: mark === 'bar' ? 'currentColor' : 'paint',
  });
  const dots = dot(rows, { ...at, fill: 'paint', symbol: 'shape' });
  const chart = plot({
    document,
    width: 560,
    height: 300,
    marginLeft: 52,
    marginBottom: 44,
    ...(isLine ? { x: { ...axis, type: xKind } } : { x: { axis: null, type: 'band' }, fx: axis }),
    y: {
      type: yKind,
      zero: yKind === 'linear',
      nice: true,
      grid: true,
      label: null,
      ticks: 5,
      tickFormat: formatCompact,
    },
    color: { type: 'identity' },
    symbol: { type: 'identity' },
    marks: {
      line: [line(rows, { x: 'x', y: 'median', z: 'colour', stroke: 'paint' }), whiskers, dots],
      dot: [whiskers, dots],
      bar: [barY(rows, { ...at, fill: 'paint' }), whiskers],
    }[mark],
  }) as { readonly outerHTML: string };
  return `<figure><figcaption>${escapeHtml(title)}</figcaption>${chart.outerHTML}</figure>`;
}

/** Formats a spread as `12,300 (11,900 to 12,800)`, or as a single number if all runs gave the same result. */
function spreadText({ min, median, max }: Spread): string {
  if (min === max) return formatNumber(median);
  return `${formatNumber(median)} (${formatNumber(min)} to ${formatNumber(max)})`;
}
