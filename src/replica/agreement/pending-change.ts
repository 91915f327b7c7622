/**
 * A change on its way through rounds of the owners, until its client has an outcome.
 *
 * It gives up after its timeout. That time begins anew whenever other changes of its records get on, since it only
 * waits for them then.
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

/** The key of a record. `source` is a copy of the key alone, and `name` its text. */
export interface NamedKey extends TokenKey {
  readonly name: string;
}

/**
 * Why a change is made.
 *
 * - `request`: a client wants it.
 * - `plain write`: the owners have refused a plain write. It counts as done if another plain write has replaced it unseen.
 * - `ledger`: a step enters or leaves its ledger.
 * - `last version`: it replaces the open version that a step has left.
 * - `settling`: it ends claims that other nodes left open, or settles a late write.
 */
export type Purpose = 'request' | 'plain write' | 'ledger' | 'last version' | 'settling';

export interface WantedChange {
  /** Its keys are those of records. */
  readonly request: ChangeTogetherRequest<unknown>;
  readonly purpose: Purpose;
  readonly timeoutMs: number;
  /** A plain write from a hint, which the round adopts unless it is superseded. Only for `settling`. */
  readonly late?: StoredRecord | undefined;
  /** Called once. `written` is the version that the owners hold of a lone record, if the change is done. */
  readonly onOutcome: (outcome: Outcome, written?: StoredRecord) => void;
}

/** A write of one record that too few owners have confirmed. It may take effect, and then its outcome holds. */
export interface Attempt {
  readonly key: NamedKey;
  readonly dot: Dot;
  readonly outcome: Outcome;
  /** All owners refused it. */
  isRefused: boolean;
}

export interface PendingGround {
  readonly clock: Clock;
  /** Names the owners of a key for a message, such as `n1, n2, n3; down: n2`. */
  readonly ownersOf: (key: TokenKey) => string;
  /** The owners of a key that are down, or from which nothing has come for this long. A call probes the quiet ones. */
  readonly silentOwners: (key: TokenKey, forMs: number) => readonly NodeId[];
  /** Counts a change that has timed out in the queue of a key. */
  readonly onQueueTimeout?: () => void;
}

const none: readonly never[] = [];

export class PendingChange {
  readonly request: ChangeTogetherRequest<unknown>;
  readonly purpose: Purpose;
  /** Its different records so far, in the order of their names. */
  records: readonly NamedKey[];
  /** Further records that `decide` has asked for. They are kept over its runs, since a long decision asks once. */
  wanted: Uint8Array[] = [];
  attempts: Attempt[] = [];
  /** The versions that it has made in a step whose ledger has not answered. */
  entering: readonly Dot[] = none;
  /** Whether its rounds begin with a claim, for example to look for an earlier attempt. */
  needsClaim: boolean;
  /** Whether its rounds must have no other record. */
  isSolitary: boolean;
  /** Rounds that ended without an outcome for it. */
  failures = 0;
  isSettled = false;

  readonly #wanted: WantedChange;
  readonly #ground: PendingGround;
  #byName: ReadonlyMap<string, NamedKey> | undefined;
  /** In monotonic time. */
  readonly #beganAtMs: number;
  #deadlineMs: number;
  #hasWaitedForAnswer = false;
  /** Whether the queue ahead of it was still moving when its wait ran out. */
  #hasWaitedTooLong = false;
  #cancelTimer: CancelTimer;

  constructor(wanted: WantedChange, ground: PendingGround) {
    const { request, purpose, timeoutMs } = wanted;
    this.request = request;
    this.purpose = purpose;
    this.#wanted = wanted;
    this.#ground = ground;
    this.records = [namedKey(request.key)];
    if (request.keys !== undefined && request.keys.length > 0) this.want(request.keys);
    this.isSolitary = purpose === 'settling' || request.isLatest === true;
    this.needsClaim = this.isSolitary || this.retryOf.length > 0;
    this.#beganAtMs = ground.clock.monotonicNow();
    this.#deadlineMs = this.#beganAtMs + timeoutMs;
    this.#cancelTimer = ground.clock.startTimer(timeoutMs / 2, () => this.#onHalfTime());
  }

  /** Attempts of earlier requests for this change. */
  get retryOf(): readonly Dot[] {
    return this.request.retryOf ?? none;
  }

  get late(): StoredRecord | undefined {
    return this.#wanted.late;
  }

  get isOfSeveral(): boolean {
    return this.records.length > 1;
  }

  /** Adds records. */
  want(keys: readonly Uint8Array[]): void {
    this.records = inOrder([...this.records, ...keys.map(namedKey)]);
    this.#byName = new Map(this.records.map((record) => [record.name, record]));
    this.wanted = [];
  }

  /** One of its records. Notes any other key as wanted. */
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

  /** The outcome if the owners do not agree. Attempts that were sent may still take effect. */
  outcomeWithout({ code, message }: Refusal, silence?: Silence): Outcome {
    const attempts = [...this.retryOf, ...this.attempts.map(({ dot }) => dot), ...this.entering];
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
   * Restarts its timeout. It waits for `lineWaitMsMax` at most behind short changes, and for `queueWaitMsMax` behind a long one.
   * A long decision of its own batch takes as long as it needs.
   */
  renew(nowMs: number, behind: 'short' | 'long' | 'own'): void {
    const { timeoutMs } = this.#wanted;
    const waitMsMax = {
      short: replicaLimits.lineWaitMsMax,
      long: limits.queueWaitMsMax - timeoutMs,
      own: Infinity,
    }[behind];
    const fromMs = Math.min(nowMs, this.#beganAtMs + waitMsMax);
    this.#hasWaitedTooLong = fromMs < nowMs;
    this.#deadlineMs = Math.max(this.#deadlineMs, fromMs + timeoutMs);
  }

  /** Probes the quiet owners, so that it is known at the deadline which of them are silent. */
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
      this.attempts.length + this.entering.length > 0
    ) {
      this.#hasWaitedForAnswer = true;
      // The answer to a write without a claim may have been awaited all the time, so no round has looked for it yet.
      const lookMs = this.needsClaim ? 0 : this.#wanted.timeoutMs / 2;
      this.#deadlineMs = nowMs + lookMs + (this.request.patienceMs ?? 0);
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
    const cause = this.#hasWaitedTooLong ? 'behind other updates of its keys' : 'without a quorum';
    const message = `timed out after ${Math.round(tookMs)} ms ${cause} (${silent}replicas ${owners})`;
    this.settle(this.outcomeWithout({ code: 'QUORUM_NOT_MET', message }, { isTimeout: true, replicas }));
  }
}

/** Copies the key, since its buffer may be used again before the change is made. */
function namedKey(key: Uint8Array): NamedKey {
  const source = copyOf(key);
  return { source, keyStart: 0, keyLength: key.length, token: tokenOf(key), name: keyText(keyBytes(source)) };
}

/** The different records of some changes, in the order of their names. */
export function recordsOf(changes: readonly PendingChange[]): readonly NamedKey[] {
  const first = changes[0];
  return first !== undefined && changes.length === 1
    ? first.records
    : inOrder(changes.flatMap(({ records }) => records));
}

function inOrder(keys: readonly NamedKey[]): readonly NamedKey[] {
  const byName = new Map(keys.map((key) => [key.name, key]));
  return [...byName.values()].toSorted((left, right) => (left.name < right.name ? -1 : 1));
}
