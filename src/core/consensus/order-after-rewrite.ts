/**
 * Applies a hinted plain write to a key that has since started to keep siblings, or become active-active (see
 * docs/internals/consensus.md).
 *
 * An earlier Paxos round may have rewritten the old value under a ballot above the write's timestamp. No round can adopt the write now,
 * because such a key has none. So each replica that holds the rewrite adopts the write on its own.
 */

import type { Checksum } from '../bytes/crc32.ts';
import { dotAfter } from './acceptor.ts';
import { adoptLateWrite } from './late-write.ts';
import { compareDots } from '../record/dot.ts';
import { encodeRecord, type StoredRecord } from '../record/record.ts';
import { decodeIntent } from '../record/write-intent.ts';

/** Returns the write as the successor of `stored`, if it must win despite its lower dot. Otherwise returns the write unchanged. */
export function orderAfterRewrite(
  write: StoredRecord,
  stored: StoredRecord,
  { floorMs, checksum }: { readonly floorMs: number; readonly checksum: Checksum },
): StoredRecord {
  if (write.isConsensus || !stored.isConsensus || compareDots(write, stored) > 0) return write;
  const base = stored.isIntent ? decodeIntent(stored).after : stored;
  const history = adoptLateWrite(write.version, { base, floorMs, cutoffMs: 0 })?.history;
  if (history === undefined) return write;
  const { value, contentType, expiresAtMs, tombstone } = write.version;
  const content = write.isStub ? { tombstone: true } : { value, contentType, expiresAtMs, tombstone };
  return encodeRecord(
    { key: write.key, dot: dotAfter(stored.version.dot), history, ...content },
    checksum,
    write.token,
  );
}
