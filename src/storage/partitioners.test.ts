/** A store with the partitioner `redis-slots`: its marker, and keys that a client has chosen to share one slot. */

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { openOnDisk, openTestStore } from '../../test/support/storage/log-store-harness.ts';
import type { NodeId } from '../core/config.ts';
import { crc32 } from '../core/bytes/crc32.ts';
import { encodeRecord, type StoredRecord } from '../core/record/record.ts';
import { createPartitioner, slotOf, type Partitioner } from '../core/ring/partitioner.ts';
import { compareTokens } from '../core/ring/token.ts';
import type { Disk } from '../ports/disk.ts';
import { homeOffset, slotWords } from './index/index-slot.ts';
import { LogIndex } from './index/log-index.ts';
import { EntryReader } from './log/entry-reader.ts';
import { SegmentTable } from './log/segment.ts';

const slots = { partitioner: 'redis-slots', partitions: 256 } as const;
const target = 'n2' as NodeId;

function createRecord(key: Uint8Array, partitioner: Partitioner): StoredRecord {
  return encodeRecord(
    { key, value: key, dot: { wallMs: 1_000, counter: 0, actor: 'n1.test' } },
    crc32,
    partitioner,
  );
}

/** A message followed by its CRC has the CRC zero, so a suffix that cancels the slot's 14 bits is found in four tries. */
function keyInSlotZero(number: number): Uint8Array {
  const stem = Buffer.from(`key:${number}`);
  const slot = slotOf(stem);
  const candidates = [0, 1, 2, 3].map((top) => Buffer.from([...stem, (top << 6) | (slot >> 8), slot & 0xff]));
  return candidates.find((key) => slotOf(key) === 0) ?? assert.fail('no suffix cancels the checksum');
}

async function listFiles(disk: Disk): Promise<string> {
  return JSON.stringify(await Promise.all(['', 'log', 'snapshot'].map((folder) => disk.list(folder))));
}

for (const [stored, configured] of [
  ['murmur3', 'redis-slots'],
  ['redis-slots', 'murmur3'],
] as const) {
  test(`a store with ${stored} is refused as ${configured}, and stays untouched`, async () => {
    const { disk, store } = await openOnDisk({ partitioner: stored });
    const record = createRecord(Buffer.from('key'), store.partitioner);
    await store.merge(record);
    await store.close();
    const before = await listFiles(disk.session());
    await assert.rejects(openTestStore(disk.session(), { partitioner: configured }), {
      code: 'CONFIG_INVALID',
      message: new RegExp(`partitioner ${stored}, not ${configured}.*set "partitioner": "${stored}"`),
    });
    assert.equal(await listFiles(disk.session()), before);
    const reopened = await openTestStore(disk.session(), { partitioner: stored });
    assert.deepEqual((await reopened.get(record.key, record.token))?.bytes, record.bytes);
    await reopened.close();
  });
}

test('hints in many partitions are read in token order, also after a restart', async () => {
  const { disk, store } = await openOnDisk(slots);
  const records = Array.from({ length: 300 }, (_, at) =>
    createRecord(Buffer.from(`key:${at}`), store.partitioner),
  );
  await Promise.all(records.map((record) => store.putHint(target, record)));
  await store.close();
  const reopened = await openTestStore(disk.session(), slots);
  const tokens = records.map(({ token }) => token).toSorted(compareTokens);
  const [first = assert.fail(), last = assert.fail()] = [tokens[100], tokens[199]];
  const read = async (...query: Parameters<typeof reopened.readHints>): Promise<unknown> =>
    (await reopened.readHints(...query)).map(({ token }) => token);
  assert.deepEqual(await read(target, 250), tokens.slice(0, 250));
  assert.deepEqual(await read(target, 250, { first, last }), tokens.slice(100, 200));
  await reopened.close();
});

test('keys that share one slot stay near their home slots in the tables of records, promises and hints [slow]', () => {
  const partitioner = createPartitioner(slots);
  const reader = new EntryReader({ checksum: crc32, partitioner, onCorruption: () => undefined });
  const index = new LogIndex({ segments: new SegmentTable(), reader, ...slots });
  const tokens = Array.from({ length: 20_000 }, (_, number) => partitioner.tokenOf(keyInSlotZero(number)));
  for (const space of [index.replicaSpace, index.storedPromises, index.space(target)]) {
    // An insert probes and moves about as many slots as there are keys with a nearby home slot.
    const keysNearHome = new Map<string, number>();
    for (const { high, low } of tokens) {
      const table = space.tables.indexOf(space.tableForHighBits(high));
      const home = homeOffset(high, low, Math.log2(space.tables.length), tokens.length) / slotWords;
      const block = `${table} ${home >>> 6}`;
      keysNearHome.set(block, (keysNearHome.get(block) ?? 0) + 1);
    }
    assert.ok(Math.max(...keysNearHome.values()) < 128, space.name);
  }
});
