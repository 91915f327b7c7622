/** Locates the parts of segment files, for tests that damage them. */

import assert from 'node:assert/strict';
import { crc32 } from '../../../src/core/bytes/crc32.ts';
import type { SimDisk } from '../../../src/sim/disk/sim-disk.ts';
import { firstBatchOffset, slotOffset } from '../../../src/storage/log/doublewrite.ts';
import { decodeSegmentHeader } from '../../../src/storage/log/segment-format.ts';

/** The offset of the first batch of entries in a segment file. */
export function firstBatchIn(bytes: Uint8Array | undefined): number {
  return firstBatchOffset(slotBytesOf(bytes));
}

/** Destroys both slots of a segment's doublewrite buffer, so that the segment alone decides what is recovered. */
export function eraseDoublewrite(disk: SimDisk, path: string): void {
  const bytes = disk.readNow(path);
  assert.ok(bytes !== undefined);
  disk.writeNow(path, bytes.fill(0, slotOffset(slotBytesOf(bytes), 0), firstBatchIn(bytes)));
}

function slotBytesOf(bytes: Uint8Array = new Uint8Array(0)): number {
  const header = decodeSegmentHeader(bytes, crc32);
  assert.ok(header !== undefined, 'expected a segment file');
  return header.slotBytes;
}
