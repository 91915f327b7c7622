/** Reads the time of `restore --as-of`. A wrong guess would discard hours of writes, so a text with two meanings is refused. */

import { UsageFailure } from '../../../program/command-failure.ts';

const unitsMs: ReadonlyMap<string, number> = new Map(
  (
    [
      [1_000, 's sec secs second seconds'],
      [60_000, 'm min mins minute minutes'],
      [3_600_000, 'h hr hrs hour hours'],
      [86_400_000, 'd day days'],
    ] as const
  ).flatMap(([ms, names]) => names.split(' ').map((name) => [name, ms] as const)),
);
const agoPattern = /^(?:\d{1,9}(?:\.\d{1,9})? ?[a-z]+ ?)+ ago$/;
const clockPattern =
  /^(?:(?<date>\d{4}-\d\d-\d\d)[t ])?(?<hour>\d\d?)(?<rest>:\d\d(?::\d\d(?:[.,]\d{1,9})?)?) ?(?:(?<half>[ap])m|(?<zone>z|utc|[+-]\d\d(?::?\d\d)?))?$/;
const textLengthMax = 64;

/** Returns the instant in milliseconds since the epoch. Throws `UsageFailure` unless the text names exactly one instant, in the past. */
export function parseInstant(text: string, now: Temporal.ZonedDateTime): number {
  const refuse = (problem: string): UsageFailure =>
    new UsageFailure(`--as-of ${JSON.stringify(text.slice(0, textLengthMax))} ${problem}.`);
  const normalized = text.trim().toLowerCase().replaceAll(/\s+/g, ' ');
  const isShort = normalized.length <= textLengthMax;
  const ageMs = isShort && agoPattern.test(normalized) ? sumDuration(normalized) : Number.NaN;
  if (ageMs <= now.epochMilliseconds) return now.epochMilliseconds - Math.round(ageMs);
  const { date, hour, rest = '', half, zone } = clockPattern.exec(normalized)?.groups ?? {};
  if (hour === undefined)
    throw refuse(
      'is not a time. Write it like 14:02, 2027-01-09T14:02:30, 2027-01-09T13:02:30Z or "10m ago"',
    );
  if (half === undefined && hour.length === 1)
    throw refuse(`is ambiguous. Write 0${hour}${rest} or ${Number(hour) + 12}${rest}`);
  const zoneId = zone === undefined ? now.timeZoneId : /^[+-]/.test(zone) ? zone : 'UTC';
  const hourOfDay = half === undefined ? Number(hour) : (Number(hour) % 12) + (half === 'p' ? 12 : 0);
  let earlier, later: Temporal.ZonedDateTime;
  try {
    if (half !== undefined && Number(hour) > 12) throw new RangeError('the hour is above 12');
    const day = date ?? now.withTimeZone(zoneId).toPlainDate().toString();
    const local = Temporal.PlainDateTime.from(`${day}T${String(hourOfDay).padStart(2, '0')}${rest}`);
    earlier = local.toZonedDateTime(zoneId, { disambiguation: 'earlier' });
    later = local.toZonedDateTime(zoneId, { disambiguation: 'later' });
  } catch {
    throw refuse('is not a valid time');
  }
  if (!earlier.equals(later))
    throw refuse(
      `is ambiguous, because the clocks were changed then. Write ${formatZoned(earlier)} or ${formatZoned(later)}`,
    );
  if (earlier.epochMilliseconds <= now.epochMilliseconds) return earlier.epochMilliseconds;
  const advice =
    date === undefined ? `. For yesterday, write ${formatZoned(earlier.subtract({ days: 1 }))}` : '';
  throw refuse(`is in the future: it is now ${formatZoned(now)}${advice}`);
}

/** The instant in this machine's time zone, in a form that `parseInstant` reads. */
export function formatInstant(epochMs: number): string {
  return formatZoned(toLocalTime(epochMs));
}

export function toLocalTime(epochMs: number): Temporal.ZonedDateTime {
  return Temporal.Instant.fromEpochMilliseconds(Math.floor(epochMs)).toZonedDateTimeISO(
    Temporal.Now.timeZoneId(),
  );
}

function formatZoned(time: Temporal.ZonedDateTime): string {
  return time.toString({ timeZoneName: 'never' });
}

/** NaN if a unit is unknown. */
function sumDuration(text: string): number {
  return text
    .matchAll(/([\d.]+) ?([a-z]+)/g)
    .reduce((sum, [, count, unit = '']) => sum + Number(count) * (unitsMs.get(unit) ?? Number.NaN), 0);
}
