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

export class KeyStates {
  /**
   * The update whose function has paused before any state was changed. Its next time slice gets the same states and input, because
   * building them takes time in proportion to the number of records.
   */
  paused: { readonly update: PendingUpdate; readonly input: UpdateInput } | undefined;
  readonly #nowMs: number;
  readonly #previews: KeyPreviews;
  readonly #firstName: string | undefined;
  readonly #firstState: KeyState | undefined;
  readonly #otherStates: Map<string, KeyState> | undefined;

  /** Values count as expired by `nowMs`. `horizonMs` is the expiry horizon. */
  constructor(roundRecords: readonly RoundRecord[], nowMs: number, horizonMs: number, previews: KeyPreviews) {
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

  #find({ name }: NamedKey): KeyState | undefined {
    return name === this.#firstName ? this.#firstState : this.#otherStates?.get(name);
  }

  get(key: NamedKey): KeyState {
    const state = this.#find(key);
    if (state === undefined)
      throw new Error('expected the round to include every record that its updates use');
    return state;
  }

  /** The values that an update function sees: the bases, as changed by the earlier updates of the batch, and previews of other keys. */
  inputFor(update: PendingUpdate): UpdateInput {
    if (this.paused?.update === update) return this.paused.input;
    const { records } = update;
    let areAllUnchanged = true;
    for (const key of records) {
      const { isChanged, isUnreadable } = this.get(key);
      areAllUnchanged &&= !isChanged && !isUnreadable;
    }
    const getValue = (key: Uint8Array): CurrentValue | undefined => {
      const recordKey = update.findOrRequestRecord(key);
      const state = this.#find(recordKey);
      return state === undefined ? this.#previews.get(recordKey) : state.current;
    };
    const { fetchCount } = this.#previews;
    let fingerprint: string | undefined;
    return Object.assign(getValue, {
      fingerprint: () =>
        areAllUnchanged ? (fingerprint ??= `${fetchCount} ${this.#computeFingerprint(records)}`) : undefined,
      writeTimesOf: (key: Uint8Array) => this.#find(update.findOrRequestRecord(key))?.writeTimes,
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
