import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as fc from 'fast-check';
import type { NodeId } from '../../core/config.ts';
import { writeVersionWords, type HashedVersion } from '../../core/merkle/range-hash.ts';
import { arrivalPaths, type ArrivalPath } from '../../protocol/key-trace-messages.ts';
import { ArrivalLog } from './arrival-log.ts';

const members = ['n1', 'n2', 'n3'] as NodeId[];
const version: HashedVersion = { token: { high: 7, low: 9 }, wallMs: 1_000, counter: 2, checksum: 5 };

interface Note {
  readonly path?: ArrivalPath;
  readonly from?: string;
  readonly atWallMs?: number;
}

function noteIn(
  memory: ArrivalLog,
  noted: HashedVersion,
  { path = 'write', from = 'n2', atWallMs = 1_234 }: Note = {},
): void {
  const arrived = {
    writeVersionWords: (words: Uint32Array, at: number): void => writeVersionWords(noted, words, at),
  };
  memory.record(arrived, memory.encodeOrigin(path, from as NodeId), atWallMs);
}

test('an arrival is recorded with its path, its sender and its time', () => {
  const memory = new ArrivalLog(members, 16);
  for (const path of arrivalPaths) {
    for (const from of members) {
      for (const atWallMs of [4_000, Date.UTC(2026, 11, 18), 2 ** 48 - 1]) {
        noteIn(memory, version, { path, from, atWallMs });
        assert.deepEqual(memory.find(version), { path, from, atWallMs });
      }
    }
  }
});

test('only the exact version that arrived is found', () => {
  const memory = new ArrivalLog(members, 16);
  noteIn(memory, version);
  const others: HashedVersion[] = [
    { ...version, token: { high: 8, low: 9 } },
    { ...version, token: { high: 7, low: 10 } },
    { ...version, wallMs: 1_001 },
    { ...version, counter: 3 },
    { ...version, checksum: 6 },
  ];
  for (const other of others) assert.equal(memory.find(other), undefined);
  assert.notEqual(memory.find(version), undefined);
});

test('an arrival from a non-member is not recorded', () => {
  const memory = new ArrivalLog(members, 16);
  noteIn(memory, version, { from: 'n9' });
  assert.equal(memory.find(version), undefined);
});

test('the latest arrivals are found up to the capacity, each with its last origin', async () => {
  const arrivals = fc.array(fc.record({ low: fc.nat(12), from: fc.constantFrom(...members) }), {
    maxLength: 40,
  });
  await fc.assert(
    fc.property(arrivals, (list) => {
      const memory = new ArrivalLog(members, 8);
      const arrived = (low: number): HashedVersion => ({ ...version, token: { high: 0, low } });
      for (const { low, from } of list) noteIn(memory, arrived(low), { from });
      const latest = list.slice(-8);
      for (const { low } of list) {
        const last = latest.findLast((one) => one.low === low);
        assert.equal(memory.find(arrived(low))?.from, last?.from);
      }
    }),
  );
});

test('growing the buffer loses no arrival', () => {
  const memory = new ArrivalLog(members, 4_096);
  const arrived = Array.from({ length: 4_096 }, (_, low) => ({ ...version, token: { high: low, low } }));
  for (const one of arrived) noteIn(memory, one);
  for (const one of [arrived[0], arrived[255], arrived[256], arrived.at(-1)]) {
    assert.ok(one !== undefined);
    assert.equal(memory.find(one)?.from, 'n2');
  }
});
