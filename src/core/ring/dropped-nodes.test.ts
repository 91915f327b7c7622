import assert from 'node:assert/strict';
import { test } from 'node:test';
import fc from 'fast-check';
import type { NodeId } from '../config.ts';
import { limits } from '../limits.ts';
import {
  applyEdit,
  formatHashes,
  formatPartitionSet,
  includesHash,
  includesPartition,
  mergeDroppedNodes,
  unitePartitionSets,
  type DroppedNode,
  type NodeListEdit,
} from './dropped-nodes.ts';

const n2 = 'n2' as NodeId;
const withHashes = (hashes: string) => ({ hashes, authoritative: '' });
const edit: NodeListEdit = {
  memberIds: [],
  dropped: [{ id: n2, incarnation: 3 }],
  formerW: 1,
  nowMs: 9_000,
  floorMinMs: 1_000,
  floorMaxMs: 2_000,
  formerMachines: new Map(),
  data: withHashes('0000002a'),
};
const hashOf = (low: number) => ({ high: 0, low, count: 1 });

test('an edit is undone only if the node is listed again, and neither the data nor the floor has changed', () => {
  const statusAfter = (changes: Partial<NodeListEdit>, first = edit): string | undefined =>
    applyEdit(applyEdit([], first), { ...first, dropped: [], memberIds: [n2], ...changes })[0]?.status;
  assert.equal(statusAfter({}), 'undone');
  for (const changes of [{ memberIds: [] }, { data: withHashes('0000002b') }, { floorMaxMs: 2_001 }])
    assert.equal(statusAfter(changes), 'dropped');
  assert.equal(statusAfter({}, { ...edit, data: withHashes('') }), 'dropped');
});

test('the return of a node ends its drop, but not a later one', () => {
  const [dropped] = applyEdit([], edit) as [DroppedNode];
  const back: DroppedNode = { ...dropped, status: 'back', backAs: 5, atDrop: undefined };
  const droppedAgain = { ...dropped, incarnation: 5 };
  const merge = (known: DroppedNode, reported: DroppedNode): string | undefined =>
    mergeDroppedNodes({ known: [known], reported: [reported] })[0]?.status;
  assert.deepEqual([merge(dropped, back), merge(back, dropped)], ['back', 'back']);
  assert.deepEqual([merge(droppedAgain, back), merge(back, droppedAgain)], ['dropped', 'dropped']);
});

test('a second drop counts although the node has returned with a lower incarnation', () => {
  const [first] = applyEdit([], edit) as [DroppedNode];
  const known: DroppedNode[] = [{ ...first, status: 'back', backAs: 1, atDrop: undefined }];
  const reported = applyEdit(known, { ...edit, dropped: [{ id: n2, incarnation: 1 }] });
  assert.equal(mergeDroppedNodes({ known, reported })[0]?.status, 'dropped');

  const undone = reported.map((entry): DroppedNode => ({ ...entry, status: 'undone' }));
  const third = applyEdit(undone, { ...edit, dropped: [{ id: n2, incarnation: 1 }] });
  assert.equal(mergeDroppedNodes({ known, reported: third })[0]?.status, 'dropped');
});

test('of two views of a drop, the stricter one counts, but not the time of an earlier drop', () => {
  const [first] = applyEdit([], edit) as [DroppedNode];
  const second = { ...first, incarnation: 5, droppedAtMs: 20_000, hasOnlyCopies: false };
  for (const [known, reported] of [
    [first, second],
    [second, first],
  ] as const) {
    const [merged] = mergeDroppedNodes({ known: [known], reported: [reported] });
    assert.deepEqual(merged, { ...second, hasOnlyCopies: true });
  }
});

test('the longest list fits a handshake message, with its hashes and its partition sets', () => {
  const dropped = Array.from({ length: limits.membersMax }, (_, index) => ({
    id: String(index).padStart(64, 'n') as NodeId,
    incarnation: 2 ** 32,
  }));
  const times = { nowMs: 2 ** 48, floorMaxMs: 2 ** 48 };
  const list = applyEdit([], { ...edit, ...times, dropped });
  for (let partitions = 1; partitions <= limits.partitionsMax; partitions *= 2) {
    const set = formatPartitionSet(partitions, new Set());
    const report = [list, formatHashes(partitions, hashOf), set, set, set];
    assert.ok(JSON.stringify(report).length < 62_000, `${partitions} partitions`);
  }
});

test('hashes and partition sets read back as they were written', () => {
  const property = fc.property(fc.array(fc.nat(2 ** 32 - 2), { minLength: 1 }), (lows) => {
    const hashes = formatHashes(lows.length, (partition) => hashOf(lows[partition] ?? 0));
    const set = new Set([...lows.keys()].filter((partition) => (lows[partition] ?? 0) % 2 === 0));
    const bitmap = formatPartitionSet(lows.length, set);
    for (const [partition, low] of lows.entries()) {
      assert.ok(includesHash(hashes, partition, hashOf(low)));
      assert.ok(
        !includesHash(hashes, partition, hashOf(low + 1)) && !includesHash('', partition, hashOf(low)),
      );
      assert.equal(includesPartition(bitmap, partition), set.has(partition));
      assert.ok(!includesPartition('', partition));
    }
  });
  fc.assert(property, { seed: 1 });
});

test('a union of partition sets has the partitions of both, and is unknown if either is', () => {
  const [left, right] = [formatPartitionSet(8, new Set([0, 5])), formatPartitionSet(8, new Set([1, 5]))];
  assert.equal(unitePartitionSets(left, right), formatPartitionSet(8, new Set([0, 1, 5])));
  assert.equal(unitePartitionSets('', right), right);
  assert.equal(unitePartitionSets(left, undefined), undefined);
});
