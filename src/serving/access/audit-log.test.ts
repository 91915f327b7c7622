import assert from 'node:assert/strict';
import { test } from 'node:test';
import { AuditLog } from './audit-log.ts';

function createLog(): {
  readonly audit: AuditLog;
  readonly lines: string[];
  readonly clock: { nowMs: number };
} {
  const [lines, clock] = [Array<string>(), { nowMs: 0 }];
  const observer = {
    log: (_level: string, _event: string, message: string, fields: object = {}) =>
      void lines.push([message, ...Object.values(fields)].join(' | ')),
    count: () => {},
  };
  const now = (): number => clock.nowMs;
  return { audit: new AuditLog(observer, { now, wallNow: now }), lines, clock };
}

const shop = { user: { name: 'shop' }, host: '::1' };
const createKeys = (key: string, length: number): Buffer[] => Array.from({ length }, () => Buffer.from(key));
const formatEntry = (count: number, database: number, time: string): string =>
  `shop asked for a bulk delete of at least ${count} keys in database ${database} | ::1 | 1970-01-01T00:${time}Z`;

test('a bulk delete is logged at 100 keys and at each power of ten, with the time at which it began', () => {
  const { audit, lines, clock } = createLog();
  clock.nowMs = 5_000;
  audit.countDeletes(shop, createKeys('@db13/a', 99), 250);
  for (const key of ['@db1/a', '@db16/a', 'a']) audit.countDeletes(shop, createKeys(key, 1));
  audit.countDeletes({ ...shop, user: { name: 'blog' } }, createKeys('@db13/a', 1));
  assert.deepEqual(lines, []);
  clock.nowMs = 30_000;
  audit.countDeletes(shop, createKeys('@db13/a', 5_000));
  assert.deepEqual(lines, [formatEntry(100, 13, '00:04.750'), formatEntry(1_000, 13, '00:04.750')]);
  clock.nowMs = 65_000;
  audit.countDeletes(shop, createKeys('@db13/a', 100));
  assert.deepEqual(lines.slice(2), [formatEntry(100, 13, '01:05.000')]);
});

test('occasional deletes are never logged, and the end of a minute does not hide the start of a bulk delete', () => {
  const { audit, lines, clock } = createLog();
  for (; clock.nowMs <= 600_000; clock.nowMs += 2_000) audit.countDeletes(shop, createKeys('a', 1));
  assert.deepEqual(lines, []);
  for (clock.nowMs = 659_000; lines.length === 0 && clock.nowMs < 661_000; clock.nowMs += 20)
    audit.countDeletes(shop, createKeys('a', 1));
  assert.deepEqual(lines, [formatEntry(100, 0, '10:00.000')]);
});

test('a user cannot flood the log, or crowd out the entries of another', () => {
  const { audit, lines, clock } = createLog();
  for (let count = 0; count < 1_000; count++)
    audit.record({ user: 'shop', address: '::1', action: 'FLUSHDB' });
  audit.record({ user: 'ops', address: '::1', action: 'FLUSHALL' });
  clock.nowMs = 60_000;
  for (let count = 0; count < 2; count++) audit.record({ user: 'shop', address: '::1', action: 'FLUSHDB' });
  assert.deepEqual(lines.slice(100), [
    'ops asked for FLUSHALL | ::1',
    'shop asked for FLUSHDB | ::1 | 900',
    'shop asked for FLUSHDB | ::1',
  ]);
});
