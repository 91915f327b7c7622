import assert from 'node:assert/strict';
import { test } from 'node:test';
import { replicaLimits } from './replica-limits.ts';
import type { LogFields } from '../../ports/observer.ts';
import { ManualClock } from '../../../test/support/sim/manual-clock.ts';
import { RateLimitedLog } from './rate-limited-log.ts';

test('ten thousand failures log one line a second, with the number suppressed', () => {
  const clock = new ManualClock();
  const lines: [string, LogFields | undefined][] = [];
  let counted = 0;
  const log = new RateLimitedLog(
    {
      log: (_level, event, _message, fields) => lines.push([event, fields]),
      count: () => counted++,
    },
    clock,
  );
  for (let attempt = 0; attempt < 10_000; attempt++) {
    log.log('warn', 'replica.put-refused', 'no space', { code: 'DISK_FULL' });
    log.count('refused.DISK_FULL');
  }
  log.log('warn', 'replica.put-refused', 'a clock', { code: 'CLOCK_SKEW' });
  clock.advance(replicaLimits.logRepeatMs);
  log.log('warn', 'replica.put-refused', 'no space', { code: 'DISK_FULL' });
  assert.deepEqual(lines, [
    ['replica.put-refused', { code: 'DISK_FULL' }],
    ['replica.put-refused', { code: 'CLOCK_SKEW' }],
    ['replica.put-refused', { code: 'DISK_FULL', suppressed: 9_999 }],
  ]);
  assert.equal(counted, 10_000);
});

test('an event that continues for hours logs one line a minute, and after a pause it is logged immediately', () => {
  const clock = new ManualClock();
  let lines = 0;
  const log = new RateLimitedLog({ log: () => lines++, count: () => undefined }, clock);
  const fail = (): void => log.log('warn', 'replica.put-refused', 'no space', { code: 'DISK_FULL' });
  for (let halfSeconds = 0; halfSeconds < 7_200; halfSeconds++) {
    fail();
    clock.advance(500);
  }
  assert.ok(lines > 50 && lines < 70, `${lines} lines in an hour`);
  clock.advance(replicaLimits.logRepeatMsMax);
  fail();
  const before = lines;
  clock.advance(replicaLimits.logRepeatMsMax);
  fail();
  clock.advance(replicaLimits.logRepeatMs);
  fail();
  assert.equal(lines, before + 2);
});
