/** Validation of keys, values and home regions for writes, and the refusals that clients get. */

import type { NodeId } from '../../core/config.ts';
import { errorCodeOf, errorMessageOf, type ErrorCode } from '../../core/errors.ts';
import type { KeyBytes } from '../../core/record/key-bytes.ts';
import type { Home } from '../../core/ring/homes.ts';
import { checkExtras } from '../../core/record/record-fields.ts';
import { isLedger } from '../../core/transactions/ledger.ts';
import { sizeText } from '../../core/size-text.ts';
import type { Change } from './change-request.ts';

/** Why a request did nothing. */
export interface Refusal {
  readonly code: ErrorCode;
  readonly message: string;
}

/** Refuses a key that is reserved for internal use; undefined for any other key. */
export function problemWithKey(key: KeyBytes): Refusal | undefined {
  if (!isLedger(key)) return undefined;
  return { code: 'BAD_REQUEST', message: 'keys with the prefix @db0/steps/ are reserved for internal use' };
}

/** Validates the size of a value, its content type and its expiry. Returns the refusal, or undefined if they are valid. */
export function problemWithVersion(
  { valueBytesMax }: { readonly valueBytesMax: number },
  version: {
    readonly value: Uint8Array;
    readonly contentType?: string | undefined;
    readonly expiresAtMs?: number | undefined;
  },
): Refusal | undefined {
  const { value, contentType, expiresAtMs } = version;
  if (value.length > valueBytesMax) {
    const message = `a value has at most ${sizeText(valueBytesMax)}, not ${sizeText(value.length)}`;
    return { code: 'VALUE_TOO_LARGE', message };
  }
  if (contentType === undefined && expiresAtMs === undefined) return undefined;
  try {
    checkExtras(contentType, expiresAtMs);
    return undefined;
  } catch (error) {
    return refusalOf(error);
  }
}

/** Like `problemWithVersion`, for the value that a change would write. */
export function problemWithChange(
  config: { readonly valueBytesMax: number },
  change: Change,
): Refusal | undefined {
  if (change.kind === 'keep' || change.kind === 'delete') return undefined;
  return problemWithVersion(config, change.kind === 'put' ? change : { ...change, value: noValue });
}

const noValue = new Uint8Array(0);

export const keepsSiblings: Refusal = {
  code: 'BAD_REQUEST',
  message:
    'this key keeps siblings, so it has no single value to update atomically: read it, merge, and write',
};

/** The refusal of a write whose timestamp would be later than its client's deadline. */
export const tooLate: Refusal = {
  code: 'REQUEST_TIMEOUT',
  message: 'the X-Counts-Until deadline passed before the request could start; nothing was changed',
};

/**
 * Refuses a plain write to a key whose home region (the region that executes its writes) is moving or is elsewhere; undefined if the write
 * may run here.
 */
export function problemWithHome(home: Home | undefined): Refusal | undefined {
  if (home?.kind === 'away') {
    const message = `this region follows ${home.region}, which takes the writes`;
    return { code: 'HOME_AWAY', message };
  }
  if (home?.kind !== 'moving') return undefined;
  return { code: 'HOME_AWAY', message: 'this key is moving to another home region; try again' };
}

/** Refuses an atomic update of a key with this home region; undefined if the update may run here. */
export function problemWithDeciding(home: Home | undefined): Refusal | undefined {
  if (home?.kind !== 'free') return problemWithHome(home);
  const message =
    'this key is active-active (it has no home region), so it cannot be updated atomically: only plain reads, writes and deletes work';
  return { code: 'NO_HOME', message };
}

/** The refusal of a node that can't mint a timestamp, because its clock was far ahead. */
export function clockIsAhead(node: NodeId): Refusal {
  const message =
    `${node} has issued timestamps far ahead of the clocks of the other members, and cannot issue one ` +
    'that they would accept. Write through another node, and check the clocks (NTP).';
  return { code: 'CLOCK_AHEAD', message };
}

export function refusalOf(error: unknown): Refusal {
  return { code: errorCodeOf(error), message: errorMessageOf(error) };
}
