/** Checks a version's value and fields, and explains to clients why they are not allowed. */

import type { NodeId } from '../../core/config.ts';
import { errorCodeOf, errorMessageOf, type ErrorCode } from '../../core/errors.ts';
import type { KeyBytes } from '../../core/record/key-bytes.ts';
import type { Home } from '../../core/ring/homes.ts';
import { checkExtras } from '../../core/record/record-fields.ts';
import { isLedger } from '../../core/steps/ledger.ts';
import { sizeText } from '../../core/size-text.ts';
import type { Change } from './change-request.ts';

/** Why a request did nothing. */
export interface Refusal {
  readonly code: ErrorCode;
  readonly message: string;
}

/** The refusal of a key that nodes keep for themselves; undefined for any other key. */
export function problemWithKey(key: KeyBytes): Refusal | undefined {
  if (!isLedger(key)) return undefined;
  return { code: 'BAD_REQUEST', message: 'keys that begin with @db0/steps/ belong to the store' };
}

/** Why a version can't have this value and these fields; undefined if it can. */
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

/** Why a key can't have the result of this change; undefined if it can. */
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
  message: 'this key keeps siblings, so there is no one value to decide on: read it, merge, and write',
};

/** The refusal of a write whose stamp would be later than the time until which its client waits. */
export const tooLate: Refusal = {
  code: 'REQUEST_TIMEOUT',
  message: 'the request came to its turn after the time of its X-Counts-Until; nothing was changed',
};

/** The refusal of a plain write to a key whose home is moving, or is another region; undefined if it may be made here. */
export function problemWithHome(home: Home | undefined): Refusal | undefined {
  if (home?.kind === 'away') {
    const message = `this region follows ${home.region}, which takes the writes`;
    return { code: 'HOME_AWAY', message };
  }
  if (home?.kind !== 'moving') return undefined;
  return { code: 'HOME_AWAY', message: 'this key is getting another home; try again' };
}

/** The refusal of a change that depends on the value of a key with this home; undefined if it may be decided here. */
export function problemWithDeciding(home: Home | undefined): Refusal | undefined {
  if (home?.kind !== 'free') return problemWithHome(home);
  const message =
    'each region writes this key by itself, so nothing can rest on what it holds: only plain reads, writes and deletes work';
  return { code: 'NO_HOME', message };
}

/** The refusal of a node that can't stamp a write, because its clock was far ahead. */
export function clockIsAhead(node: NodeId): Refusal {
  const message =
    `${node} has stamped versions far ahead of the time that the other members show, and cannot stamp a write ` +
    'that they would accept. Write through another node, and check the clocks (NTP).';
  return { code: 'CLOCK_AHEAD', message };
}

export function refusalOf(error: unknown): Refusal {
  return { code: errorCodeOf(error), message: errorMessageOf(error) };
}
