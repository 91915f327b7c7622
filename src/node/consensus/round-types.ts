import type { ReplicaSet } from '../../core/ring/quorum.ts';
import type { Dot } from '../../core/record/dot.ts';
import type { StoredRecord } from '../../core/record/record.ts';
import type { Token } from '../../core/ring/token.ts';
import type { ReadOutcome } from '../requests/api/request-outcomes.ts';
import type { Refusal } from '../requests/api/write-validation.ts';
import type { StallDetector } from '../requests/admission/stall-detector.ts';
import type { KeyLeases } from './key-leases.ts';
import type { PaxosPhases } from './paxos-phases.ts';
import type { NamedKey, PendingUpdate, UpdateContext } from './pending-update.ts';

export interface RoundOptions extends Pick<UpdateContext, 'describeReplicas'> {
  /** Returns the Paxos RPCs for the current replica placement. A round keeps using the placement that it started with. */
  readonly phases: () => PaxosPhases;
  readonly replicaSetOf: (token: Token) => ReplicaSet;
  readonly actor: string;
  /** See `TransactionLedgers.resolveLocally`. */
  readonly ledgers: { resolveLocally(intent: StoredRecord): StoredRecord | undefined };
  readonly leases: KeyLeases;
  readonly stallDetector: Pick<StallDetector, 'watchSave' | 'dropIfAbandoned'>;
  /** See `UpdateAdmission.admitGrowth`. */
  readonly admitGrowth: (update: PendingUpdate, growth: Growth) => boolean;
  /** Reads a record from a majority of its replicas. */
  readonly read: (key: NamedKey) => Promise<ReadOutcome>;
  /** Returns an error if clients can't update this record in this region. */
  readonly validateKey: (key: NamedKey) => Refusal | undefined;
}

/** What a round has learnt about an update, besides its keys. */
export interface Growth {
  /** The size of its old and new values. */
  readonly bytes?: number;
  /** Whether its function has paused, and so may find more keys. */
  readonly isUnfinished?: boolean;
}

/**
 * The result of a round. In every case, some updates of the batch may still be pending.
 *
 * - `done`: the updates that the round applied have their outcomes.
 * - `needs prepare`: nothing was sent, because the local copies can't be used. A round with a prepare phase must follow.
 * - `unfinished`: nothing was written, because an update function needs more time.
 * - `failed`: the records are contended, or too few replicas replied.
 */
export type RoundResult = 'done' | 'needs prepare' | 'unfinished' | 'failed';

export interface Ballot {
  readonly dot: Dot;
  /** The time at which the ballot was created, on the monotonic clock. */
  readonly atMs: number;
  /**
   * The source of the base. `prepared`: a prepare quorum. `fast`: the local copies, with a local promise. `read-only`: the local copies,
   * without a promise.
   */
  readonly mode: 'prepared' | 'fast' | 'read-only';
}
