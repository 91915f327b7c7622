/**
 * A change that the owners of a key agree on. It depends on the value that they hold, and no other write comes in
 * between.
 *
 * The coordinator runs `decide` on the newest value that a majority of the owners granted, and writes the result.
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
   * The trees of a long collection; `value` is only their top. One that lacks pages throws `MissingPages`, and the change
   * is decided again when they are there.
   */
  readonly trees?: readonly PageTree[] | undefined;
  readonly contentType: string;
  /** Wall milliseconds from which it counts as deleted; 0 means never. */
  readonly expiresAtMs: number;
  readonly dot: Dot;
  /** True if too few owners can read the value. Its other fields throw `RECORD_CORRUPT` then. */
  readonly isUnreadable?: true;
  /**
   * Returns true if this is the value that had the given dot. The value's own dot may be later: owners that
   * agree to keep a value write it again.
   */
  readonly isVersion: (dot: Dot) => boolean;
  /**
   * Returns true if this value was brought in from elsewhere, and was first written as that version. Absent if the value's
   * own dot tells that (core/record/former-dot.ts).
   */
  readonly isFrom?: (version: Dot) => boolean;
}

/** The value of a version that was read, which is known by its own dot alone. */
export function heldOf(version: Omit<HeldValue, 'isVersion'>, trees?: HeldValue['trees']): HeldValue {
  const { value, contentType, expiresAtMs, dot } = version;
  return { value, trees, contentType, expiresAtMs, dot, isVersion: (seen) => compareDots(seen, dot) === 0 };
}

/** The effect of a change on the key. */
export type Change =
  /** No change: the request was a question, or its condition does not hold. */
  | { readonly kind: 'keep' }
  | {
      readonly kind: 'put';
      readonly value: Uint8Array;
      readonly contentType?: string | undefined;
      readonly expiresAtMs?: number | undefined;
      readonly written?: HlcTime | undefined;
      /** The value is the held one, with another expiry. A delete that arrives late still wins over this change. */
      readonly isExpiryOnly?: boolean;
    }
  /** The value is a long collection. See `NodeApi.treesFromBytes`. */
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

/** The change that leaves a key with this value. */
export function changeTo({ value, trees, contentType, expiresAtMs }: HeldValue, written?: HlcTime): Change {
  const others = { contentType, expiresAtMs, written };
  return trees === undefined ? { kind: 'put', value, ...others } : { kind: 'put-trees', trees, ...others };
}

/** The change that does what a plain write would. */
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
 * Decides on what the owners hold. It may run many times, and only the last run counts: so it must depend on its arguments
 * alone, and change nothing outside. A run means nothing if the owners turn out to hold something else, if it looks up a key
 * that is not in the step yet, or if it lacks pages of a tree. One that would take long returns `unfinished` every few
 * milliseconds, and is run again.
 *
 * `time` decides whether values have expired and from when a TTL counts, and `dot` is the version that the change makes.
 */
export type RepeatedDecision<Held, Result> = (
  held: Held,
  time: TimeBounds,
  dot: Dot,
) => Result | 'unfinished';

export interface Decision<Answer> {
  readonly change: Change;
  /** The client's answer once the change is agreed on. */
  readonly answer: Answer;
}

export interface ChangeRequest<Answer> extends Pick<RequestOptions, 'timeoutMs' | 'client'> {
  readonly key: Uint8Array;
  readonly decide: RepeatedDecision<HeldValue | undefined, Decision<Answer>>;
  /**
   * Attempts of earlier requests for the same change. If one of them took effect, this request does nothing.
   */
  readonly retryOf?: readonly Dot[] | undefined;
  /** True if the new version must be later than all that this node has seen, of any key. By default only the key's own count. */
  readonly isLatest?: boolean;
  /** True if the record is written under a new ballot even if nothing changes. It keeps the time at which it was written. */
  readonly isRewrite?: boolean;
  /**
   * How much longer the owners are asked about a change that may have taken effect. By default the client gets `unknown` at
   * once.
   */
  readonly patienceMs?: number | undefined;
}

/** The change of one key among several. */
export interface KeyChange {
  readonly key: Uint8Array;
  readonly change: Change;
}

/**
 * The values of several keys at one moment. Join its functions by `Object.assign`: V8 creates `held.keysAfter = () => …` in
 * the old generation, where it keeps its whole request alive until a full collection.
 */
export interface HeldKeys {
  /** The value of a key; undefined for one without. */
  (key: Uint8Array): HeldValue | undefined;
  /** Up to `limit` keys of the group in their order, from the first one behind `after` on. Absent for a single key. */
  readonly keysAfter?: ((after: Uint8Array | undefined, limit: number) => readonly Uint8Array[]) | undefined;
}

/** The values of several keys, for a decision that changes them. */
export interface KeysToChange extends HeldKeys {
  /**
   * Names the stored values of all these keys: a long decision goes on while the name stays the same. Undefined for values
   * that are not stored yet, or can't be read. Absent if the decision has to be made at once.
   */
  readonly versionOf?: (() => string | undefined) | undefined;
}

/** The result of a run on several keys. Each key may have one change. */
export interface DecisionOnKeys<Answer> {
  readonly changes: readonly KeyChange[];
  readonly answer: Answer;
}

/** A change of several keys, which takes effect in one step. */
export interface ChangeTogetherRequest<Answer>
  extends
    Pick<RequestOptions, 'timeoutMs' | 'client'>,
    Pick<ChangeRequest<Answer>, 'retryOf' | 'patienceMs' | 'isLatest' | 'isRewrite'> {
  /** The first key of the step, of which the outcome tells. */
  readonly key: Uint8Array;
  /** Further keys of the step, as far as they are known. Keys of one group are quickest. */
  readonly keys?: readonly Uint8Array[] | undefined;
  readonly decide: RepeatedDecision<KeysToChange, DecisionOnKeys<Answer>>;
}

/** A change of one key, as one of any number. */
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
      /** The answer holds: the change is durable, or there was none to make. */
      readonly kind: 'done';
      readonly answer: Answer;
      /** The version of the changed keys. Without a change that of the key, which may be a tombstone, or none. */
      readonly dot: Dot | undefined;
      readonly acknowledged: number;
      readonly required: number;
    }
  | {
      /** One of the attempts in `retryOf` had taken effect, so this request did nothing. */
      readonly kind: 'repeated';
      readonly attempt: Dot;
      /** The key's present value. Other clients may have changed it since that attempt. */
      readonly held: HeldValue | undefined;
    }
  | {
      /**
       * One of these attempts may have taken effect, or may still do so. To find out, send the same request
       * with them as `retryOf`. If the list is empty, it can't be found out.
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
