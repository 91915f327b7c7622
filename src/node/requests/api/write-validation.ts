/** Validation of the keys, values and home regions of writes, and the errors that are returned to clients. */

import type { NodeId } from '../../../core/config.ts';
import { errorCodeOf, errorMessageOf, type ErrorCode } from '../../../core/errors.ts';
import { limits } from '../../../core/limits.ts';
import type { KeyBytes } from '../../../core/record/key-bytes.ts';
import type { Home } from '../../../core/cluster/home-regions.ts';
import { checkOptionalFields } from '../../../core/record/record-fields.ts';
import { isLedgerKey } from '../../../core/transactions/ledger.ts';
import { formatSize } from '../../../core/text/format-size.ts';
import type { Mutation } from './update-request.ts';

const { keyBytesMax } = limits;

/** The reason why a request was refused. A refused request has no effect. */
export interface Refusal {
  readonly code: ErrorCode;
  readonly message: string;
  /** Set if the client has left or its deadline has passed, so that the same request of another client would have run. */
  readonly isDueToClient?: true;
}

export function validateKeyLength({ keyLength }: Pick<KeyBytes, 'keyLength'>): Refusal | undefined {
  if (keyLength === 0) return { code: 'MISSING_KEY', message: 'missing key' };
  if (keyLength <= keyBytesMax) return undefined;
  return { code: 'KEY_TOO_LARGE', message: `the key exceeds the limit of ${keyBytesMax} bytes` };
}

/** Returns a refusal if the key is reserved for internal use, and undefined otherwise. */
export function validateNotReserved(key: KeyBytes): Refusal | undefined {
  if (!isLedgerKey(key)) return undefined;
  return { code: 'BAD_REQUEST', message: 'keys with the prefix @db0/steps/ are reserved for internal use' };
}

/** Validates the size of a value, its content type and its expiry. Returns the refusal, or undefined if they are valid. */
export function validateValue(
  { valueBytesMax }: { readonly valueBytesMax: number },
  version: {
    readonly value: Uint8Array;
    readonly contentType?: string | undefined;
    readonly expiresAtMs?: number | undefined;
  },
): Refusal | undefined {
  const { value, contentType, expiresAtMs } = version;
  if (value.length > valueBytesMax) {
    const message = `the value (${value.length} bytes) exceeds the limit of ${formatSize(valueBytesMax)}`;
    return { code: 'VALUE_TOO_LARGE', message };
  }
  if (contentType === undefined && expiresAtMs === undefined) return undefined;
  try {
    checkOptionalFields(contentType, expiresAtMs);
    return undefined;
  } catch (error) {
    return toRefusal(error);
  }
}

/** Like `validateValue`, for the value that a change would write. */
export function validateMutation(
  config: { readonly valueBytesMax: number },
  mutation: Mutation,
): Refusal | undefined {
  if (mutation.kind === 'keep' || mutation.kind === 'delete') return undefined;
  return validateValue(config, mutation.kind === 'put' ? mutation : { ...mutation, value: emptyValue });
}

/** A round writes at most this many times the maximum value size. */
export const valuesPerRound = 4;

/** Validates the total size of what one round writes. */
export function validateWrittenBytes(
  bytes: number,
  subject: 'transaction' | 'update of a collection',
  valueBytesMax: number,
): Refusal | undefined {
  const bytesMax = valuesPerRound * valueBytesMax;
  if (bytes <= bytesMax) return undefined;
  return { code: 'VALUE_TOO_LARGE', message: `one ${subject} can't write more than ${bytesMax} bytes` };
}

const emptyValue = new Uint8Array(0);

export const siblingsRefusal: Refusal = {
  code: 'BAD_REQUEST',
  message:
    'this key keeps siblings, so it has no single value to update atomically: read the siblings, merge them, and write the result',
};

export const clientGoneRefusal: Refusal = {
  code: 'OVERLOADED',
  message: 'the client disconnected; the request was not executed',
  isDueToClient: true,
};

export const stalledNodeRefusal: Refusal = {
  code: 'OVERLOADED',
  message: 'the write timed out while this node was stalled; nothing was changed',
};

/** The refusal of a write that has got no timestamp, and so was sent to no replica. */
export const stalledDiskRefusal = {
  code: 'NOT_READY',
  message: 'the disk of this node does not respond, so the write was not executed; use another node',
} as const;

/** The refusal for a write whose timestamp would be later than its client's deadline. */
export const deadlineRefusal: Refusal = {
  code: 'REQUEST_TIMEOUT',
  message: 'the X-Counts-Until deadline passed before the request could start; nothing was changed',
  isDueToClient: true,
};

/**
 * Checks a write against its key's home region. Returns a refusal if the home is another
 * region, or is changing. Returns undefined if the write may run here.
 */
export function validateHome(home: Home | undefined): Refusal | undefined {
  if (home?.kind === 'remote') {
    const message = `writes to this key must be executed in its home region, ${home.region}`;
    return { code: 'HOME_AWAY', message };
  }
  if (home?.kind !== 'moving') return undefined;
  return { code: 'HOME_AWAY', message: 'this key is moving to another home region; try again' };
}

/** Like `validateHome`, for an atomic update. Also refuses a key that has no home region. */
export function validateUpdateHome(home: Home | undefined): Refusal | undefined {
  if (home?.kind !== 'active-active') return validateHome(home);
  const message =
    'this key is active-active (it has no home region), so it cannot be updated atomically: only unconditional reads, writes and deletes are supported';
  return { code: 'NO_HOME', message };
}

/** The refusal from a node that can't issue a timestamp, because its earlier timestamps or its saved bound are far ahead. */
export function createClockAheadRefusal(nodeId: NodeId, boundWaitReason: string | undefined): Refusal {
  if (boundWaitReason !== undefined)
    return { code: 'CLOCK_AHEAD', message: `${nodeId} ${boundWaitReason}. Wait, or use another node.` };
  const message =
    `${nodeId} has issued timestamps far ahead of the clocks of the other members, and cannot issue a timestamp ` +
    'that they would accept. Write through another node, and check the clocks (NTP).';
  return { code: 'CLOCK_AHEAD', message };
}

export function toRefusal(error: unknown): Refusal {
  return { code: errorCodeOf(error), message: errorMessageOf(error) };
}
