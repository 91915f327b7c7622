import type { MaybePromise } from '../../core/async/maybe-promise.ts';
import type { ReplicaSet } from '../../core/ring/quorum.ts';
import type { Dot } from '../../core/record/dot.ts';
import type { RunPage } from '../../core/record/entry-run.ts';
import type { Token } from '../../core/ring/token.ts';
import type { ReadOutcome } from '../requests/api/request-outcomes.ts';
import type { Refusal } from '../requests/api/write-validation.ts';
import type { TransactionLedgers } from '../transactions/transaction-ledgers.ts';
import type { RoundProposal } from './decide.ts';
import type { KeyLeases } from './key-leases.ts';
import type { PaxosPhases } from './paxos-phases.ts';
import type { NamedKey, UpdateContext } from './pending-update.ts';

export interface RoundOptions extends Pick<UpdateContext, 'describeReplicas'> {
  /** Returns the Paxos RPCs for the current replica placement. A round keeps using the placement that it started with. */
  readonly phases: () => PaxosPhases;
  readonly replicaSetOf: (token: Token) => ReplicaSet;
  readonly actor: string;
  readonly ledgers: TransactionLedgers;
  readonly leases: KeyLeases;
  /** Reads a record from a majority of its replicas. */
  readonly read: (key: NamedKey) => Promise<ReadOutcome>;
  /** Returns an error if clients can't update this record in this region. */
  readonly validateKey: (key: NamedKey) => Refusal | undefined;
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

/** The result of a stage: the end of the round, or `accepting` if the accept's callback will end it. */
export type StageResult = MaybePromise<RoundResult | 'accepting'>;

export interface RoundListener {
  /** Called exactly once, possibly before `Round.start` returns. */
  onRoundEnd(result: RoundResult): void;
}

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

/** For each record, the pages that are sent with its accept. */
export type PagesByRecord = readonly (readonly RunPage[])[];

export interface RoundPlan {
  readonly proposal: RoundProposal;
  readonly ballot: Ballot;
  /** The key of the ledger, if the round is a transaction. */
  readonly ledgerKey: Uint8Array | undefined;
  /** Undefined if no page was sent ahead. */
  readonly pages: PagesByRecord | undefined;
}
