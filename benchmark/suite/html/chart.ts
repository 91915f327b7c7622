/**
 * A chart as SVG, drawn beforehand by Observable Plot: it needs no script, prints, and takes its colours from the page, so that
 * it follows light and dark.
 *
 * A mark is the median of some runs; the whisker behind it goes from the minimum to the maximum. Every mark shows its numbers on hover, and
 * the table beneath a chart has them all.
 */

import { barY, dot, line, plot, ruleX } from '@observablehq/plot';
import { parseHTML } from 'linkedom';

import type { Spread } from '../spread.ts';
import { escaped, numberText, shortText } from './number-text.ts';

export interface Series {
  /** The number of its colour, and of its shape. */
  readonly colour: number;
  readonly name: string;
  readonly points: readonly { readonly x: number; readonly y: Spread }[];
}

export interface Chart {
  readonly title: string;
  readonly xTitle: string;
  /** An axis of discrete steps is evenly spaced; an axis of measured values is logarithmic. */
  readonly xKind: 'point' | 'log';
  readonly xText: (value: number) => string;
  readonly yKind: 'linear' | 'log';
  readonly mark: 'line' | 'dot' | 'bar';
  readonly series: readonly Series[];
}

/** A shape for each colour, for readers who cannot tell the colours apart. */
const shapes = ['circle', 'square', 'triangle', 'diamond'];
/** Plot makes its elements in a document, and Node has none, nor the types of one. */
const { document } = parseHTML('<!doctype html><html><body></body></html>') as { readonly document: unknown };

/** The chart in a `figure`, with its title. */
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
  // Bars and dots of one step stand side by side, and lines share their points.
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
      tickFormat: shortText,
    },
    color: { type: 'identity' },
    symbol: { type: 'identity' },
    marks: {
      line: [line(rows, { x: 'x', y: 'median', z: 'colour', stroke: 'paint' }), whiskers, dots],
      dot: [whiskers, dots],
      bar: [barY(rows, { ...at, fill: 'paint' }), whiskers],
    }[mark],
  }) as { readonly outerHTML: string };
  return `<figure><figcaption>${escaped(title)}</figcaption>${chart.outerHTML}</figure>`;
}

/** `12,300 (11,900 to 12,800)`, or the figure alone where there was one run. */
function spreadText({ min, median, max }: Spread): string {
  if (min === max) return numberText(median);
  return `${numberText(median)} (${numberText(min)} to ${numberText(max)})`;
}
