/**
 * The state of one atomic update across its Paxos rounds, until its client has an outcome.
 *
 * The update fails after its timeout. The timeout restarts whenever the updates queued ahead of it make progress.
 */

import { equalBytes } from '../../core/bytes.ts';
import type { NodeId } from '../../core/config.ts';
import { limits } from '../../core/limits.ts';
import type { Dot } from '../../core/record/dot.ts';
import { copyOf, keyBytes, keyText, type TokenKey } from '../../core/record/key-bytes.ts';
import type { StoredRecord } from '../../core/record/record.ts';
import { tokenOf } from '../../core/ring/token.ts';
import type { CancelTimer, Clock } from '../../ports/clock.ts';
import { replicaLimits } from '../replica-limits.ts';
import type { ChangeOutcome, ChangeTogetherRequest } from '../requests/change-request.ts';
import type { Silence } from '../requests/request-outcomes.ts';
import type { Refusal } from '../requests/version-check.ts';

export type Outcome = ChangeOutcome<unknown>;

/** The key of a record. `source` is a private copy of the key, and `name` is its text. */
export interface NamedKey extends TokenKey {
  readonly name: string;
}

/**
 * Why an update runs.
 *
 * - `request`: a client asked for it.
 * - `plain write`: the replicas refused a plain write (W6). It counts as done if a later plain write has overwritten it.
 * - `ledger`: it adds or removes an entry of a ledger (a key that stores transaction records).
 * - `resolve intent`: it resolves a transaction's intent.
 * - `settling`: it clears promises that other proposers abandoned, or incorporates a plain write that arrived late.
 */
export type Purpose = 'request' | 'plain write' | 'ledger' | 'resolve intent' | 'settling';

export interface WantedUpdate {
  /** Its keys are record keys: a key group appears as the key of its record. */
  readonly request: ChangeTogetherRequest<unknown>;
  readonly purpose: Purpose;
  readonly timeoutMs: number;
  /** A plain write from a hint, which the round incorporates unless it is superseded. Only for `settling`. */
  readonly late?: StoredRecord | undefined;
  /** Called once. `written` is the chosen version, if the update is done and its round had a single record. */
  readonly onOutcome: (outcome: Outcome, written?: StoredRecord) => void;
}

/** A proposal for one record that no accept quorum has confirmed. It may still be chosen, and then `outcome` applies. */
export interface Attempt {
  readonly key: NamedKey;
  readonly dot: Dot;
  readonly outcome: Outcome;
  /** All replicas refused the proposal. */
  isRefused: boolean;
}

export interface PendingGround {
  readonly clock: Clock;
  /** Lists the replicas of a key for an error message, such as `n1, n2, n3; down: n2`. */
  readonly ownersOf: (key: TokenKey) => string;
  /** The replicas of a key that are down, or have been silent for this long. Calling it also probes the quiet replicas. */
  readonly silentOwners: (key: TokenKey, forMs: number) => readonly NodeId[];
  /** Counts an update that has timed out in the queue of a key. */
  readonly onQueueTimeout?: () => void;
}

const none: readonly never[] = [];

export class PendingUpdate {
  readonly request: ChangeTogetherRequest<unknown>;
  readonly purpose: Purpose;
  /** The distinct records that the update is known to need, sorted by name. */
  records: readonly NamedKey[];
  /** Additional records that `decide` has asked for. They are kept across its runs, since a resumed change function asks only once. */
  wanted: Uint8Array[] = [];
  attempts: Attempt[] = [];
  /** The versions that the update wrote in a transaction whose commit is still unconfirmed. */
  committing: readonly Dot[] = none;
  /** Whether the update needs a prepared round, for example to look for an earlier attempt. */
  needsPrepare: boolean;
  /** Whether its rounds must not include any other record. */
  isSolitary: boolean;
  /** The number of its rounds that have failed. */
  failures = 0;
  isSettled = false;

  readonly #wanted: WantedUpdate;
  readonly #ground: PendingGround;
  #byName: ReadonlyMap<string, NamedKey> | undefined;
  /** In monotonic time. */
  readonly #beganAtMs: number;
  #deadlineMs: number;
  #hasWaitedForAnswer = false;
  /** Whether the queue ahead of the update was still making progress when its wait timed out. */
  #hasWaitedTooLong = false;
  #cancelTimer: CancelTimer;

  constructor(wanted: WantedUpdate, ground: PendingGround) {
    const { request, purpose, timeoutMs } = wanted;
    this.request = request;
    this.purpose = purpose;
    this.#wanted = wanted;
    this.#ground = ground;
    this.records = [namedKey(request.key)];
    if (request.keys !== undefined && request.keys.length > 0) this.want(request.keys);
    this.isSolitary = purpose === 'settling' || request.isLatest === true;
    this.needsPrepare = this.isSolitary || this.retryOf.length > 0;
    this.#beganAtMs = ground.clock.monotonicNow();
    this.#deadlineMs = this.#beganAtMs + timeoutMs;
    this.#cancelTimer = ground.clock.startTimer(timeoutMs / 2, () => this.#onHalfTime());
  }

  /** The attempts that earlier requests made for this update. */
  get retryOf(): readonly Dot[] {
    return this.request.retryOf ?? none;
  }

  get late(): StoredRecord | undefined {
    return this.#wanted.late;
  }

  get isOfSeveral(): boolean {
    return this.records.length > 1;
  }

  /** Adds records to the update. */
  want(keys: readonly Uint8Array[]): void {
    this.records = inOrder([...this.records, ...keys.map(namedKey)]);
    this.#byName = new Map(this.records.map((record) => [record.name, record]));
    this.wanted = [];
  }

  /** Looks up one of the update's records. Any other key is added to `wanted`. */
  recordOf(key: Uint8Array): NamedKey | undefined {
    const first = this.records[0];
    if (first !== undefined && equalBytes(first.source, key)) return first;
    const record = this.#byName?.get(keyText(keyBytes(key)));
    if (record === undefined) this.wanted.push(copyOf(key));
    return record;
  }

  settle(outcome: Outcome, written?: StoredRecord): void {
    if (this.isSettled) return;
    this.isSettled = true;
    this.#cancelTimer();
    this.#wanted.onOutcome(outcome, written);
  }

  fail(refusal: Refusal): void {
    this.settle(this.outcomeWithout(refusal));
  }

  /** The outcome of a failed update: `refused` if nothing was sent, otherwise `unknown`, since an attempt may still be chosen. */
  outcomeWithout({ code, message }: Refusal, silence?: Silence): Outcome {
    const attempts = [...this.retryOf, ...this.attempts.map(({ dot }) => dot), ...this.committing];
    const cause = { code, ...(silence && { silence }) };
    if (attempts.length === 0)
      return { kind: 'refused', ...cause, message: `${message}; nothing was changed` };
    return {
      kind: 'unknown',
      ...cause,
      message: `${message}; the change may have taken effect, or may yet`,
      attempts,
    };
  }

  leftMs(nowMs: number): number {
    return this.#deadlineMs - nowMs;
  }

  /**
   * Restarts the timeout. The update waits at most `keyQueueWaitMsMax` behind fast updates, and `queueWaitMsMax` behind a slow one.
   * A slow change function in its own batch has no limit.
   */
  renew(nowMs: number, behind: 'short' | 'long' | 'own'): void {
    const { timeoutMs } = this.#wanted;
    const waitMsMax = {
      short: replicaLimits.keyQueueWaitMsMax,
      long: limits.queueWaitMsMax - timeoutMs,
      own: Infinity,
    }[behind];
    const fromMs = Math.min(nowMs, this.#beganAtMs + waitMsMax);
    this.#hasWaitedTooLong = fromMs < nowMs;
    this.#deadlineMs = Math.max(this.#deadlineMs, fromMs + timeoutMs);
  }

  /** Probes the quiet replicas, so that the timeout error can name those that are silent. */
  #onHalfTime(): void {
    const { clock, silentOwners } = this.#ground;
    for (const key of this.records) silentOwners(key, 0);
    this.#cancelTimer = clock.startTimer(Math.max(0, this.leftMs(clock.monotonicNow())), () =>
      this.#onTimer(),
    );
  }

  #onTimer(): void {
    const { clock, ownersOf, silentOwners } = this.#ground;
    const nowMs = clock.monotonicNow();
    if (
      this.leftMs(nowMs) < 1 &&
      !this.#hasWaitedForAnswer &&
      this.attempts.length + this.committing.length > 0
    ) {
      this.#hasWaitedForAnswer = true;
      // A fast-path accept may have used the whole timeout, so allow time for a prepared round to look for it.
      const lookMs = this.needsPrepare ? 0 : this.#wanted.timeoutMs / 2;
      this.#deadlineMs = nowMs + lookMs + (this.request.graceMs ?? 0);
    }
    if (this.leftMs(nowMs) >= 1) {
      this.#cancelTimer = clock.startTimer(this.leftMs(nowMs), () => this.#onTimer());
      return;
    }
    const owners = [...new Set(this.records.map(ownersOf))].join(' and ');
    const tookMs = nowMs - this.#beganAtMs;
    if (this.#hasWaitedTooLong) this.#ground.onQueueTimeout?.();
    const replicas = [...new Set(this.records.flatMap((key) => silentOwners(key, tookMs)))].toSorted();
    const silent = replicas.length === 0 ? '' : `no answer from ${replicas.join(', ')}; `;
    const cause = this.#hasWaitedTooLong
      ? 'while queued behind other updates of the same keys'
      : 'without a quorum';
    const message = `timed out after ${Math.round(tookMs)} ms ${cause} (${silent}replicas ${owners})`;
    this.settle(this.outcomeWithout({ code: 'QUORUM_NOT_MET', message }, { isTimeout: true, replicas }));
  }
}

/** Copies the key, since the caller may reuse its buffer before the update runs. */
function namedKey(key: Uint8Array): NamedKey {
  const source = copyOf(key);
  return { source, keyStart: 0, keyLength: key.length, token: tokenOf(key), name: keyText(keyBytes(source)) };
}

/** The distinct records of these updates, sorted by name. */
export function recordsOf(changes: readonly PendingUpdate[]): readonly NamedKey[] {
  const first = changes[0];
  return first !== undefined && changes.length === 1
    ? first.records
    : inOrder(changes.flatMap(({ records }) => records));
}

function inOrder(keys: readonly NamedKey[]): readonly NamedKey[] {
  const byName = new Map(keys.map((key) => [key.name, key]));
  return [...byName.values()].toSorted((left, right) => (left.name < right.name ? -1 : 1));
}
