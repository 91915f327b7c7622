/**
 * The types of an atomic update (read-modify-write). No other write comes between its read and its write.
 *
 * The coordinator runs the change function `decide` on the newest value in a prepare quorum, and proposes the result.
 */

import type { ErrorCode } from '../../core/errors.ts';
import type { HlcTime } from '../../core/hybrid-logical-clock.ts';
import type { PageTree } from '../../core/pages/page-tree.ts';
import { compareDots, type Dot } from '../../core/record/dot.ts';
import type { TimeBounds } from '../../core/time-bounds.ts';
import type { RequestOptions, Silence } from './request-outcomes.ts';
import { writtenTime } from '../../core/record/former-dot.ts';
import type { WriteRequest } from './client-request.ts';

/** The value of a key that is neither deleted nor expired. */
export interface HeldValue {
  readonly value: Uint8Array;
  /**
   * The trees of a large collection; `value` then holds only their roots. A tree that lacks pages throws `MissingPages`, and the change
   * function runs again once they are loaded.
   */
  readonly trees?: readonly PageTree[] | undefined;
  readonly contentType: string;
  /** Wall milliseconds from which it counts as deleted; 0 means never. */
  readonly expiresAtMs: number;
  readonly dot: Dot;
  /** True if too few replicas can read the value. The other fields then throw `RECORD_CORRUPT`. */
  readonly isUnreadable?: true;
  /**
   * Returns true if this is the value that a client saw under the given dot (version id). The value's current dot may be later, because a
   * Paxos round may rewrite the same value under a higher ballot.
   */
  readonly isVersion: (dot: Dot) => boolean;
  /**
   * Returns true if this value was imported, and was originally written as the given version. Absent if the value's own dot shows the
   * original version (core/record/former-dot.ts).
   */
  readonly isFrom?: (version: Dot) => boolean;
}

/** Wraps a version from a plain read. It has no history, so only its own dot identifies it. */
export function heldOf(version: Omit<HeldValue, 'isVersion'>, trees?: HeldValue['trees']): HeldValue {
  const { value, contentType, expiresAtMs, dot } = version;
  return { value, trees, contentType, expiresAtMs, dot, isVersion: (seen) => compareDots(seen, dot) === 0 };
}

/** The effect of an update on a key. */
export type Change =
  /** The request only reads, or its condition does not hold. */
  | { readonly kind: 'keep' }
  | {
      readonly kind: 'put';
      readonly value: Uint8Array;
      readonly contentType?: string | undefined;
      readonly expiresAtMs?: number | undefined;
      readonly written?: HlcTime | undefined;
      /** Only the expiry differs from the current value. A late delete still wins over this update (W5). */
      readonly isExpiryOnly?: boolean;
    }
  /** The value is a large collection. See `NodeApi.treesFromBytes`. */
  | {
      readonly kind: 'put-trees';
      readonly trees: readonly PageTree[];
      readonly contentType: string;
      readonly expiresAtMs?: number | undefined;
      readonly written?: HlcTime | undefined;
      readonly isExpiryOnly?: boolean;
    }
  /** `written` is the original time of an imported value or delete. The change has no effect if the key was written since. */
  | { readonly kind: 'delete'; readonly written?: HlcTime | undefined };

/** The `Change` that sets a key to this value. */
export function changeTo({ value, trees, contentType, expiresAtMs }: HeldValue, written?: HlcTime): Change {
  const others = { contentType, expiresAtMs, written };
  return trees === undefined ? { kind: 'put', value, ...others } : { kind: 'put-trees', trees, ...others };
}

/** The `Change` that is equivalent to a plain write. */
export function changeOfWrite(
  write: Pick<WriteRequest, 'value' | 'tombstone' | 'contentType' | 'expiresAtMs' | 'options'>,
): Change {
  const { value, tombstone, contentType, expiresAtMs, options } = write;
  const written = options?.writtenAs && writtenTime(options.writtenAs);
  return tombstone === true
    ? { kind: 'delete', written }
    : { kind: 'put', value, contentType, expiresAtMs, written };
}

/**
 * The change function. It may run many times, and only the last run counts, so it must depend only on its arguments and have no side
 * effects. A run is discarded if the replicas turn out to hold another version, if it looks up a key that is not yet in the transaction, or
 * if it lacks pages of a tree. A slow function returns `unfinished` every few milliseconds, and is called again.
 *
 * `time` is used to check expiries and as the start of new TTLs. `dot` is the id of the version that the update creates.
 */
export type RepeatedDecision<Held, Result> = (
  held: Held,
  time: TimeBounds,
  dot: Dot,
) => Result | 'unfinished';

export interface Decision<Answer> {
  readonly change: Change;
  /** The client's answer once the update is chosen. */
  readonly answer: Answer;
}

export interface ChangeRequest<Answer> extends Pick<RequestOptions, 'timeoutMs' | 'client'> {
  readonly key: Uint8Array;
  readonly decide: RepeatedDecision<HeldValue | undefined, Decision<Answer>>;
  /** The attempts that earlier requests made for the same update. If one of them was applied, this request does nothing. */
  readonly retryOf?: readonly Dot[] | undefined;
  /**
   * True if the new version must be later than every version of any key that this node has seen. By default it only has to be later than
   * this key's version.
   */
  readonly isLatest?: boolean;
  /** True if the record is written under a new ballot even if nothing changes. The value keeps its original write time. */
  readonly isRewrite?: boolean;
  /** Extra time to find out whether an unconfirmed update was applied. By default the client gets `unknown` without extra time. */
  readonly graceMs?: number | undefined;
}

/** The change of one key among several. */
export interface KeyChange {
  readonly key: Uint8Array;
  readonly change: Change;
}

/**
 * The values of several keys at one moment. Attach its methods with `Object.assign`: V8 allocates `held.keysAfter = () => …` in the old
 * generation, where it keeps its whole request alive until a full collection.
 */
export interface HeldKeys {
  /** The value of a key; undefined if it has none. */
  (key: Uint8Array): HeldValue | undefined;
  /** Up to `limit` keys of the key group, in order, starting after `after`. Absent for a single key. */
  readonly keysAfter?: ((after: Uint8Array | undefined, limit: number) => readonly Uint8Array[]) | undefined;
}

/** The values of several keys, as a change function sees them. */
export interface KeysToChange extends HeldKeys {
  /**
   * An identifier for the stored values of all these keys: a slow change function may resume while it stays the same. Returns undefined for
   * values that are not stored yet or can't be read. Absent if the function must finish in one call.
   */
  readonly versionOf?: (() => string | undefined) | undefined;
}

/** The result of a change function on several keys, with at most one `Change` per key. */
export interface DecisionOnKeys<Answer> {
  readonly changes: readonly KeyChange[];
  readonly answer: Answer;
}

/** An atomic update of several keys. */
export interface ChangeTogetherRequest<Answer>
  extends
    Pick<RequestOptions, 'timeoutMs' | 'client'>,
    Pick<ChangeRequest<Answer>, 'retryOf' | 'graceMs' | 'isLatest' | 'isRewrite'> {
  /** The first key, which the outcome describes. */
  readonly key: Uint8Array;
  /** The other keys, as far as they are known in advance. Keys of one key group are fastest. */
  readonly keys?: readonly Uint8Array[] | undefined;
  readonly decide: RepeatedDecision<KeysToChange, DecisionOnKeys<Answer>>;
}

/** Converts a single-key update to the multi-key form. */
export function ofOneKey<Answer>(request: ChangeRequest<Answer>): ChangeTogetherRequest<Answer> {
  const { key, decide } = request;
  return {
    ...request,
    decide: (held, time, dot) => {
      const run = decide(held(key), time, dot);
      return run === 'unfinished' ? run : { changes: [{ key, change: run.change }], answer: run.answer };
    },
  };
}

/** Whether a decision writes anything. */
export function isAnyChange(changes: readonly KeyChange[]): boolean {
  return changes.some(({ change }) => change.kind !== 'keep');
}

export type ChangeOutcome<Answer> =
  | {
      /** The answer is final: the update is durable, or it changed nothing. */
      readonly kind: 'done';
      readonly answer: Answer;
      /** The new version of the changed keys. If nothing changed, the key's current version (possibly a tombstone), if any. */
      readonly dot: Dot | undefined;
      readonly acknowledged: number;
      readonly required: number;
    }
  | {
      /** One of the attempts in `retryOf` had taken effect, so this request did nothing. */
      readonly kind: 'repeated';
      readonly attempt: Dot;
      /** The key's current value. Other clients may have changed it since that attempt. */
      readonly held: HeldValue | undefined;
    }
  | {
      /**
       * One of these attempts may have been applied, or may still be. To find out, repeat the request with them as `retryOf`. If the list
       * is empty, the outcome can't be determined.
       */
      readonly kind: 'unknown';
      readonly code: ErrorCode;
      readonly message: string;
      readonly attempts: readonly Dot[];
      readonly silence?: Silence | undefined;
    }
  /** Nothing was changed, and nothing will be. */
  | {
      readonly kind: 'refused';
      readonly code: ErrorCode;
      readonly message: string;
      readonly silence?: Silence | undefined;
    };
