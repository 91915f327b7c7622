/**
 * Types for atomic updates (read-modify-write). No other write to the key can occur between an update's read and its write.
 *
 * The coordinator reads the newest value from a quorum in the Paxos prepare phase. It then runs the update's change function, `decide`, on
 * that value, and proposes the result.
 */

import type { ErrorCode } from '../../../core/errors.ts';
import type { HlcTime } from '../../../core/clock/hybrid-logical-clock.ts';
import type { BTree } from '../../../core/btree/btree.ts';
import { compareDots, type Dot } from '../../../core/record/dot.ts';
import type { WriteTimes } from '../../../core/record/history.ts';
import type { TimeBounds } from '../../../core/clock/time-bounds.ts';
import type { ClientWrite, RequestOptions, QuorumFailure } from './request-outcomes.ts';
import { originalWriteTime } from '../../../core/record/imported-dot.ts';
import type { Takeover } from '../../../core/record/tagged-fields.ts';
import type { WriteRequest } from './client-request.ts';
import type { Span } from '../../../ports/tracing.ts';

/** The value of a key that is neither deleted nor expired. */
export interface CurrentValue {
  readonly value: Uint8Array;
  /**
   * The B+trees of a large collection; `value` then holds only their roots. Accessing a page that is not loaded throws `MissingPagesError`, and
   * the change function runs again once the pages are loaded.
   */
  readonly trees?: readonly BTree[] | undefined;
  readonly contentType: string;
  /** The expiry time, in wall-clock milliseconds; 0 if the value never expires. */
  readonly expiresAtMs: number;
  readonly dot: Dot;
  /** True if too few replicas can read the value. Accessing the other fields then throws `RECORD_CORRUPT`. */
  readonly isUnreadable?: true;
  /**
   * Returns true if this is the value that a client saw with the given dot. The value's current dot may be later, because a
   * Paxos round may rewrite the same value under a higher ballot.
   */
  readonly isVersion: (dot: Dot) => boolean;
  /**
   * Returns true if this value was imported, and had the given version id before the import. The method is absent if the original id can be
   * derived from `dot` (core/record/imported-dot.ts).
   */
  readonly isImportedFrom?: (version: Dot) => boolean;
}

/**
 * Builds a `CurrentValue` from a quorum read that did not use Paxos. No version history is known, so `isVersion` matches only `version.dot`.
 */
export function createCurrentValue(
  version: Omit<CurrentValue, 'isVersion'>,
  trees?: CurrentValue['trees'],
): CurrentValue {
  const { value, contentType, expiresAtMs, dot } = version;
  return {
    value,
    trees,
    contentType,
    expiresAtMs,
    dot,
    isVersion: (versionId) => compareDots(versionId, dot) === 0,
  };
}

/** The effect of an update on a key. */
export type Mutation =
  /** Leaves the key unchanged: the request only reads, or its condition does not hold. */
  | { readonly kind: 'keep' }
  | {
      readonly kind: 'put';
      readonly value: Uint8Array;
      readonly contentType?: string | undefined;
      readonly expiresAtMs?: number | undefined;
      readonly written?: HlcTime | undefined;
      /** In every kind of change, set if the value or delete is adopted from a former home region. */
      readonly takeover?: Takeover | undefined;
      /**
       * True if the update changes only the expiry. Such an update can lose to a delete that arrives late, even if the delete has an
       * earlier timestamp (rule W5 in docs/internals/consensus.md).
       */
      readonly isExpiryOnly?: boolean;
    }
  /** Stores a large collection as B+trees. See `NodeApi.treeThresholdBytes`. */
  | {
      readonly kind: 'put-trees';
      readonly trees: readonly BTree[];
      /**
       * Set if `trees` are stored under this key already, but not as its current value: the version that created them (`TreeValue`).
       * The replicas then fetch the pages that they lack, so the size of the collection is not limited.
       */
      readonly createdBy?: Uint8Array | undefined;
      readonly contentType: string;
      readonly expiresAtMs?: number | undefined;
      readonly written?: HlcTime | undefined;
      readonly takeover?: Takeover | undefined;
      readonly isExpiryOnly?: boolean;
      /** Set if the trees are those of a key group in which the update has only deleted missing keys. */
      readonly isNoOp?: boolean;
    }
  /**
   * Deletes the key. In every kind of change, `written` is set for an imported value or delete, and holds its original write time. The
   * change then has no effect on a key that has been written since that time.
   */
  | {
      readonly kind: 'delete';
      /** Set if the key had a value during the update. The store cannot tell that of a key which the same update has created. */
      readonly hasExisted?: boolean;
      readonly written?: HlcTime | undefined;
      readonly takeover?: Takeover | undefined;
    };

/** The `Mutation` that sets a key to this value. */
export function toPutMutation(
  { value, trees, contentType, expiresAtMs }: CurrentValue,
  written?: HlcTime,
): Mutation {
  const fields = { contentType, expiresAtMs, written };
  return trees === undefined ? { kind: 'put', value, ...fields } : { kind: 'put-trees', trees, ...fields };
}

/** The `Mutation` that is equivalent to a plain write. */
export function writeToMutation(
  write: Pick<WriteRequest, 'value' | 'tombstone' | 'contentType' | 'expiresAtMs' | 'options'>,
): Mutation {
  const { value, tombstone, contentType, expiresAtMs, options } = write;
  const written = options?.originalVersion && originalWriteTime(options.originalVersion);
  return tombstone === true
    ? { kind: 'delete', written }
    : { kind: 'put', value, contentType, expiresAtMs, written };
}

/**
 * The change function. It may run many times, and only the last run takes effect. It must therefore depend only on its arguments and have
 * no side effects. A run is discarded if:
 *
 * - the replicas turn out to hold another version;
 * - the run looks up a key that is not yet in the transaction; or
 * - the run needs B+tree pages that are not loaded.
 *
 * A slow function returns `unfinished` every few milliseconds, and is called again.
 *
 * `time` is the current time, for checking expiries and computing new ones. `dot` is the id of the version that the update creates.
 */
export type UpdateFunction<Input, Result> = (
  current: Input,
  time: TimeBounds,
  dot: Dot,
) => Result | 'unfinished';

export interface Decision<Result> {
  readonly mutation: Mutation;
  /** The result that is returned to the client once the update has committed. */
  readonly result: Result;
}

export interface UpdateRequest<Result> extends ClientWrite, Pick<RequestOptions, 'timeoutMs' | 'timeline'> {
  readonly key: Uint8Array;
  readonly decide: UpdateFunction<CurrentValue | undefined, Decision<Result>>;
  /** The trace span. By default the client's span. */
  readonly span?: Span | undefined;
  /** The ids of earlier attempts at the same update. If one of them was applied, this request does nothing. */
  readonly retryOf?: readonly Dot[] | undefined;
  /**
   * True if the new version's timestamp must exceed every timestamp that this node has seen, on any key. By default it only has to exceed
   * the timestamp of this key's current version.
   */
  readonly needsLatestTimestamp?: boolean | undefined;
  /** True if the record is written under a new ballot even if nothing changes. The value keeps its original write time. */
  readonly isRewrite?: boolean | undefined;
  /**
   * Extra time, beyond the timeout, for finding out whether an unconfirmed update was applied. After that, the outcome is `unknown`.
   * Defaults to 0.
   */
  readonly graceMs?: number | undefined;
}

/** The change to one key in a multi-key update. */
export interface KeyMutation {
  readonly key: Uint8Array;
  readonly mutation: Mutation;
}

/**
 * A snapshot of the values of several keys.
 *
 * Attach its methods with `Object.assign`. With `values.keysAfter = () => …`, V8 allocates the closure in the old generation, and the closure
 * then keeps the whole request alive until a full garbage collection.
 */
export interface KeyValues {
  /** The value of a key; undefined if it has none. */
  (key: Uint8Array): CurrentValue | undefined;
  /** Up to `limit` keys of the key group, in order, starting after `after`. Absent for a single key. */
  readonly keysAfter?: ((after: Uint8Array | undefined, limit: number) => readonly Uint8Array[]) | undefined;
}

/** The values of several keys, as a change function sees them. */
export interface UpdateInput extends KeyValues {
  /**
   * Returns a string that identifies the stored versions of all these keys. Returns undefined if any value is not stored yet or can't be
   * read. A slow change function may resume its work as long as the string is unchanged. If the method is absent, the change function must
   * finish in one call. The string also changes when the node learns of a freeze (B6) or of a jump of most clocks, or when the update is admitted
   * again, since earlier work has used a stale time.
   */
  readonly fingerprint?: (() => string | undefined) | undefined;
  /** Returns when a key was last written, even if it has no value now. Works only for whole records, not for keys inside a key group. */
  readonly writeTimesOf?: ((key: Uint8Array) => RecordTimes | undefined) | undefined;
}

export interface RecordTimes extends WriteTimes {
  /** The record's `lastModifiedTime` (core/record/history.ts), including the earlier updates of the batch. */
  readonly modified?: HlcTime | undefined;
}

/** The result of a change function on several keys, with at most one `Mutation` per key. */
export interface MultiKeyDecision<Result> {
  readonly mutations: readonly KeyMutation[];
  readonly result: Result;
}

/** An atomic update of several keys. */
export interface MultiKeyUpdateRequest<Result>
  extends
    ClientWrite,
    Pick<RequestOptions, 'timeoutMs' | 'timeline'>,
    Pick<UpdateRequest<Result>, 'span' | 'retryOf' | 'graceMs' | 'needsLatestTimestamp' | 'isRewrite'> {
  /** The first key. Per-key fields of the outcome refer to this key. */
  readonly key: Uint8Array;
  /** The other keys, if they are known in advance. The list may be incomplete. The update is fastest if all keys are in one key group. */
  readonly keys?: readonly Uint8Array[] | undefined;
  /**
   * True if the caller can do without atomicity across records. If the update uses several records and other clients are updating one of
   * them, it is then refused instead of competing with those clients.
   */
  readonly yieldsToContention?: boolean | undefined;
  /** The update is refused with `LIMIT_EXCEEDED` after this many failed rounds, unless one of them may still take effect. */
  readonly failedRoundsMax?: number | undefined;
  /** Whether `decide` has paused, and should continue although it has used keys that are not loaded, so that it finds the rest of them. */
  readonly canLookAhead?: (() => boolean) | undefined;
  readonly decide: UpdateFunction<UpdateInput, MultiKeyDecision<Result>>;
}

/** Converts a single-key update to the multi-key form. */
export function toMultiKeyRequest<Result>(request: UpdateRequest<Result>): MultiKeyUpdateRequest<Result> {
  const { key, decide } = request;
  return {
    ...request,
    decide: (values, time, dot) => {
      const decision = decide(values(key), time, dot);
      return decision === 'unfinished'
        ? decision
        : { mutations: [{ key, mutation: decision.mutation }], result: decision.result };
    },
  };
}

/** Whether any of the changes writes or deletes a key. */
export function hasMutation(mutations: readonly KeyMutation[]): boolean {
  return mutations.some(({ mutation }) => mutation.kind !== 'keep');
}

export type UpdateOutcome<Result> =
  | {
      /** The answer is final: the update is durable, or it changed nothing. */
      readonly kind: 'done';
      readonly result: Result;
      /**
       * The version id of the changed keys. If nothing changed, the id of the key's current version (possibly a tombstone), or undefined if
       * there is no version.
       */
      readonly dot: Dot | undefined;
      readonly acknowledged: number;
      readonly required: number;
    }
  | {
      /** One of the attempts in `retryOf` had taken effect, so this request did nothing. */
      readonly kind: 'repeated';
      readonly attempt: Dot;
      /** The key's current value. Other clients may have changed it since that attempt. */
      readonly stored: CurrentValue | undefined;
    }
  | {
      /**
       * One of `attempts` may have been applied, or may be applied later. To find out, repeat the request with `attempts` as `retryOf`. If
       * the list is empty, the outcome can't be determined.
       */
      readonly kind: 'unknown';
      readonly code: ErrorCode;
      readonly message: string;
      readonly attempts: readonly Dot[];
      readonly silence?: QuorumFailure | undefined;
    }
  /** The update was not applied, and never will be. */
  | {
      readonly kind: 'refused';
      readonly code: ErrorCode;
      readonly message: string;
      /** See `Refusal`. */
      readonly isDueToClient?: true;
      readonly silence?: QuorumFailure | undefined;
    };
