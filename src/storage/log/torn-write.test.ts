/** After a crash, a corrupt last batch counts as data loss, and a torn one does not. */

import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import { openTestStore } from '../../../test/support/storage/log-store-harness.ts';
import { createRecord } from '../../../test/support/storage/store-contract-records.ts';
import { crc32 } from '../../core/bytes/crc32.ts';
import { SimDisk } from '../../sim/disk/sim-disk.ts';
import { SimRandom } from '../../sim/kernel/sim-random.ts';
import { storageLimits } from '../storage-limits.ts';
import { Batch } from './batch.ts';
import { FileWindow } from './file-window.ts';
import { batchHeaderBytes, entryHeaderBytes, recordKind, segmentHeaderBytes } from './segment-format.ts';
import { isTornWrite } from './torn-write.ts';

const sectorBytes = 512;
const { diskPageBytes } = storageLimits;
const fileBytes = 3 * diskPageBytes;
const sequence = 7;
const batchMark = 0x1234_5678;
const fileKinds = ['growing', 'preallocated', 'recycled'] as const;
type FileKind = (typeof fileKinds)[number];

/** A file before and after the write of a batch at `offset`. */
interface Write {
  readonly kind: FileKind;
  readonly offset: number;
  readonly end: number;
  readonly before: Uint8Array;
  readonly after: Uint8Array;
}

const nonZeroBytes = (random: SimRandom, length: number): Uint8Array =>
  Uint8Array.from({ length }, () => 1 + random.below(255));

function encodeBatch(payloads: readonly Uint8Array[], mark: number, firstSequence: number): Uint8Array {
  const batch = new Batch({ checksum: crc32, buffer: new Uint8Array(fileBytes) });
  for (const source of payloads)
    batch.append(recordKind, new Uint8Array(0), { source, start: 0, end: source.length });
  return Buffer.concat(batch.seal(mark, firstSequence));
}

/** A recycled file has a stale batch of the same layout at `offset`, overwritten by the padding of the previous write. */
function write(kind: FileKind, offset: number, payloads: readonly Uint8Array[], random: SimRandom): Write {
  const batch = encodeBatch(payloads, batchMark, sequence);
  const end = offset + batch.length;
  const pageEnd = (position: number): number => Math.ceil(position / diskPageBytes) * diskPageBytes;
  const before = new Uint8Array(kind === 'growing' ? end : fileBytes);
  if (kind === 'recycled') {
    before.set(nonZeroBytes(random, fileBytes));
    const stalePayloads = payloads.map(({ length }) => nonZeroBytes(random, length));
    before.set(encodeBatch(stalePayloads, 0x7654_3210, 1), offset);
    if (offset > segmentHeaderBytes) before.fill(0, offset, pageEnd(offset));
  }
  const after = before.slice().fill(0, end, pageEnd(end));
  after.set(batch, offset);
  return { kind, offset, end, before, after };
}

async function isTorn({ kind, offset }: Write, bytes: Uint8Array): Promise<boolean> {
  const disk = new SimDisk();
  disk.writeNow('segment', bytes);
  const window = new FileWindow(await disk.session().open('segment', 'read'), bytes.length);
  const isReused = kind === 'recycled';
  return await isTornWrite({ window, offset, sequence, batchMark, isReused, checksum: crc32 });
}

function withFlippedBits(bytes: Uint8Array, ...bits: readonly number[]): Uint8Array {
  const flipped = bytes.slice();
  for (const bit of bits) flipped[bit >>> 3] = (flipped[bit >>> 3] ?? 0) ^ (1 << (bit & 7));
  return flipped;
}

for (const kind of fileKinds) {
  describe(`the last batch of a ${kind} file`, () => {
    test('counts as torn whichever of its sectors were not written', async () => {
      const random = new SimRandom(1);
      // The offsets put a sector boundary, and a page boundary, at each byte of the batch's header and first entry.
      const offsets = Array.from({ length: 80 }, (_, index) => [1_024 - index, diskPageBytes - index]).flat();
      for (const offset of [segmentHeaderBytes, ...offsets]) {
        const payloads = [20, 600 + random.below(sectorBytes), 30].map((length) =>
          nonZeroBytes(random, length),
        );
        const written = write(kind, offset, payloads, random);
        const firstSector = Math.floor(offset / sectorBytes);
        const sectorCount = Math.ceil(written.end / sectorBytes) - firstSector;
        for (let missing = 1; missing < 2 ** sectorCount; missing++) {
          const bytes = written.after.map((byte, position) => {
            const isMissing =
              position >= offset && (missing >>> (Math.floor(position / sectorBytes) - firstSector)) & 1;
            return isMissing ? (written.before[position] ?? 0) : byte;
          });
          const isComplete = Buffer.from(bytes.subarray(0, written.end)).equals(
            written.after.subarray(0, written.end),
          );
          assert.ok(
            isComplete || (await isTorn(written, bytes)),
            `offset ${offset}, sectors ${missing.toString(2)}`,
          );
        }
      }
    });

    test('counts as torn if an unwritten sector hides only the start of an entry', async () => {
      const random = new SimRandom(7);
      for (let hiddenBytes = 5; hiddenBytes < 20; hiddenBytes++) {
        const zeros = new Uint8Array(
          2 * sectorBytes - 100 - batchHeaderBytes - entryHeaderBytes - hiddenBytes,
        );
        const written = write(kind, 100, [zeros, nonZeroBytes(random, 50)], random);
        assert.ok(
          await isTorn(written, written.after.fill(0, sectorBytes, 2 * sectorBytes)),
          `${hiddenBytes} bytes`,
        );
      }
    });

    test('counts as torn if the file ends within it', async () => {
      const random = new SimRandom(2);
      const written = write(kind, 100, [nonZeroBytes(random, 20), nonZeroBytes(random, 20)], random);
      for (let length = written.offset; length < written.end; length++)
        assert.ok(await isTorn(written, written.after.subarray(0, length)), `${length} bytes`);
    });

    test('counts as corrupt after any one flipped bit, even in a value of zeros', async () => {
      const random = new SimRandom(3);
      for (const value of [new Uint8Array(40), Uint8Array.of(0, 0, 0, 0, 0, 0, 0, 1)]) {
        const written = write(kind, diskPageBytes - 40, [nonZeroBytes(random, 10), value], random);
        for (let bit = 8 * written.offset; bit < 8 * written.end; bit++)
          assert.ok(!(await isTorn(written, withFlippedBits(written.after, bit))), `bit ${bit}`);
      }
    });

    test('counts as corrupt if random bytes replace a part that was zeros before the write', async () => {
      const random = new SimRandom(4);
      const written = write(kind, 100, [nonZeroBytes(random, 1_000), nonZeroBytes(random, 50)], random);
      for (const [start, end] of [
        [written.offset, written.end],
        [written.offset + 4, written.offset + 20],
        [sectorBytes, 2 * sectorBytes],
        [written.end - 16, written.end],
      ] as const) {
        const bytes = written.after.slice();
        bytes.set(nonZeroBytes(random, end - start), start);
        assert.ok(!(await isTorn(written, bytes)), `bytes ${start} to ${end}`);
      }
    });

    test('counts as corrupt if both its length and an entry have a flipped bit', async () => {
      const random = new SimRandom(5);
      const written = write(kind, 100, [nonZeroBytes(random, 50)], random);
      const bytes = withFlippedBits(written.after, 8 * (written.offset + 5), 8 * (written.end - 5));
      assert.ok(!(await isTorn(written, bytes)));
    });
  });
}

test('a write to a recycled file counts as torn if only the sectors of its padding are missing', async () => {
  const random = new SimRandom(6);
  const written = write('recycled', sectorBytes, [], random);
  assert.ok(await isTorn(written, nonZeroBytes(random, fileBytes)));
});

test('the loss of a corrupt last batch is remembered after the batch is truncated', async () => {
  const disk = new SimDisk();
  await (await openTestStore(disk.session())).merge(createRecord({ key: 'a' }));
  disk.crash();
  disk.corrupt('log/00000001-00000001.1.seg', segmentHeaderBytes + 30, 1);
  for (let start = 0; start < 2; start++) {
    const { keys, lossReason } = (await openTestStore(disk.session())).status();
    assert.deepEqual({ keys, lossReason }, { keys: 0, lossReason: 'damaged' });
    disk.crash();
  }
});
