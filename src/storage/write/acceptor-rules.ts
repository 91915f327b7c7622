/**
 * Applies the Paxos acceptor rules (core/consensus/acceptor.ts) to the store. A promise is either stored on disk (`prepare`) or, for the
 * fast path, kept in memory. All methods are synchronous, so that no other write can run between a check and the append that follows it.
 */

import {
  checkAccept,
  checkFastAccept,
  checkPlainWrite,
  checkPrepare,
  checkRepair,
  checkWriteBack,
  canProposeFast,
  confirmsRead,
  type AcceptorState,
  type StoredVersion,
  type Nack,
} from '../../core/consensus/acceptor.ts';
import { modeOf, type KeyModeSettings } from '../../core/consensus/key-mode.ts';
import { StoreError } from '../../core/errors.ts';
import { NackError } from '../../core/record/nack-error.ts';
import { compareDots, noDot, type Dot } from '../../core/record/dot.ts';
import { getBase } from '../../core/record/history.ts';
import type { TokenKey } from '../../core/record/key-bytes.ts';
import type { StoredRecord } from '../../core/record/record.ts';
import { partitionOf, type Token } from '../../core/ring/token.ts';
import type { ReadVersion } from '../../core/transactions/commit-entry.ts';
import type { TombstoneFloors } from '../floor/tombstone-floors.ts';
import type { KeySpace, LogIndex } from '../index/log-index.ts';
import type { PartitionIndex } from '../index/partition-index.ts';
import type { MergePath } from '../store.ts';
import type { HeldKeys } from './held-keys.ts';
import { InMemoryPromises } from './in-memory-promises.ts';

export interface AcceptorRulesOptions extends KeyModeSettings {
  readonly index: LogIndex;
  readonly floors: TombstoneFloors;
  readonly heldKeys: HeldKeys;
  readonly isStaged: (space: KeySpace, key: TokenKey) => boolean;
  /** Returns the newest version of a key, whether durable or staged. */
  readonly newestVersion: (space: KeySpace, key: TokenKey) => StoredVersion | undefined;
  /** Stores a promise for the ballot `dot`. Called when this acceptor rejects a request and the key needs another consensus round. */
  readonly storePromiseLater: (key: TokenKey, dot: Dot) => void;
}

export class AcceptorRules {
  /** In-memory promises, for fast-path updates that this node coordinates. */
  readonly inMemoryPromises = new InMemoryPromises();
  readonly #options: AcceptorRulesOptions;

  constructor(options: AcceptorRulesOptions) {
    this.#options = options;
  }

  /** Throws `CLAIMED` or `HOME_AWAY` if this acceptor cannot promise the ballot of `prepare`. */
  checkPrepare(prepare: StoredRecord): void {
    if (!modeOf(this.#options, prepare).isHomeRegion) throw notHomeRegionError();
    const state = this.#acceptorState(prepare);
    const holds = this.#options.heldKeys.onVotes(prepare.token);
    const isRecovery = holds?.some(
      ({ recoveryBallot }) => compareDots(recoveryBallot ?? noDot, prepare) === 0,
    );
    this.#throwIfNack(
      prepare,
      checkPrepare(isRecovery === true ? { ...state, heldBy: undefined } : state, prepare),
    );
  }

  /** Throws `CLAIMED` unless a version that a direct commit has read is current. */
  checkRead({ key, dot }: ReadVersion): void {
    if (!confirmsRead(this.#acceptorState(key), dot)) throw new NackError('CLAIMED', dot ?? noDot);
  }

  /**
   * Throws `HOME_AWAY` for an accept of a key that Paxos does not govern here. A prepared accept of a key that has started to keep siblings
   * is the exception: it is merged with the siblings.
   */
  checkMode(record: StoredRecord, path: MergePath): void {
    const isPreparedAccept = path === 'write' && record.isConsensus;
    if (path !== 'change' && !isPreparedAccept) return;
    const { usesPaxos, keepsSiblings } = modeOf(this.#options, record);
    if (!usesPaxos && !(isPreparedAccept && keepsSiblings)) throw notHomeRegionError();
  }

  /**
   * Whether the rules admit a record that has just been staged as a packed row, by the shortcuts of index-row.ts. The key has no other
   * staged write, so the index holds its stored version. Changes nothing, and reads nothing from the disk.
   */
  admitsRow(record: StoredRecord, path: MergePath): boolean {
    if (!modeOf(this.#options, record).usesPaxos) return !record.isConsensus;
    const { index } = this.#options;
    const table = index.replicaSpace.table(record.token);
    const stored = storedVersionAt(index, table, table.find(record.token));
    return checkMergeRule(this.#stateWith(record, stored), record, path) === undefined;
  }

  /** Throws `NackError` if the acceptor rules forbid storing this version. */
  checkMerge(record: StoredRecord, path: MergePath): void {
    this.#throwIfNack(record, checkMergeRule(this.#acceptorState(record), record, path));
  }

  /** See `Store.isNewest`. */
  isNewest(key: TokenKey, dot: Dot | undefined): boolean {
    return canProposeFast(this.#acceptorState(key), dot);
  }

  /** See `Store.consensusDot`. */
  consensusDot(token: Token): Dot | undefined {
    const table = this.#options.index.replicaSpace.table(token);
    const slot = table.find(token);
    return slot >= 0 && table.isConsensusAt(slot) ? this.#options.index.dotAt(table, slot) : undefined;
  }

  #throwIfNack(key: TokenKey, nack: Nack | undefined): void {
    if (nack === undefined) return;
    if (nack.needsRound === true) this.#options.storePromiseLater(key, nack.dot);
    throw new NackError(nack.code, nack.dot);
  }

  #acceptorState(key: TokenKey): AcceptorState {
    const { index, newestVersion } = this.#options;
    return this.#stateWith(key, newestVersion(index.replicaSpace, key));
  }

  #stateWith(key: TokenKey, stored: StoredVersion | undefined): AcceptorState {
    const { index, floors } = this.#options;
    const partition = partitionOf(key.token, floors.partitions);
    const isRebuilding = !floors.isAuthoritative(partition);
    return {
      stored,
      promised: this.promisedBallot(key),
      assumePromisedUpToMs: isRebuilding ? 0 : this.inMemoryPromises.assumePromisedUpToMs,
      isRebuilding,
      floorMs: floors.partitionFloor(partition),
      cutoffMs: index.cutoffs.cutoffFor(key),
      heldBy: this.#options.heldKeys.onVotes(key.token)?.[0]?.ballot,
    };
  }

  /** See `Store.promisedBallot`. */
  promisedBallot(key: TokenKey): Dot | undefined {
    const inMemoryBallot = this.inMemoryPromises.get(key.token);
    const storedBallot = this.hasStoredPromise(key)
      ? this.#options.newestVersion(this.#options.index.storedPromises, key)?.dot
      : undefined;
    if (inMemoryBallot === undefined || storedBallot === undefined) return inMemoryBallot ?? storedBallot;
    return compareDots(inMemoryBallot, storedBallot) > 0 ? inMemoryBallot : storedBallot;
  }

  /** Whether the key may have a promise, either stored or in memory, or is held. */
  hasPromise(key: TokenKey): boolean {
    if (this.#options.heldKeys.onVotes(key.token) !== undefined) return true;
    return this.inMemoryPromises.get(key.token) !== undefined || this.hasStoredPromise(key);
  }

  /** Whether the key may have a stored promise, either durable or staged. */
  hasStoredPromise(key: TokenKey): boolean {
    const { storedPromises } = this.#options.index;
    if (storedPromises.keyCount === 0 && storedPromises.stagedBytes === 0) return false;
    return (
      storedPromises.table(key.token).find(key.token) >= 0 || this.#options.isStaged(storedPromises, key)
    );
  }
}

/** The version in a slot of the index; undefined if `slot` is negative. */
export function storedVersionAt(
  index: LogIndex,
  table: PartitionIndex,
  slot: number,
): StoredVersion | undefined {
  if (slot < 0) return undefined;
  return {
    dot: index.dotAt(table, slot),
    isConsensus: table.isConsensusAt(slot),
    isIntent: table.isIntentAt(slot),
  };
}

/** The error for an atomic update of a key whose home region has changed. */
function notHomeRegionError(): StoreError {
  return new StoreError('HOME_AWAY', 'this region no longer runs consensus for this key');
}

function checkMergeRule(state: AcceptorState, record: StoredRecord, path: MergePath): Nack | undefined {
  const { isConsensus } = record;
  const { dot } = record.version;
  switch (path) {
    case 'write':
    case 'replay':
      return isConsensus ? checkAccept(state, dot) : checkPlainWrite(state);
    case 'change':
      return checkFastAccept(state, {
        ballot: dot,
        base: getBase(record),
        mayLeaveKeyAbsent: record.isIntent || (record.tombstone && record.history?.written !== undefined),
      });
    case 'read':
      return checkWriteBack(state, { dot, isConsensus });
    case 'handoff':
    case 'hand-back':
      return checkRepair(state, { dot, isConsensus });
    case 'chosen':
      return undefined;
  }
}
