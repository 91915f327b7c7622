/** The states of all records of a round (key-state.ts), and the view of them that an update function gets. */

import { nextHistory } from '../../core/record/history.ts';
import { readsAsDeleted } from '../../core/record/record.ts';
import type { TreePages } from '../pages/tree-pages.ts';
import type { CurrentValue, UpdateInput } from '../requests/api/update-request.ts';
import type { KeyPreviews } from './key-previews.ts';
import { KeyState } from './key-state.ts';
import type { PrepareResult } from './paxos-phases.ts';
import type { NamedKey, PendingUpdate } from './pending-update.ts';

/** One record of a round, with its base version. */
export interface RoundRecord {
  readonly key: NamedKey;
  readonly prepareResult: PrepareResult;
  /** The pages of the base, if its value is a B+tree. */
  readonly pages: TreePages | undefined;
}

/** See joined-records.ts. */
interface RecordJoiner {
  join(key: NamedKey): RoundRecord | undefined;
}

export class KeyStates {
  /**
   * The update whose function has paused before any state was changed. Its next time slice gets the same states and input, because
   * building them takes time in proportion to the number of records.
   */
  paused: { readonly update: PendingUpdate; readonly input: UpdateInput } | undefined;
  readonly #nowMs: number;
  readonly #horizonMs: number;
  readonly #previews: KeyPreviews;
  readonly #joined: RecordJoiner | undefined;
  readonly #firstName: string | undefined;
  readonly #firstState: KeyState | undefined;
  #otherStates: Map<string, KeyState> | undefined;

  /** Values count as expired by `nowMs`. `horizonMs` is the expiry horizon. */
  constructor(
    roundRecords: readonly RoundRecord[],
    nowMs: number,
    horizonMs: number,
    previews: KeyPreviews,
    joined?: RecordJoiner,
  ) {
    this.#joined = joined;
    this.#horizonMs = horizonMs;
    this.#previews = previews;
    this.#nowMs = nowMs;
    for (const { key, prepareResult, pages } of roundRecords) {
      const state = new KeyState(prepareResult, nowMs, pages, horizonMs);
      if (this.#firstState === undefined) {
        this.#firstState = state;
        this.#firstName = key.name;
      } else (this.#otherStates ??= new Map()).set(key.name, state);
    }
  }

  #findOrJoin(key: NamedKey): KeyState | undefined {
    if (key.name === this.#firstName) return this.#firstState;
    return this.#otherStates?.get(key.name) ?? this.#join(key);
  }

  #join(key: NamedKey): KeyState | undefined {
    const record = this.#joined?.join(key);
    if (record === undefined) return undefined;
    const state = new KeyState(record.prepareResult, this.#nowMs, record.pages, this.#horizonMs);
    (this.#otherStates ??= new Map()).set(key.name, state);
    return state;
  }

  /** Returns the state that an update reads through `input`, and notes where the value of a missing key came from. */
  #read(update: PendingUpdate, key: NamedKey, input: UpdateInput): KeyState | undefined {
    const state = this.#findOrJoin(key);
    if (update.missingKeys?.has(key.name) === true) {
      const isExact = state !== undefined && (update.missingKeySource ?? input) === input;
      update.missingKeySource = isExact ? input : 'inexact';
    }
    return state;
  }

  /** Whether a finished run saw exactly what it would have seen if it had declared its missing keys (J2). It then need not be repeated. */
  isExactRun({ missingKeys, missingKeySource, wasAttempted }: PendingUpdate, input: UpdateInput): boolean {
    if (this.#joined === undefined || (missingKeySource ?? input) !== input) return false;
    // A retry has to look for its earlier attempts in all its records first (P4).
    if (wasAttempted) return false;
    for (const key of missingKeys?.values() ?? []) if (this.#findOrJoin(key) === undefined) return false;
    return true;
  }

  get(key: NamedKey): KeyState {
    const state = this.#findOrJoin(key);
    if (state === undefined)
      throw new Error('expected the round to include every record that its updates use');
    return state;
  }

  /** The values that an update function sees: the bases, as changed by the earlier updates of the batch, and previews of keys that cannot join. */
  inputFor(update: PendingUpdate, clockJumpCount: number): UpdateInput {
    if (this.paused?.update === update) return this.paused.input;
    const { records } = update;
    let areAllUnchanged = true;
    for (const key of records) {
      const { isChanged, isUnreadable } = this.get(key);
      areAllUnchanged &&= !isChanged && !isUnreadable;
    }
    const getValue = (key: Uint8Array): CurrentValue | undefined => {
      const recordKey = update.findOrRequestRecord(key);
      const state = this.#read(update, recordKey, getValue);
      return state === undefined ? this.#previews.get(recordKey) : state.current;
    };
    const { fetchCount } = this.#previews;
    let fingerprint: string | undefined;
    return Object.assign(getValue, {
      fingerprint: () =>
        areAllUnchanged
          ? (fingerprint ??= `${clockJumpCount} ${fetchCount} ${update.readmissionCount} ${this.#computeFingerprint(records)}`)
          : undefined,
      writeTimesOf: (key: Uint8Array) =>
        this.#read(update, update.findOrRequestRecord(key), getValue)?.writeTimes,
    });
  }

  /** Identifies the stored values of these records. The result does not change when a round stores the same values under a new ballot. */
  #computeFingerprint(recordKeys: readonly NamedKey[]): string {
    const versionIds = recordKeys.map((key) => {
      const { newest } = this.get(key).prepareResult;
      return newest === undefined || readsAsDeleted(newest, this.#nowMs)
        ? 0
        : nextHistory(newest, true).ancestors[0];
    });
    return JSON.stringify(versionIds);
  }
}
