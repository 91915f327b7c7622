/**
 * One Paxos round for a batch of updates, on one record or several. Each record is a CASPaxos register (Rystsov, "CASPaxos: Replicated
 * State Machines without logs", 2018). Rule ids refer to docs/internals/consensus.md.
 *
 * 1. Get the base: the version to which the updates are applied. The fast path uses this node's own copies (fast-path.ts). If the fast
 *    path is unavailable or has failed, the round runs a prepare phase for each record, and uses the newest version in the quorum (P1).
 * 2. Apply the updates to the base (decide.ts). Keys that they have not declared may join the round (joined-records.ts).
 * 3. Send accepts under the ballot (P2). A replica that has promised a higher ballot refuses, so at most one of two competing proposers
 *    succeeds.
 *
 * The commit point is always a single write. For one record, it is that record's accept. For a transaction, it is the write of its
 * transaction record (transactions/commit.ts), unless it commits directly (transactions/direct).
 *
 * A batch that changes nothing rewrites the current values under its ballot (P3). If every rewrite is chosen, the values form a consistent
 * snapshot. On the fast path, majority reads confirm such a batch instead (confirm-no-op.ts).
 *
 * A version whose accept missed its quorum may still be chosen. So the next round looks for that version in the base's history (P4,
 * core/record/history.ts). If it finds the version, it reports the original outcomes instead of applying the updates again.
 *
 * A slow update function does not use up the time in which a transaction must commit. On the fast path, the round takes a new ballot after
 * each time slice. After a prepare phase, it keeps the function's result, and prepares again, once.
 */

import { assert, errorCodeOf, errorMessageOf, StoreError } from '../../core/errors.ts';
import type { MaybePromise } from '../../core/async/maybe-promise.ts';
import { limits } from '../../core/limits.ts';
import { compareDots, type Dot } from '../../core/record/dot.ts';
import { encodeRecord, type StoredRecord } from '../../core/record/record.ts';
import type { Span } from '../../ports/tracing.ts';
import type { NodeContext } from '../quorum/node-context.ts';
import { replicaLimits } from '../base/replica-limits.ts';
import { createClockAheadRefusal, siblingsRefusal, toRefusal } from '../requests/api/write-validation.ts';
import { commitTransaction, countCommitted, endUncommitted } from '../transactions/commit.ts';
import type { DirectCommits } from '../transactions/direct/direct-commits.ts';
import type { TransactionLedgers } from '../transactions/transaction-ledgers.ts';
import type { LedgerPool } from '../transactions/ledger-pool.ts';
import type { DeferredIntents } from '../transactions/deferred-intents.ts';
import { validateKeyCount } from '../requests/api/transaction-limits.ts';
import { confirmNoOp } from './confirm-no-op.ts';
import {
  assertProposal,
  decide,
  hasSettledUpdate,
  toRoundRecord,
  needsEvictionCutoff,
  pagesFitInAccepts,
  type RoundProposal,
  type DecidedRecord,
  type DecideContext,
  type DecideResult,
} from '../consensus/decide.ts';
import type { RoundRecord } from '../consensus/key-states.ts';
import { awaitLocalWrite, chooseMode, FastPath } from '../consensus/fast-path.ts';
import { JoinedRecords } from '../consensus/joined-records.ts';
import type { Batch } from './key-queues.ts';
import { createUnreadableError } from '../consensus/key-state.ts';
import { applyLateWrite } from '../consensus/late-writes.ts';
import type { PaxosPhases } from '../consensus/paxos-phases.ts';
import { extraRoundMs, type AcceptResult } from '../quorum/quorum-sizes.ts';
import {
  collectRecordKeys,
  enterPhase,
  type NamedKey,
  type PendingUpdate,
} from '../consensus/pending-update.ts';
import type { Ballot, RoundOptions, RoundResult } from '../consensus/round-types.ts';
import { isOwnNode, refuseIfUpdatedElsewhere, yields } from './yielding-updates.ts';

export interface RoundDependencies extends RoundOptions {
  readonly ledgers: TransactionLedgers;
  readonly ledgerPool: LedgerPool;
  readonly deferredIntents: DeferredIntents;
  readonly directCommits: Pick<DirectCommits, 'hasGrants' | 'canCommit' | 'commit'>;
}

const fullDisksRefusal = {
  code: 'DISK_FULL',
  message: 'too few replicas have disk space for the transaction. Add disk space, or delete keys',
} as const;

export class Round {
  readonly #options: RoundDependencies;
  readonly #batch: Batch<PendingUpdate>;
  readonly #onLastWrite: (() => void) | undefined;
  readonly #phases: PaxosPhases;
  readonly #nodeContext: NodeContext;
  /** Serves all records of a round without a prepare phase, and the joined records of any round. */
  readonly #fastPath: FastPath;
  #ballot: Ballot | undefined;
  #joined: JoinedRecords | undefined;
  #areDisksFull = false;

  /** `onLastWrite` is called if the batch needs its records no longer, although its transaction has yet to commit. */
  constructor(options: RoundDependencies, batch: Batch<PendingUpdate>, onLastWrite?: () => void) {
    this.#options = options;
    this.#onLastWrite = onLastWrite;
    this.#batch = batch;
    this.#phases = options.phases();
    this.#nodeContext = this.#phases.nodeContext;
    this.#fastPath = new FastPath(options, this.#nodeContext);
  }

  /** Runs the round, and then calls `onEnd`. An error fails the updates of the batch. */
  async start(onEnd: (result: RoundResult) => void): Promise<void> {
    let result: RoundResult = 'done';
    for (const { request } of this.#batch.pending) request.timeline?.beginRound();
    try {
      result = await this.#runPhases();
    } catch (error) {
      if (errorCodeOf(error) === 'INTERNAL') this.#onInternalError(error);
      for (const update of this.#batch.pending) update.fail(toRefusal(error));
    }
    if (this.#ballot !== undefined) this.#nodeContext.inFlightWrites.end(this.#ballot.dot.wallMs);
    onEnd(result);
  }

  async #runPhases(): Promise<RoundResult> {
    const batch = this.#batch;
    const nodeContext = this.#nodeContext;
    for (const update of batch.pending) this.#validate(update);
    if (batch.pending.length === 0) return 'done';
    const keys = collectRecordKeys(batch.pending);
    const mode = chooseMode(batch.pending, keys, this.#options);
    const fastPath = mode === 'prepared' ? undefined : this.#fastPath;

    // 1. Get a ballot and the bases (P1).
    let copies = fastPath?.readBases(keys);
    if (copies instanceof Promise) copies = await copies;
    if (fastPath !== undefined && copies === undefined) return 'needs prepare';
    const reservation = nodeContext.nodeClock.reserve(mode === 'fast');
    if (reservation !== undefined && mode === 'fast') {
      if (!(await awaitLocalWrite(nodeContext.clock, reservation, keys.length))) return 'needs prepare';
    } else if (reservation !== undefined) {
      this.#options.stallDetector.watchSave(reservation);
      await reservation;
    }
    if (batch.pending.length === 0) return 'done';
    let ballot = this.#startBallot(mode);
    const failure = failureResultOf(ballot);
    const bases = copies ?? (await this.#prepare(keys, ballot));

    // 2. Apply the updates.
    const updates = fastPath === undefined ? this.#filterPreparedUpdates(bases) : batch.pending;
    if (updates.length === 0 || !isAboveBases(ballot, updates.length, bases)) return failure;
    const records = copies ?? this.#applyLateWrites(bases, updates);
    const joined = (this.#joined = this.#openJoining(records, updates.length, ballot));
    enterPhase(updates, 'execution');
    const renewBallot = fastPath && ((): Dot => (ballot = this.#renewBallot(ballot, updates.length)).dot);
    let proposal = this.#decide(updates, joined?.roundRecords ?? records, ballot, { joined, renewBallot });
    if (proposal instanceof Promise) proposal = await proposal;
    enterPhase(updates, 'replicas');
    this.#closeJoining(updates);
    for (const update of updates) {
      if (update.missingKeys !== undefined) update.request.timeline?.discardRound('undeclared-keys');
      update.addMissingKeys();
    }
    if (proposal === 'unfinished') return proposal;
    if (proposal === undefined) nodeContext.observer.count('agreement.pages-missed');
    if (proposal === undefined) return failure;
    const earlyResult = this.#endWithoutAccept(proposal, updates, ballot, fastPath);
    if (earlyResult !== undefined) return await earlyResult;
    assertProposal(proposal, ballot.dot);

    // 3. Send accepts (P2).
    if (proposal.isTransaction && this.#options.directCommits.canCommit(proposal, ballot))
      return await this.#commitDirectly(proposal, ballot);
    if (!pagesFitInAccepts(proposal, nodeContext.config.valueBytesMax))
      proposal = await this.#presendPages(proposal);
    const unprepared = this.#filterUnprepared(proposal.roundRecords, ballot);
    if (hasSettledUpdate(proposal) || !this.#fastPath.promise(unprepared, ballot)) return failure;
    const persisted = this.#fastPath.persistPromise(unprepared, ballot);
    const isPromised = persisted === undefined || (await persisted);
    // An update may have timed out meanwhile, and its client may have been told that nothing was changed. That update must not be applied
    // now, so the rest of the batch is retried without it.
    if (!isPromised || !this.#isBallotValid(ballot) || hasSettledUpdate(proposal)) {
      this.#fastPath.withdraw(unprepared, ballot);
      return failure;
    }
    if (proposal.isTransaction) return await this.#commit(proposal, ballot);
    recordAttempts(proposal, ballot);
    const result = await this.#accept(proposal.roundRecords, ballot);
    if (result === 'chosen') return this.#settleUpdates(proposal, ballot);
    if (result === 'refused') markAttemptsRefused(proposal, ballot);
    return 'failed';
  }

  /** Returns undefined if the round cannot become a transaction, so that no record may join it. */
  #openJoining(
    records: readonly RoundRecord[],
    updateCount: number,
    ballot: Ballot,
  ): JoinedRecords | undefined {
    if (ballot.mode === 'read-only' || records.some(isUnreadable)) return undefined;
    return new JoinedRecords(records, (key) => {
      const base = this.#fastPath.readJoiningBase(key, ballot);
      const canJoin = base !== undefined && isAboveBases(ballot, updateCount, [base]);
      return canJoin && this.#batch.tryLock(key.name) ? base : undefined;
    });
  }

  /** Gives the keys that the updates have discovered the checks that declared keys get before a round. */
  #closeJoining(updates: readonly PendingUpdate[]): void {
    this.#joined?.close();
    for (const update of updates) if (update.hasDiscoveredKeys) this.#validate(update);
    if (this.#joined?.isEmpty === false) refuseIfUpdatedElsewhere(updates, this.#nodeContext);
  }

  /** The records that take the fast path. */
  #filterUnprepared(records: readonly DecidedRecord[], { mode }: Ballot): readonly DecidedRecord[] {
    if (mode !== 'prepared') return records;
    return records.filter(({ roundRecord }) => this.#joined?.has(roundRecord.key));
  }

  /** Reports a violated invariant. The round then sends nothing more. In the simulator, any increment of `agreement.bugs` fails the run. */
  #onInternalError(error: unknown): void {
    const { observer } = this.#nodeContext;
    observer.count('agreement.bugs');
    observer.log(
      'error',
      'agreement.bug',
      `a Paxos round was abandoned after an internal error; please report this bug: ${errorMessageOf(error)}`,
    );
  }

  /** Fails the update if this node is not allowed to run it. */
  #validate(update: PendingUpdate): void {
    const { records, purpose } = update;
    const refusal = validateKeyCount(records);
    if (refusal !== undefined) return update.fail(refusal);
    for (const key of records) {
      if (this.#nodeContext.siblingKeys.has(key)) update.fail(siblingsRefusal);
      const problem = purpose === 'request' ? this.#options.validateKey(key) : undefined;
      if (problem !== undefined) update.fail(problem);
    }
  }

  /** Allocates a dot for each update, later than every timestamp this node has seen. The last dot is the ballot. */
  #startBallot(mode: Ballot['mode']): Ballot {
    const { nodeClock, config, clock, inFlightWrites } = this.#nodeContext;
    // If there is a prepare phase, reserve dots for a full batch, since more updates may join during that phase.
    const count = mode === 'prepared' ? replicaLimits.updatesPerRound : this.#batch.pending.length;
    const time = nodeClock.mint(count);
    if (time === undefined) {
      const { code, message } = createClockAheadRefusal(config.id, nodeClock.boundWaitReason);
      throw new StoreError(code, message);
    }
    const dot = { wallMs: time.wallMs, counter: time.counter + count - 1, actor: this.#options.actor };
    const atMs = clock.monotonicNow();
    // The tombstone floor must stay below the timestamps of writes that are still in flight.
    inFlightWrites.begin(dot.wallMs);
    this.#ballot = { dot, atMs, mode: mode === 'fast' && !nodeClock.canPromise(time) ? 'read-only' : mode };
    return this.#ballot;
  }

  /**
   * Replaces the ballot of a round without a prepare phase, which has not promised or sent it yet. The bases stay valid, because the fast path
   * checks them only when it proposes (F2, F3). Keeps the old ballot if the new one could not be promised at once (F5).
   */
  #renewBallot(ballot: Ballot, updateCount: number): Ballot {
    const { nodeClock, clock, inFlightWrites } = this.#nodeContext;
    if (ballot.mode !== 'fast') return ballot;
    const reservation = nodeClock.reserve(true)?.catch(() => undefined);
    const time = reservation === undefined ? nodeClock.mint(updateCount) : undefined;
    if (time === undefined || !nodeClock.canPromise(time)) return ballot;
    const dot = { ...ballot.dot, wallMs: time.wallMs, counter: time.counter + updateCount - 1 };
    inFlightWrites.begin(dot.wallMs);
    inFlightWrites.end(ballot.dot.wallMs);
    return (this.#ballot = { ...ballot, dot, atMs: clock.monotonicNow() });
  }

  /**
   * Whether the promises for this ballot are still valid. They expire after one request timeout, because a replica that lost its disk waits
   * only that long before voting again. A placement change also invalidates them, because new replicas have promised nothing.
   */
  #isBallotValid({ atMs }: Ballot, extraMs = 0): boolean {
    const { clock, config } = this.#nodeContext;
    const ageMs = clock.monotonicNow() - atMs;
    return ageMs <= config.timing.requestTimeoutMs + extraMs && this.#options.phases() === this.#phases;
  }

  get #span(): Span | undefined {
    for (const { request } of this.#batch.pending) {
      const span = request.span ?? request.client?.span;
      if (span !== undefined) return span;
    }
    return undefined;
  }

  /** Runs the prepare phase. Resolves to the records for which a quorum promised. */
  async #prepare(keys: readonly NamedKey[], { dot, atMs }: Ballot): Promise<readonly RoundRecord[]> {
    const { checksum, observer } = this.#nodeContext;
    const { replicaSetOf, leases } = this.#options;
    observer.count('agreement.rounds');
    const span = this.#span;
    const onIntent = (): void => enterPhase(this.#batch.pending, 'contention');
    const prepareOne = async (key: NamedKey): Promise<readonly RoundRecord[]> => {
      const ballotRecord = encodeRecord({ key: key.source, dot }, checksum, key.token);
      const prepareResult = await this.#phases.prepare(ballotRecord, replicaSetOf(key.token), {
        span,
        onIntent,
      });
      if (prepareResult === undefined) {
        this.#onPrepareFailed(key);
        return [];
      }
      // Aborting a transaction is expensive. So if another node wrote the key recently, mark the key as contended. Later rounds will then
      // take a lease on it.
      if (keys.length > 1 && this.#isRecentRivalWrite(prepareResult.newest)) leases.markContended(key);
      return [toRoundRecord(this.#nodeContext, key, prepareResult)];
    };
    // Sending thousands of prepares takes so long that a rival's writes would pass the ballot. So the contended records go first, and the
    // others follow only if the update can still succeed.
    const isWide = keys.length > replicaLimits.intentsPerBatch && this.#batch.pending.length === 1;
    const early = new Map<NamedKey, Promise<readonly RoundRecord[]>>();
    if (isWide) for (const key of keys.filter(leases.isContended)) early.set(key, prepareOne(key));
    const hasFailed = early.size > 0 && (await Promise.all(early.values())).flat().length < early.size;
    const prepares = hasFailed ? [] : keys.map((key) => early.get(key) ?? prepareOne(key));
    const roundRecords = (await Promise.all(prepares)).flat();
    if (roundRecords.length < keys.length) observer.count('agreement.claims-refused');
    const earlierCount = this.#batch.pending.length;
    if (this.#batch.addQueued(({ startedAtMs }) => startedAtMs <= atMs + limits.lateJoinMsMax))
      for (const { request } of this.#batch.pending.slice(earlierCount)) request.timeline?.beginRound();
    assert(
      this.#batch.pending.length <= replicaLimits.updatesPerRound,
      'a round must have a dot for each update',
    );
    return roundRecords;
  }

  #isRecentRivalWrite(version: Dot | undefined): boolean {
    const { clock, config } = this.#nodeContext;
    if (version === undefined || clock.wallNow() - version.wallMs >= replicaLimits.contentionMs) return false;
    return this.#batch.pending.some(yields)
      ? !isOwnNode(version.actor, config)
      : version.actor !== this.#options.actor;
  }

  /**
   * Handles a failed prepare, which means that the record is contended or too few replicas are up. If too few are up, immediately fails the
   * updates that have not been proposed yet.
   */
  #onPrepareFailed(key: NamedKey): void {
    const { replicaSetOf, leases, describeReplicas } = this.#options;
    leases.markContended(key);
    if (this.#phases.isQuorumUp(replicaSetOf(key.token))) return;
    const message = `no quorum: ${this.#phases.quorumSize} replicas of the key must be up (${describeReplicas(key)})`;
    for (const update of this.#batch.pending) {
      if (update.attempts.length === 0 && update.records.some(({ name }) => name === key.name))
        update.fail({ code: 'QUORUM_NOT_MET', message });
    }
  }

  #applyLateWrites(
    roundRecords: readonly RoundRecord[],
    updates: readonly PendingUpdate[],
  ): readonly RoundRecord[] {
    const { checksum, observer, homes } = this.#nodeContext;
    const writes = updates.flatMap(({ lateWrite }) => lateWrite ?? []);
    const [roundRecord] = roundRecords;
    if (roundRecord === undefined || writes.length === 0) return roundRecords;
    assert(roundRecords.length === 1, 'a round with a late write must have exactly one record');
    const prepareResult = writes.reduce(
      (result, lateWrite) => applyLateWrite(result, lateWrite, checksum, homes),
      roundRecord.prepareResult,
    );
    if (prepareResult === roundRecord.prepareResult) return roundRecords;
    observer.count('hints.adopted');
    return [toRoundRecord(this.#nodeContext, roundRecord.key, prepareResult)];
  }

  /** Returns the updates that have a prepare quorum for all of their records. */
  #filterPreparedUpdates(roundRecords: readonly RoundRecord[]): readonly PendingUpdate[] {
    const prepareResultsByName = new Map(
      roundRecords.map(({ key, prepareResult }) => [key.name, prepareResult]),
    );
    return this.#batch.pending.filter((update) => {
      const prepareResults = update.records.map(({ name }) => prepareResultsByName.get(name));
      if (prepareResults.includes(undefined)) return false;
      if (!prepareResults.some((prepareResult) => prepareResult?.isUnreadable === true)) return true;
      // An intent must store the key's old value, so a transaction can't use a key whose value is unreadable.
      if (prepareResults.length > 1) update.fail(createUnreadableError());
      update.runsAlone = true;
      // The history of an unreadable version can't be checked for earlier attempts. The update can still proceed if all replicas refused
      // those attempts. The promises for this ballot ensure that the attempts can't be accepted later.
      if (roundRecords.length > 1 || update.isSettled || update.attempts.some(({ isRefused }) => !isRefused))
        return false;
      update.attempts = [];
      return true;
    });
  }

  #decide(
    updates: readonly PendingUpdate[],
    roundRecords: readonly RoundRecord[],
    { dot, mode }: Ballot,
    { joined, renewBallot }: Pick<DecideContext, 'joined' | 'renewBallot'> = {},
  ): MaybePromise<DecideResult> {
    const required = this.#phases.quorums.accept;
    const { isContended } = this.#options.leases;
    return decide(updates, {
      nodeContext: this.#nodeContext,
      roundRecords,
      joined,
      dot,
      renewBallot,
      required,
      isContended,
      mayCommitDirectly: () => mode === 'fast' && this.#options.directCommits.hasGrants,
      batch: this.#batch,
      read: this.#options.read,
      stallDetector: this.#options.stallDetector,
      admitGrowth: this.#options.admitGrowth,
    });
  }

  /** Ends the round if the proposal needs no accept phase, or can't have one. Otherwise returns undefined. */
  #endWithoutAccept(
    proposal: RoundProposal,
    updates: readonly PendingUpdate[],
    ballot: Ballot,
    fastPath: FastPath | undefined,
  ): MaybePromise<RoundResult> | undefined {
    const first = proposal.roundRecords[0];
    if (first === undefined) return 'done';
    if (fastPath?.canConfirmByRead(proposal, updates) === true) {
      // Unlock the queues first, because a read may need its own Paxos round to clear an outstanding promise (P5).
      this.#batch.unlock();
      return confirmNoOp(proposal, {
        nodeContext: this.#nodeContext,
        read: this.#options.read,
        decide: (noOps, bases) => this.#decide(noOps, bases, ballot),
      });
    }
    if (fastPath !== undefined && needsEvictionCutoff(proposal, updates)) return 'needs prepare';
    if (proposal.roundRecords.length > 1 || first.isChanged) return undefined;
    // All updates were refused, and there is no readable value to rewrite.
    if (first.roundRecord.prepareResult.isUnreadable === true) return this.#settleUpdates(proposal, ballot);
    return undefined;
  }

  /** Sends the B+tree pages that do not fit in the accept RPCs. Resolves to the proposal with the remaining pages. */
  async #presendPages(proposal: RoundProposal): Promise<RoundProposal> {
    const roundRecords = proposal.roundRecords.map(async (decided): Promise<DecidedRecord> => {
      const replicaSet = this.#options.replicaSetOf(decided.roundRecord.key.token);
      return { ...decided, newPages: await this.#phases.presendPages(decided.newPages, replicaSet) };
    });
    return { ...proposal, roundRecords: await Promise.all(roundRecords) };
  }

  async #commitDirectly(proposal: RoundProposal, ballot: Ballot): Promise<RoundResult> {
    const { directCommits, deferredIntents, leases } = this.#options;
    const result = await directCommits.commit(proposal, ballot.dot, () => this.#isBallotValid(ballot));
    if (result === 'unsent') return 'needs prepare';
    if (result !== 'committed') {
      for (const { roundRecord } of proposal.roundRecords) leases.markContended(roundRecord.key);
      endUncommitted(proposal, result);
      return 'failed';
    }
    for (const { roundRecord, isChanged } of proposal.roundRecords)
      if (isChanged) deferredIntents.onChosen(roundRecord.key, ballot.dot);
    countCommitted(proposal, this.#nodeContext.observer);
    return this.#settleUpdates(proposal, ballot);
  }

  async #commit(proposal: RoundProposal, ballot: Ballot): Promise<RoundResult> {
    // Chosen intents need their promises no longer. The commit must only precede their eviction from a cache, after three request timeouts.
    const extraMs = Math.min(
      extraRoundMs(proposal.roundRecords.length),
      this.#nodeContext.config.timing.requestTimeoutMs,
    );
    const result = await commitTransaction(proposal, {
      nodeContext: this.#nodeContext,
      ledgers: this.#options.ledgers,
      deferredIntents: this.#options.deferredIntents,
      dot: ballot.dot,
      ledgerPool: this.#options.ledgerPool,
      accept: (intents) => this.#accept(intents, ballot),
      withdraw: (records) => this.#fastPath.withdraw(this.#filterUnprepared(records, ballot), ballot),
      isValid: () => this.#isBallotValid(ballot),
      mayCommit: () => this.#isBallotValid(ballot, extraMs),
      onIntentsChosen: () => {
        if (proposal.updates.length >= this.#batch.pending.length) this.#onLastWrite?.();
      },
    });
    if (result === 'failed' && this.#areDisksFull) refuseForFullDisks(proposal);
    return result === 'committed' ? this.#settleUpdates(proposal, ballot) : 'failed';
  }

  /** Runs the accept phase. Resolves once each record has a result, and to `chosen` only if all of them are chosen. */
  #accept(records: readonly DecidedRecord[], { mode, dot }: Ballot): Promise<AcceptResult> {
    assert(mode !== 'read-only', 'a ballot must be prepared or promised before it is proposed');
    const span = this.#span;
    return new Promise((resolve) => {
      let overallResult: AcceptResult = 'chosen';
      let pendingCount = records.length;
      for (const { roundRecord, record, newPages: pages } of records) {
        const { key } = roundRecord;
        const onResult = (result: AcceptResult, cause?: 'full disks'): void => {
          this.#areDisksFull ||= cause !== undefined;
          if (result === 'chosen') this.#options.deferredIntents.onChosen(key, dot);
          else {
            overallResult = result;
            this.#options.leases.markContended(key);
            if (mode === 'fast') this.#nodeContext.observer.count('agreement.quick-missed');
          }
          if (--pendingCount === 0) resolve(overallResult);
        };
        const replicaSet = this.#options.replicaSetOf(key.token);
        this.#phases.accept(
          { record, pages, replicaSet, span, onResult },
          mode === 'prepared' && this.#joined?.has(key) !== true ? 'write' : 'change',
        );
      }
    });
  }

  #settleUpdates({ updates, roundRecords }: RoundProposal, { mode }: Ballot): RoundResult {
    if (mode !== 'prepared') this.#nodeContext.observer.count('agreement.quick', updates.length);
    for (const { roundRecord, newPages } of roundRecords) roundRecord.pages?.cacheWritten(newPages);
    const chosenRecord: StoredRecord | undefined =
      roundRecords.length === 1 ? roundRecords[0]?.record : undefined;
    for (const { update, outcome } of updates) update.settle(outcome, chosenRecord);
    return 'done';
  }
}

/** Each retry of a transaction would take more of the disks' reserve. Updates that have shared the round get one attempt of their own. */
function refuseForFullDisks({ updates }: RoundProposal): void {
  for (const { update } of updates) {
    update.runsAlone = true;
    if (updates.length === 1) update.fail(fullDisksRefusal);
  }
}

function isUnreadable({ prepareResult }: RoundRecord): boolean {
  return prepareResult.isUnreadable === true;
}

/** How a round ends if it cannot propose. Without a prepare phase nothing was sent, so the next round can follow at once. */
function failureResultOf({ mode }: Ballot): RoundResult {
  return mode === 'prepared' ? 'failed' : 'needs prepare';
}

/** Each update gets its own dot, and even the lowest of these must be later than every base. */
function isAboveBases({ dot }: Ballot, updateCount: number, bases: readonly RoundRecord[]): boolean {
  const firstDot = updateCount === 1 ? dot : { ...dot, counter: dot.counter - updateCount + 1 };
  for (const { prepareResult } of bases)
    if (prepareResult.newest !== undefined && compareDots(firstDot, prepareResult.newest) <= 0) return false;
  return true;
}

/** Remembers the proposal in each update that it writes for, so that a later round can find out whether it was chosen (P4). */
function recordAttempts(proposal: RoundProposal, ballot: Ballot): void {
  for (const { update, outcome, writtenKeys } of proposal.updates) {
    const key = writtenKeys[0];
    if (key !== undefined) update.addAttempt({ key, dot: ballot.dot, outcome, isRefused: false });
  }
}

function markAttemptsRefused(proposal: RoundProposal, ballot: Ballot): void {
  for (const { update } of proposal.updates) {
    const attempt = update.attempts.at(-1);
    if (attempt?.dot === ballot.dot) attempt.isRefused = true;
  }
}
