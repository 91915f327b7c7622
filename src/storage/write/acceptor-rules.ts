/**
 * Applies the Paxos acceptor rules (core/consensus/acceptor.ts) to the store. A promise is either stored on disk (`prepare`) or, for the
 * fast path, kept in memory. All methods are synchronous, so that no other write can run between a check and the append that follows it.
 *
 * The fast path is a Paxos accept without a prepare phase. An entry is "staged" while it is in a batch that is not durable yet. A "dot" is
 * a version id, which also serves as the ballot.
 */

import {
  judgeAccept,
  judgeFastAccept,
  judgePlainWrite,
  judgePrepare,
  judgeRepair,
  judgeWriteBack,
  mayProposeFast,
  type AcceptorState,
  type HeldVersion,
  type Nack,
} from '../../core/consensus/acceptor.ts';
import { NackError } from '../../core/record/nack-error.ts';
import { compareDots, type Dot } from '../../core/record/dot.ts';
import { baseOf } from '../../core/record/history.ts';
import type { TokenKey } from '../../core/record/key-bytes.ts';
import type { StoredRecord } from '../../core/record/record.ts';
import { partitionOf, type Token } from '../../core/ring/token.ts';
import type { StabilityFloors } from '../floors/stability-floors.ts';
import type { KeySpace, LogIndex } from '../index/log-index.ts';
import type { MergePath } from '../store.ts';
import { OwnPromises } from './own-promises.ts';

export interface AcceptorRulesOptions {
  readonly index: LogIndex;
  readonly floors: StabilityFloors;
  readonly isStaged: (space: KeySpace, key: TokenKey) => boolean;
  /** Returns the newest version of a key, whether durable or staged. */
  readonly heldOf: (space: KeySpace, key: TokenKey) => HeldVersion | undefined;
  /** Stores a promise for the ballot `dot`. Called when this acceptor rejects a request and the key needs another consensus round. */
  readonly note: (key: TokenKey, dot: Dot) => void;
}

export class AcceptorRules {
  /** In-memory promises, for fast-path updates that this node coordinates. */
  readonly promises = new OwnPromises();
  readonly #options: AcceptorRulesOptions;

  constructor(options: AcceptorRulesOptions) {
    this.#options = options;
  }

  /** Throws `CLAIMED` if this acceptor cannot promise the ballot of `prepare`. */
  checkPrepare(prepare: StoredRecord): void {
    this.#obey(prepare, judgePrepare(this.#stateOf(prepare), prepare));
  }

  /** Throws `NackError` if the acceptor rules forbid storing this version. */
  check(record: StoredRecord, path: MergePath): void {
    this.#obey(record, judge(this.#stateOf(record), record, path));
  }

  /** See `Store.isNewest`. */
  isNewest(key: TokenKey, dot: Dot | undefined): boolean {
    return mayProposeFast(this.#stateOf(key), dot);
  }

  /** See `Store.holdsAgreed`. */
  holdsAgreed(token: Token): boolean {
    const table = this.#options.index.own.table(token);
    const slot = table.find(token);
    return slot >= 0 && table.isAgreedAt(slot);
  }

  #obey(key: TokenKey, nack: Nack | undefined): void {
    if (nack === undefined) return;
    if (nack.needsRound === true) this.#options.note(key, nack.dot);
    throw new NackError(nack.code, nack.dot);
  }

  #stateOf(key: TokenKey): AcceptorState {
    const { index, floors, heldOf } = this.#options;
    const partition = partitionOf(key.token, floors.partitions);
    const isRebuilding = !floors.isVouched(partition);
    return {
      held: heldOf(index.own, key),
      promised: this.#promised(key),
      lostPromisesMs: isRebuilding ? 0 : this.promises.formerUntilMs,
      isRebuilding,
      floorMs: floors.floorOf(partition),
      cutoffMs: index.cuts.cutoffFor(key),
    };
  }

  #promised(key: TokenKey): Dot | undefined {
    const promised = this.promises.of(key.token);
    const stored = this.isStored(key)
      ? this.#options.heldOf(this.#options.index.storedPromises, key)?.dot
      : undefined;
    if (promised === undefined || stored === undefined) return promised ?? stored;
    return compareDots(promised, stored) > 0 ? promised : stored;
  }

  /** Whether the key may have a promise, either stored or in memory. */
  isAny(key: TokenKey): boolean {
    return this.promises.of(key.token) !== undefined || this.isStored(key);
  }

  /** Whether the key may have a stored promise, either durable or staged. */
  isStored(key: TokenKey): boolean {
    const { storedPromises } = this.#options.index;
    if (storedPromises.keys === 0 && storedPromises.stagedBytes === 0) return false;
    return (
      storedPromises.table(key.token).find(key.token) >= 0 || this.#options.isStaged(storedPromises, key)
    );
  }
}

function judge(state: AcceptorState, record: StoredRecord, path: MergePath): Nack | undefined {
  const { agreed } = record;
  const { dot } = record.version;
  switch (path) {
    case 'write':
    case 'replay':
      return agreed ? judgeAccept(state, dot) : judgePlainWrite(state);
    case 'change':
      return judgeFastAccept(state, {
        ballot: dot,
        base: baseOf(record),
        mayKeepAbsent: record.isIntent || (record.tombstone && record.history?.written !== undefined),
      });
    case 'read':
      return judgeWriteBack(state, { dot, agreed });
    case 'handoff':
    case 'return':
      return judgeRepair(state, { dot, agreed });
  }
}
