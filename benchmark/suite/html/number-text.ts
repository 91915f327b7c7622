/** Formats numbers for display: three significant digits, with units for large numbers. */

import type { Spread } from '../spread.ts';

const kibibyte = 1024;
const mebibyte = 1024 * kibibyte;
const gibibyte = 1024 * mebibyte;

/** Formats a number with three significant digits, such as `12,300`, `45.6` or `0.0789`. */
export function formatNumber(value: number): string {
  if (value === 0) return '0';
  const rounded = Number(value.toPrecision(3));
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
  if (value >= gibibyte) return `${formatNumber(value / gibibyte)} GiB`;
  if (value >= mebibyte) return `${formatNumber(value / mebibyte)} MiB`;
  return value >= kibibyte ? `${formatNumber(value / kibibyte)} KiB` : `${formatNumber(value)} B`;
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
