/** Formats numbers and times for display, and parses durations. */

const second = 1_000;
const day = 86_400 * second;
/** Every command accepts a TTL up to this. */
const durationMsMax = 100 * 365 * day;
/** The units accepted in a duration. A lone capital `M` is rejected because it could mean month or minute. */
const inputUnits: readonly (readonly [names: RegExp, ms: number])[] = [
  [/^(?:ms|msecs?|millis|milliseconds?)$/i, 1],
  [/^(?:s|secs?|seconds?)$/i, second],
  [/^m$|^[mM](?:in|IN)(?:s|S|utes?|UTES?)?$/, 60 * second],
  [/^(?:h|hrs?|hours?)$/i, 3_600 * second],
  [/^(?:d|days?)$/i, day],
  [/^(?:w|wks?|weeks?)$/i, 7 * day],
  [/^(?:mos?|months?)$/i, 30 * day],
  [/^(?:y|yrs?|years?)$/i, 365 * day],
];

/**
 * Parses a duration such as `4 d 9 h`, `10 min` or `1 month` (30 days) into whole milliseconds. Returns `Infinity` for `never` or empty
 * text, and undefined for invalid text, a zero duration, or one above 100 years.
 * `1.000 s` is invalid, because the dot could be a thousands separator.
 */
export function parseDurationMs(text: string): number | undefined {
  const input = text.trim().replace(/^in /i, '');
  if (/^(?:never)?$/i.test(input)) return Infinity;
  const parts = [...input.matchAll(/(\d+(?:\.\d\d?)?)\s*([a-z]+)\s*/gi)];
  if (parts.map(([part]) => part).join('') !== input) return undefined;
  const ms = parts.reduce((sum, [, count, unit = '']) => {
    return sum + Number(count) * (inputUnits.find(([names]) => names.test(unit))?.[1] ?? NaN);
  }, 0);
  return ms >= 1 && ms <= durationMsMax ? Math.round(ms) : undefined;
}

/** Formats a time as `14:03:02`, preceded by the date unless it is today. A date in another year has the year. */
export function formatTime(ms: number): string {
  const date = new Date(ms);
  const time = date.toLocaleTimeString('en-GB');
  const now = new Date();
  if (date.toDateString() === now.toDateString()) return time;
  const year = date.getFullYear() === now.getFullYear() ? undefined : 'numeric';
  return `${date.toLocaleDateString('en-GB', { day: 'numeric', month: 'short', year })}, ${time}`;
}

/** Formats a count as `1,204`. Counts of 10,000 or more are abbreviated, as in `902k`. */
export function formatCount(count: number): string {
  if (count < 10_000) return count.toLocaleString('en');
  return count.toLocaleString('en', { notation: 'compact', maximumSignificantDigits: 3 }).replace('K', 'k');
}

/** Formats a rate as `0.4` or `1,204`. */
export function formatRate(rate: number): string {
  return formatCount(rate < 10 ? Number(rate.toPrecision(2)) : Math.round(rate));
}

/** Formats a latency as `0.42 ms` or `1.3 s`. */
export function formatLatency(ms: number): string {
  return ms < second ? `${formatRate(ms)} ms` : `${formatRate(ms / second)} s`;
}

/** Joins names into a list such as `n1, n2 and n3`. */
export function joinNames(names: readonly string[]): string {
  const last = names.at(-1) ?? '';
  return names.length < 2 ? last : `${names.slice(0, -1).join(', ')} and ${last}`;
}

/** Escapes text so that it matches literally in a glob pattern. */
export function escapeGlob(text: string): string {
  return text.replaceAll(/[*?[\]\\]/g, String.raw`\$&`);
}

/** Converts a search text to a glob pattern in which only `*` is a wildcard. */
export function toSearchGlob(text: string): string {
  return text.split('*').map(escapeGlob).join('*');
}
