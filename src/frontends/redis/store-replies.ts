/**
 * Converts outcomes of the store to Redis replies.
 *
 * Programs decide by the first word: `UNKNOWN` (a write that may exist and may still win), `NOQUORUM` (a read
 * that too few replicas answered), `TRYAGAIN` (nothing was done, since too few nodes are there, or too few owners could
 * agree on a change), `BUSY` (nothing was done, try again later), `ERR` (the request itself is wrong), and otherwise the
 * store's own code. A timed-out write is never called failed.
 */

import { errorCodeOf, errorMessageOf, type ErrorCode } from '../../core/errors.ts';
import { hasContentType } from '../../core/record/record-value.ts';
import type { ReadOutcome, WriteOutcome } from '../../replica/requests/request-outcomes.ts';
import type { Way } from '../carry-out.ts';
import { kindOf } from '../values/key-value.ts';
import {
  CommandError,
  errorReply,
  nullReply,
  okReply,
  wrongType,
  type ErrorReply,
  type Reply,
} from './reply.ts';

/** Codes for which Redis clients expect another word. */
const words: Partial<Readonly<Record<ErrorCode, string>>> = {
  OVERLOADED: 'BUSY',
  QUORUM_NOT_MET: 'NOQUORUM',
  BAD_REQUEST: 'ERR',
  MISSING_KEY: 'ERR',
  NOT_SUPPORTED: 'ERR',
  INTERNAL: 'ERR',
  HOME_AWAY: 'TRYAGAIN',
  NOT_READY: 'TRYAGAIN',
};

type Failure =
  | { readonly kind: 'repeated' }
  | {
      readonly kind: 'refused' | 'unknown' | 'unavailable';
      readonly code: ErrorCode;
      readonly message: string;
    };

/** The text of an error with this code and message of the store. */
export function errorTextOf(code: ErrorCode, message: string): string {
  return `${words[code] ?? code} ${message}`;
}

/** The value, null, or an error; a value that is no string gives `WRONGTYPE`. */
export function replyOfRead(outcome: ReadOutcome): Reply {
  switch (outcome.kind) {
    case 'found':
      return isString(outcome) ? outcome : wrongType().reply;
    case 'missing':
      return nullReply;
    case 'unavailable':
      return replyOfFailure(outcome, 'plain read');
  }
}

/** Whether a read found a string. A value without a content type always is one, which is cheap to check. */
function isString(found: Extract<ReadOutcome, { readonly kind: 'found' }>): boolean {
  if (found.record !== undefined && !hasContentType(found.record)) return true;
  return kindOf(found.version) === 'string';
}

export function replyOfWrite(outcome: WriteOutcome): Reply {
  return outcome.kind === 'stored' ? okReply : replyOfFailure(outcome, 'plain write');
}

/** Some clients in cluster mode send a request that is answered `TRYAGAIN` again by themselves. */
const mendedByRetry: ReadonlySet<ErrorCode> = new Set(['QUORUM_NOT_MET', 'NOT_READY']);

/** The error for work that was refused, or whose outcome is unknown. */
export function replyOfFailure(outcome: Failure, way: Way): ErrorReply {
  if (outcome.kind === 'repeated') throw new Error('no Redis request names earlier attempts');
  const { kind, code, message } = outcome;
  if (kind === 'unknown') return errorReply(`UNKNOWN outcome unknown: ${message}`);
  return errorReply(
    way === 'change' && mendedByRetry.has(code) ? `TRYAGAIN ${message}` : errorTextOf(code, message),
  );
}

/** Whether nothing was done, and the same request may succeed later. */
export function isTemporary({ text }: ErrorReply): boolean {
  return /^(?:TRYAGAIN|BUSY|NOQUORUM) /.test(text);
}

/** The reply for any error that a handler threw. */
export function replyOfThrown(error: unknown): ErrorReply {
  if (error instanceof CommandError) return error.reply;
  return errorReply(errorTextOf(errorCodeOf(error), errorMessageOf(error)));
}

/** The reply for an error that a write threw: the node was asked, so the extent of the write is unknown. */
export function replyOfThrownWrite(error: unknown): Reply {
  return errorReply(`UNKNOWN outcome unknown: ${errorMessageOf(error)}`);
}
