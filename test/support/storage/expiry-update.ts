/** Builds the record of an expiry update, for tests of the join and of the store. */

import { crc32 } from '../../../src/core/bytes/crc32.ts';
import type { Dot } from '../../../src/core/record/dot.ts';
import { encodeRecord, type StoredRecord } from '../../../src/core/record/record.ts';
import { murmur3 } from '../../../src/core/ring/partitioner.ts';
import { emptyContext } from '../../../src/core/siblings/causal-context.ts';
import { encodeSiblings, siblingsContentType } from '../../../src/core/siblings/sibling-codec.ts';

/** An expiry update with the timestamp `wallMs`, as its coordinator sends it to the replicas. */
export function expiryUpdateOf(
  key: Uint8Array,
  {
    siblingDot,
    wallMs,
    expiresAtMs,
  }: { readonly siblingDot: Dot; readonly wallMs: number; readonly expiresAtMs: number },
): StoredRecord {
  const expiryUpdates = [{ siblingDot, time: { wallMs: 0, counter: 0 }, expiresAtMs }];
  const value = encodeSiblings({ siblings: [], causalContext: emptyContext, expiryUpdates }, true);
  const dot = { wallMs, counter: 0, actor: 'n9.a' };
  return encodeRecord({ key, dot, value, contentType: siblingsContentType, expiresAtMs }, crc32, murmur3);
}
