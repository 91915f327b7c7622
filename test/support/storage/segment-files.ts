/** Locates the parts of segment files, for tests that damage them. */

import assert from 'node:assert/strict';
import { crc32 } from '../../../src/core/bytes/crc32.ts';
import type { SimDisk } from '../../../src/sim/disk/sim-disk.ts';
import { encodeBuffer, firstBatchOffset } from '../../../src/storage/log/doublewrite.ts';
import {
  decodeSegmentHeader,
  segmentHeaderBytes,
  type SegmentHeader,
} from '../../../src/storage/log/segment-format.ts';

/** The offset of the first batch of entries in a segment file. */
export function firstBatchIn(bytes: Uint8Array | undefined): number {
  return firstBatchOffset(headerOf(bytes).slotBytes);
}

/** Empties a segment's doublewrite buffer, as if none of the segment's batches had been fsynced. */
export function eraseDoublewrite(disk: SimDisk, path: string): void {
  const bytes = disk.readNow(path) ?? assert.fail(`expected ${path}`);
  bytes.set(encodeBuffer(headerOf(bytes), firstBatchIn(bytes), crc32), segmentHeaderBytes);
  disk.writeNow(path, bytes);
}

function headerOf(bytes: Uint8Array = new Uint8Array(0)): SegmentHeader {
  const header = decodeSegmentHeader(bytes, crc32);
  assert.ok(header !== undefined, 'expected a segment file');
  return header;
}
