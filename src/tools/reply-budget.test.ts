import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setImmediate as nextTurn } from 'node:timers/promises';

import { budgetBytes, ReplyBudget } from './reply-budget.ts';

const [kibibyte, mebibyte] = [2 ** 10, 2 ** 20];
const repeat = <Item>(count: number, item: Item): Item[] => Array.from({ length: count }, () => item);

/**
 * Exports keys, 256 at a time, to an output that takes one large value per turn of the event loop. Each key is the sizes of its replies. It holds
 * the largest of them so far.
 */
async function playExport(
  keys: readonly (readonly number[])[],
): Promise<{ readonly heldBytesMax: number; readonly readsMax: number; readonly dropCount: number }> {
  const budget = new ReplyBudget();
  let [heldBytes, heldBytesMax, readCount, readsMax, dropCount] = [0, 0, 0, 0, 0];
  let output = Promise.resolve();
  const exportKey = async (replies: readonly number[]): Promise<void> => {
    using reservation = budget.open();
    let ownBytes = 0;
    for (const bytes of replies) {
      for (; ; dropCount++) {
        await reservation.reserve();
        readsMax = Math.max(readsMax, ++readCount);
        await nextTurn();
        readCount--;
        if (reservation.tryAccept(bytes)) break;
      }
      heldBytes += Math.max(0, bytes - ownBytes);
      ownBytes = Math.max(ownBytes, bytes);
      heldBytesMax = Math.max(heldBytesMax, heldBytes);
    }
    if (ownBytes > mebibyte) await (output = output.then(() => nextTurn()));
    heldBytes -= ownBytes;
  };
  const remaining = keys.values();
  await Promise.all(
    Array.from({ length: 256 }, async () => {
      for (const replies of remaining) await exportKey(replies);
    }),
  );
  return { heldBytesMax, readsMax, dropCount };
}

test('values of one size stay within the budget, and none is fetched twice', async () => {
  const { heldBytesMax, readsMax, dropCount } = await playExport(repeat(300, [2 * mebibyte]));
  assert.deepEqual([heldBytesMax <= budgetBytes, readsMax <= 8, dropCount], [true, true, 0]);
});

test('small values are read on every connection', async () => {
  const { readsMax, dropCount } = await playExport(repeat(1_000, [kibibyte]));
  assert.deepEqual([readsMax >= 60, dropCount], [true, 0]);
});

test('large values after many small ones stay within twice the budget, and only the reads in flight are repeated', async () => {
  const { heldBytesMax, dropCount } = await playExport([
    ...repeat(1_000, [kibibyte]),
    ...repeat(300, [8 * mebibyte]),
  ]);
  assert.ok(heldBytesMax <= 2 * budgetBytes, `${heldBytesMax} bytes were held`);
  assert.ok(dropCount > 0 && dropCount <= 64, `${dropCount} replies were dropped`);
});

test('a value that exceeds twice the budget is held alone', async () => {
  const huge = 64 * mebibyte;
  const { heldBytesMax } = await playExport(repeat(3, [...repeat(200, [kibibyte]), [huge], [huge]]).flat());
  assert.equal(heldBytesMax, huge);
});

test('collections whose parts grow finish one after another, although each holds bytes while it waits', async () => {
  const parts = [512 * kibibyte, 512 * kibibyte, 4 * mebibyte, 16 * mebibyte];
  const { heldBytesMax } = await playExport([...repeat(200, [kibibyte]), ...repeat(300, parts)]);
  assert.ok(heldBytesMax <= 2 * budgetBytes + 16 * mebibyte, `${heldBytesMax} bytes were held`);
});

test('the first read is sent alone, and an abort rejects the others', async () => {
  const budget = new ReplyBudget();
  await budget.open().reserve();
  const waiting = budget.open().reserve();
  budget.abort(new Error('the node is frozen'));
  await assert.rejects(waiting, /frozen/);
  await assert.rejects(budget.open().reserve(), /frozen/);
});
