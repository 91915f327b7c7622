/** Formats numbers for display, with units for large numbers. */

import type { Spread } from '../../../test/support/figures/spread.ts';

const kibibyte = 1024;
const mebibyte = 1024 * kibibyte;
const gibibyte = 1024 * mebibyte;

/** Formats a measurement with two significant digits, such as `12,000`, `46` or `0.079`. A third digit would be noise. */
export function formatNumber(value: number): string {
  if (value === 0) return '0';
  const rounded = Number(value.toPrecision(2));
  return Math.abs(rounded) >= 1_000 ? rounded.toLocaleString('en-US') : String(rounded);
}

/** Formats a number compactly for axis labels, such as `12.3k`. */
export function formatCompact(value: number): string {
  if (value >= 1e6) return `${Number((value / 1e6).toPrecision(3))}M`;
  if (value >= 1e3) return `${Number((value / 1e3).toPrecision(3))}k`;
  return String(Number(value.toPrecision(3)));
}

/** Formats a size in binary units, such as `64 KiB`. */
export function formatBytes(value: number): string {
  const inUnits = (unitBytes: number): string =>
    (value / unitBytes).toLocaleString('en-US', { maximumSignificantDigits: 3 });
  if (value >= gibibyte) return `${inUnits(gibibyte)} GiB`;
  if (value >= mebibyte) return `${inUnits(mebibyte)} MiB`;
  return value >= kibibyte ? `${inUnits(kibibyte)} KiB` : `${inUnits(1)} B`;
}

/** Escapes text for an HTML element or attribute. */
export function escapeHtml(text: string): string {
  return text
    .replaceAll('&', '&amp;')
    .replaceAll('<', '&lt;')
    .replaceAll('>', '&gt;')
    .replaceAll('"', '&quot;');
}

/** Formats a table cell: the median, followed by the minimum and maximum in smaller type. */
export function cellHtml(spread: Spread | undefined): string {
  if (spread === undefined) return '';
  const { min, median, max } = spread;
  if (min === max) return formatNumber(median);
  return `${formatNumber(median)} <small>(${formatNumber(min)} to ${formatNumber(max)})</small>`;
}
