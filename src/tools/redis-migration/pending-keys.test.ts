import assert from 'node:assert/strict';
import { test } from 'node:test';

import { PendingKeys } from './pending-keys.ts';
import type { RedisKey } from './store-keys.ts';

const keyOf = (name: string): RedisKey => ({ database: 0, key: Buffer.from(name) });
const positionOf = (offset: number): { readonly offset: number; readonly database: number } => ({
  offset,
  database: 0,
});

test('a key that changes during its copy waits as long as the copy took, while other keys continue', () => {
  const pending = new PendingKeys();
  const next = (nowMs: number): string | undefined => pending.take(nowMs)?.keyId;
  pending.add(keyOf('list'), positionOf(1));
  const copied = pending.take(0);
  assert.ok(copied !== undefined);
  pending.add(keyOf('list'), positionOf(2));
  pending.add(keyOf('other'), positionOf(3));
  assert.deepEqual([next(10), next(10)], ['0/other', undefined]);
  pending.markCopied(copied, { nowMs: 3_000, durationMs: 3_000 });
  assert.deepEqual([next(5_999), next(6_000)], [undefined, '0/list']);
});

test('the position of the oldest uncopied change is kept', () => {
  const pending = new PendingKeys();
  pending.add(keyOf('a'), positionOf(1));
  pending.add(keyOf('b'), positionOf(2));
  pending.add(keyOf('a'), positionOf(3));
  const copied = pending.take(0);
  assert.ok(copied !== undefined);
  assert.equal(pending.oldest?.position.offset, 1);
  pending.add(keyOf('a'), positionOf(4));
  pending.requeue(copied);
  assert.equal(pending.oldest?.position.offset, 1);
  for (let each = pending.take(0); each !== undefined; each = pending.take(0))
    pending.markCopied(each, { nowMs: 0, durationMs: 0 });
  assert.equal(pending.oldest, undefined);
});
