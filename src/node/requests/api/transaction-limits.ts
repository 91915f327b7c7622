/**
 * The limits on the keys of one transaction. Both are checked before any intent is written. A key group counts as one key, so a refusal
 * names the prefix that an operator could make a key group.
 */

import type { KeyBytes } from '../../../core/record/key-bytes.ts';
import { ledgerOverheadBytes, listedKeyBytes } from '../../../core/transactions/ledger.ts';
import { replicaLimits } from '../../base/replica-limits.ts';
import type { Refusal } from './write-validation.ts';

/** The fraction of the keys that must share a prefix. The others are often an index or a counter with an unrelated name. */
const commonFraction = 0.9;
const prefixBytesMax = 64;

/** `keys` must be sorted by name. */
export function validateKeyCount(keys: readonly KeyBytes[]): Refusal | undefined {
  const { recordsPerTransaction } = replicaLimits;
  if (keys.length <= recordsPerTransaction) return undefined;
  return createRefusal(
    `a transaction can have at most ${recordsPerTransaction} keys outside key groups`,
    keys,
  );
}

/** Checks that the transaction record, which lists all keys, fits in a ledger. `keys` must be sorted by name. */
export function validateKeyBytes(keys: readonly KeyBytes[], valueBytesMax: number): Refusal | undefined {
  if (ledgerOverheadBytes + listedKeyBytes(keys.map(({ source }) => source)) <= valueBytesMax)
    return undefined;
  return createRefusal(
    `the names of a transaction's keys outside key groups must fit in valueBytesMax (${valueBytesMax} bytes)`,
    keys,
  );
}

/** The cause of a wide transaction's timeout, if all replicas answer. `keys` must be sorted by name. */
export function describeSlowTransaction(keys: readonly KeyBytes[]): string {
  const cause = `because the nodes are too busy to commit ${keys.length} keys outside key groups within timing.requestTimeoutMs`;
  return createRefusal(cause, keys).message;
}

function createRefusal(limit: string, keys: readonly KeyBytes[]): Refusal {
  const prefix = findCommonPrefix(keys);
  const finding =
    prefix === ''
      ? 'These keys have no common prefix'
      : `The common prefix of these keys is ${JSON.stringify(prefix)}`;
  return {
    code: 'LIMIT_EXCEEDED',
    message: `${limit}. ${finding}. Split the transaction, or put its keys in a key group (docs/guides/redis-clients.md#key-groups)`,
  };
}

/** The longest prefix that nearly all of the sorted keys share, without a trailing part of a number. */
function findCommonPrefix(keys: readonly KeyBytes[]): string {
  const distance = Math.ceil(keys.length * commonFraction) - 1;
  let prefix: Uint8Array = new Uint8Array(0);
  for (const [index, { source: first }] of keys.entries()) {
    const last = keys[index + distance]?.source;
    if (last === undefined) break;
    let length = 0;
    while (length < Math.min(first.length, prefixBytesMax) && first[length] === last[length]) length++;
    if (length > prefix.length) prefix = first.subarray(0, length);
  }
  return new TextDecoder().decode(prefix).replace(/\d+$/, '');
}
