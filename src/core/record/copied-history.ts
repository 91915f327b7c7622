/**
 * Builds the history of a version's successor by copying the encoded ancestors. Decoding them would allocate more than the rest of a small
 * update. The encoded result equals that of `nextHistory`, which handles every case that is not a plain copy.
 */

import { readUint16, readUint48 } from '../bytes/bytes.ts';
import { realAncestorMsMax } from './legacy-fields.ts';
import { toAncestor, ancestorsMax, isRecent, type History, type Proposal } from './history.ts';
import { ancestorBytes, rewriteFlag, versionField, completeFlag, type StoredRecord } from './record.ts';

/**
 * Returns the history of a successor that changes the value. It can only be passed to `encodeRecord`. Returns undefined if `base` has no
 * ancestors, is a rewrite or has tagged fields, or if the history may have to grow. `limit` is as in `nextHistory`.
 */
export function copyNextHistory(base: StoredRecord, limit: number | Proposal): History | undefined {
  const { source, versionStart, ancestorsStart: start } = base;
  const flags = source[versionStart + versionField.flags] ?? 0;
  const count = source[versionStart + versionField.ancestors] ?? 0;
  if (count === 0 || (flags & rewriteFlag) !== 0) return undefined;
  if (readUint16(source, versionStart + versionField.taggedLength) !== 0) return undefined;
  for (let index = 0; index < count; index++) {
    const wallMs = readUint48(source, start + index * ancestorBytes);
    if (wallMs > realAncestorMsMax) return undefined;
    // This ancestor is the last one in a short history of the successor.
    if (index === ancestorsMax - 2 && typeof limit !== 'number' && isRecent(wallMs, limit)) return undefined;
  }
  const countMax = typeof limit === 'number' ? limit : ancestorsMax;
  return {
    ancestors: [toAncestor(base)],
    encodedAncestors: { source, start, end: start + Math.min(count, countMax - 1) * ancestorBytes },
    isComplete: (flags & completeFlag) !== 0 && count < countMax,
    isRewrite: false,
  };
}
