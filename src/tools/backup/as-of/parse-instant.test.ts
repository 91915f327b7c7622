import assert from 'node:assert/strict';
import { test } from 'node:test';

import * as fc from 'fast-check';

import { UsageFailure } from '../../../program/command-failure.ts';
import { formatInstant, parseInstant } from './parse-instant.ts';

/** The clocks of Berlin went back from 03:00 to 02:00 on this day. */
const now = Temporal.ZonedDateTime.from('2026-10-25T15:00:00[Europe/Berlin]');

for (const [text, expected] of [
  ['14:02', '13:02:00.000'],
  [' 14:02:30.250\r\n', '13:02:30.250'],
  ['2:02 PM', '13:02:00.000'],
  ['09:15', '08:15:00.000'],
  ['13:02Z', '13:02:00.000'],
  ['2026-10-25 14:02', '13:02:00.000'],
  ['2026-10-25t13:02:00z', '13:02:00.000'],
  ['2026-10-25 13:02 UTC', '13:02:00.000'],
  ['2026-10-25T02:30+02:00', '00:30:00.000'],
  ['2026-10-25T08:02-0500', '13:02:00.000'],
  ['10m ago', '13:50:00.000'],
  ['1h30m ago', '12:30:00.000'],
  ['1.5 Hours  AGO', '12:30:00.000'],
  ['90 seconds ago', '13:58:30.000'],
] as const) {
  test(`${JSON.stringify(text)} is ${expected} UTC`, () => {
    assert.equal(new Date(parseInstant(text, now)).toISOString(), `2026-10-25T${expected}Z`);
  });
}

for (const [text, message] of [
  ['2:02', /ambiguous\. Write 02:02 or 14:02/],
  ['02:30', /ambiguous, because the clocks .*02:30:00\+02:00 or .*02:30:00\+01:00/],
  ['2026-03-29 02:30', /ambiguous, because the clocks/],
  ['15:01', /in the future: .* For yesterday, write 2026-10-24T15:01:00\+02:00/],
  ['2026-10-26 01:00', /in the future: it is now 2026-10-25T15:00:00\+01:00\.$/],
  ['24:30', /not a valid time/],
  ['14:02 pm', /not a valid time/],
  ['2026-02-30 14:02', /not a valid time/],
  ['2026-10-25', /not a time/],
  ['10/11/2026 14:02', /not a time/],
  ['10m', /not a time/],
  ['10 months ago', /not a time/],
  ['999999999d ago', /not a time/],
  ['', /not a time/],
] as const) {
  test(`${JSON.stringify(text)} is refused`, () => assert.throws(() => parseInstant(text, now), message));
}

test('a printed instant is read back as itself', async () => {
  const roundTrips = (epochMs: number): boolean => parseInstant(formatInstant(epochMs), now) === epochMs;
  await fc.assert(fc.property(fc.integer({ min: 1e12, max: now.epochMilliseconds }), roundTrips), {
    seed: 1,
  });
});

test('any text is an instant in the past, or is refused with a message', async () => {
  const piece = fc.constantFrom(
    '1',
    '02',
    '14',
    '99',
    ':',
    '-',
    '+',
    '.',
    ' ',
    'T',
    'Z',
    'm',
    'pm',
    ' ago',
    '2026-10-25',
  );
  const isHandled = (pieces: readonly string[]): boolean => {
    try {
      return parseInstant(pieces.join(''), now) <= now.epochMilliseconds;
    } catch (error) {
      return error instanceof UsageFailure;
    }
  };
  await fc.assert(fc.property(fc.array(piece, { maxLength: 8 }), isHandled), { seed: 1, numRuns: 5_000 });
});
