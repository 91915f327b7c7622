/**
 * One Paxos round for a batch of updates, on one record or several. Each record is a CASPaxos register (Rystsov, "CASPaxos: Replicated
 * State Machines without logs", 2018). Rule ids refer to docs/internals/consensus.md.
 *
 * 1. Get the base: the version to which the updates are applied. The fast path uses this node's own copies (accept-batch.ts). If the fast
 *    path is unavailable or has failed, the round runs a prepare phase for each record, and uses the newest version in the quorum (P1).
 * 2. Apply the updates to the base (decide.ts).
 * 3. Send accepts under the ballot (P2). A replica that has promised a higher ballot refuses, so at most one of two competing proposers
 *    succeeds.
 *
 * The commit point is always a single write. For one record, it is that record's accept. A transaction first writes an intent
 * to each record. The transaction then commits by adding an entry to a ledger, which is a
 * key that stores transaction outcomes (transactions/transaction-ledgers.ts). That commit is itself an update of one record.
 *
 * A batch that changes nothing rewrites the current values under its ballot (P3). If every rewrite is chosen, the values form a consistent
 * snapshot.
 *
 * A version whose accept missed its quorum may still be chosen. So the next round looks for that version in the base's history (P4,
 * core/record/history.ts). If it finds the version, it reports the original outcomes instead of applying the updates again.
 *
 * Each stage calls the next one synchronously unless it has to wait. On the fast path a round waits only for its accept, and an `await`
 * per stage would cost more than a small update does. A stage that waits passes the next one with `bind`: for a closure, V8 would
 * allocate a context on every call, also on those that do not wait.
 */

import { append } from '../../core/append.ts';
import { assert, errorCodeOf, errorMessageOf, StoreError } from '../../core/errors.ts';
import type { MaybePromise } from '../../core/async/maybe-promise.ts';
import { countJointly } from '../../core/ring/quorum.ts';
import { compareDots, type Dot } from '../../core/record/dot.ts';
import { encodeIntent } from '../../core/record/write-intent.ts';
import { encodeRecord, readsAsDeleted, type StoredRecord } from '../../core/record/record.ts';
import { hasSiblings, toSingleValueRecord } from '../../core/siblings/sibling-record.ts';
import type { Span } from '../../ports/tracing.ts';
import type { ReplicaRecords } from '../../protocol/messages.ts';
import type { NodeContext } from '../node-context.ts';
import { replicaLimits } from '../replica-limits.ts';
import { createClockAheadRefusal, siblingsRefusal, toRefusal } from '../requests/api/write-validation.ts';
import { canUseFastPath } from './accept-batch.ts';
import {
  assertProposal,
  decide,
  needsEvictionCutoff,
  pagesFitInAccepts,
  type RoundProposal,
  type DecidedRecord,
  type DecideResult,
  type RoundRecord,
} from './decide.ts';
import type { Batch } from './key-queues.ts';
import { createUnreadableError } from './key-state.ts';
import { createCutoffTombstone, applyLateWrite } from './late-writes.ts';
import type { PrepareResult, PaxosPhases } from './paxos-phases.ts';
import type { AcceptResult } from './quorum-sizes.ts';
import { isRewrite, collectRecordKeys, type NamedKey, type PendingUpdate } from './pending-update.ts';
import type {
  Ballot,
  RoundPlan,
  RoundListener,
  RoundOptions,
  RoundResult,
  StageResult,
} from './round-types.ts';

/** How long the fast path waits for the local disk before it falls back to a round with a prepare phase. */
const localDiskTimeoutMs = 50;

export class Round {
  readonly #options: RoundOptions;
  readonly #batch: Batch<PendingUpdate>;
  readonly #listener: RoundListener;
  readonly #phases: PaxosPhases;
  readonly #nodeContext: NodeContext;
  /** Whether any local copy is an intent. The round must then replace that intent, even if no value changes. */
  #hasIntentCopy = false;
  /**
   * Records for which this node must write its promise to disk (F6). Otherwise, after a crash, nothing in their local copies would make
   * this replica refuse plain writes.
   */
  #keysNeedingDurablePromise: NamedKey[] | undefined;
  #ballot: Ballot | undefined;

  constructor(options: RoundOptions, batch: Batch<PendingUpdate>, listener: RoundListener) {
    this.#listener = listener;
    this.#options = options;
    this.#batch = batch;
    this.#phases = options.phases();
    this.#nodeContext = this.#phases.nodeContext;
  }

  start(): void {
    let result: StageResult;
    try {
      result = this.#readLocalCopies();
    } catch (error) {
      result = this.#fail(error);
    }
    if (result instanceof Promise) void this.#endWhenResolved(result);
    else if (result !== 'accepting') this.#end(result);
  }

  async #endWhenResolved(pendingResult: Promise<RoundResult | 'accepting'>): Promise<void> {
    const result = await pendingResult.catch((error: unknown) => this.#fail(error));
    if (result !== 'accepting') this.#end(result);
  }

  #end(result: RoundResult): void {
    if (this.#ballot !== undefined) this.#nodeContext.inFlightWrites.end(this.#ballot.dot.wallMs);
    this.#listener.onRoundEnd(result);
  }

  #fail(error: unknown): RoundResult {
    if (errorCodeOf(error) === 'INTERNAL') this.#onInternalError(error);
    for (const update of this.#batch.pending) update.fail(toRefusal(error));
    return 'done';
  }

  #readLocalCopies(): StageResult {
    for (const update of this.#batch.pending) this.#validate(update);
    const updates = this.#batch.pending;
    if (updates.length === 0) return 'done';
    const keys = collectRecordKeys(updates);
    const mode = this.#chooseMode(updates, keys);
    const localRead = mode === 'prepared' ? undefined : this.#nodeContext.replica.reads.records(keys);
    if (localRead instanceof Promise) return localRead.then(this.#reserveTimestamps.bind(this, keys, mode));
    return this.#reserveTimestamps(keys, mode, localRead);
  }

  #reserveTimestamps(
    keys: RecordKeys,
    mode: Ballot['mode'],
    localRead: ReplicaRecords | undefined,
  ): StageResult {
    const copies = localRead && this.#toLocalBases(keys, localRead);
    if (mode !== 'prepared' && copies === undefined) return 'needs prepare';
    const reservation = this.#nodeContext.nodeClock.reserve(mode === 'fast');
    if (reservation === undefined) return this.#startBallot(keys, mode, copies);
    return this.#awaitTimestamps(reservation, mode, this.#startBallot.bind(this, keys, mode, copies));
  }

  async #awaitTimestamps(
    reservation: Promise<void>,
    mode: Ballot['mode'],
    nextStage: () => StageResult,
  ): Promise<Awaited<StageResult>> {
    if (mode !== 'fast') await reservation;
    else if (!(await this.#awaitLocalWrite(reservation))) return 'needs prepare';
    return await nextStage();
  }

  #startBallot(
    keys: RecordKeys,
    mode: Ballot['mode'],
    copies: readonly RoundRecord[] | undefined,
  ): StageResult {
    const { length } = this.#batch.pending;
    if (length === 0) return 'done';
    // If there is a prepare phase, reserve dots for a full batch, since more updates may join during that phase.
    const ballot = this.#createBallot(copies === undefined ? replicaLimits.updatesPerRound : length, mode);
    // The tombstone GC watermark must stay below the timestamps of writes that are still in flight.
    this.#nodeContext.inFlightWrites.begin(ballot.dot.wallMs);
    this.#ballot = ballot;
    if (copies !== undefined) return this.#applyUpdates(ballot, copies);
    return this.#prepare(keys, ballot.dot).then(this.#applyUpdates.bind(this, ballot));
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
    if (records.length > replicaLimits.recordsPerTransaction) {
      const message = `a transaction can have at most ${replicaLimits.recordsPerTransaction} keys outside key groups`;
      update.fail({ code: 'LIMIT_EXCEEDED', message });
    }
    for (const key of records) {
      if (this.#nodeContext.siblingKeys.has(key)) update.fail(siblingsRefusal);
      const problem = purpose === 'request' ? this.#options.validateKey(key) : undefined;
      if (problem !== undefined) update.fail(problem);
    }
  }

  #chooseMode(updates: readonly PendingUpdate[], keys: RecordKeys): Ballot['mode'] {
    const { replicaSetOf, leases } = this.#options;
    let mustWrite = keys.length > 1;
    for (const update of updates) {
      if (update.needsPrepare) return 'prepared';
      mustWrite ||= isRewrite(update);
    }
    // On contended records, fast-path writes would abort the transactions of other nodes.
    if (mustWrite && keys.some(leases.isContended)) return 'prepared';
    let mode: Ballot['mode'] = 'fast';
    for (const { token } of keys) {
      const replicaSet = replicaSetOf(token);
      if (canUseFastPath(this.#phases, replicaSet)) continue;
      if (mustWrite || !replicaSet.replicaIds.includes(this.#nodeContext.config.id)) return 'prepared';
      mode = 'read-only';
    }
    return mode;
  }

  /**
   * Returns the local copies for use as bases. Returns undefined if any copy is not authoritative (for example after data loss), holds
   * siblings, or is an intent that can't be resolved locally.
   */
  #toLocalBases(keys: RecordKeys, localRead: ReplicaRecords): readonly RoundRecord[] | undefined {
    const { replica, groupKeys } = this.#nodeContext;
    let roundRecords: RoundRecord[] = [];
    for (const key of keys) {
      const index = roundRecords.length;
      const copy = replica.promises.stagedRecord(key) ?? localRead.records[index];
      const newest = copy?.isIntent === true ? this.#options.ledgers.resolveLocally(copy) : copy;
      if (
        localRead.nonAuthoritativeIndexes.has(index) ||
        (copy !== undefined && (newest === undefined || hasSiblings(newest)))
      )
        return undefined;
      // The local copy is a plain write, but other replicas may store a key group in this record. Only a prepare phase would find that
      // group.
      if (copy?.isConsensus === false && groupKeys.has(key)) return undefined;
      this.#hasIntentCopy ||= copy !== newest;
      if (!this.#blocksPlainWrites(localRead.records[index]))
        (this.#keysNeedingDurablePromise ??= []).push(key);
      const cutoffMs = newest === undefined ? replica.promises.evictionCutoffFor(key) : 0;
      roundRecords = append(roundRecords, this.#toRoundRecord(key, { newest, floorMs: 0, cutoffMs }));
    }
    return roundRecords;
  }

  /**
   * Whether the stored version makes this replica refuse plain writes, even after a crash (A3). This is true of every version written
   * through Paxos, except a tombstone that is old enough to be purged soon.
   */
  #blocksPlainWrites(record: StoredRecord | undefined): boolean {
    const { clock, config } = this.#nodeContext;
    if (record?.isConsensus !== true) return false;
    if (!record.tombstone && record.expiresAtMs === 0) return true;
    const nowMs = clock.wallNow();
    return !readsAsDeleted(record, nowMs) || record.wallMs > nowMs - config.timing.floorLagMs / 2;
  }

  /**
   * Waits for a local disk write, and resolves to false if the write is slow or fails. The round then falls back to a prepare phase, in
   * which the other replicas can form a quorum without this node.
   */
  #awaitLocalWrite(write: Promise<boolean | void>): Promise<boolean> {
    return new Promise((resolve) => {
      const cancel = this.#nodeContext.clock.startTimer(localDiskTimeoutMs, () => resolve(false));
      void write
        .then(
          (isStored) => resolve(isStored !== false),
          () => resolve(false),
        )
        .finally(cancel);
    });
  }

  #toRoundRecord(key: NamedKey, prepareResult: PrepareResult): RoundRecord {
    return {
      key,
      prepareResult,
      pages: this.#nodeContext.pages.pagesOf(
        prepareResult.isUnreadable === true ? undefined : prepareResult.newest,
      ),
    };
  }

  /** Allocates `count` dots that are later than every timestamp this node has seen. The last dot is the ballot. */
  #createBallot(count: number, mode: Ballot['mode']): Ballot {
    const { nodeClock, config, clock } = this.#nodeContext;
    const time = nodeClock.mint(count);
    if (time === undefined) {
      const { code, message } = createClockAheadRefusal(config.id);
      throw new StoreError(code, message);
    }
    const dot = { wallMs: time.wallMs, counter: time.counter + count - 1, actor: this.#options.actor };
    const atMs = clock.monotonicNow();
    return { dot, atMs, mode: mode === 'fast' && !nodeClock.canPromise(time) ? 'read-only' : mode };
  }

  /**
   * Whether the promises for this ballot are still valid. They expire after one request timeout, because a replica that lost its disk waits
   * only that long before voting again. A placement change also invalidates them, because new replicas have promised nothing.
   */
  #isBallotValid({ atMs }: Ballot): boolean {
    const { clock, config } = this.#nodeContext;
    return (
      clock.monotonicNow() - atMs <= config.timing.requestTimeoutMs && this.#options.phases() === this.#phases
    );
  }

  get #span(): Span | undefined {
    for (const { request } of this.#batch.pending)
      if (request.client?.span !== undefined) return request.client.span;
    return undefined;
  }

  /** Runs the prepare phase. Resolves to the records for which a quorum promised. */
  async #prepare(keys: RecordKeys, dot: Dot): Promise<readonly RoundRecord[]> {
    const { checksum, clock, observer } = this.#nodeContext;
    const { replicaSetOf, leases } = this.#options;
    observer.count('agreement.rounds');
    const span = this.#span;
    const prepares = keys.map(async (key): Promise<readonly RoundRecord[]> => {
      const ballotRecord = encodeRecord({ key: key.source, dot }, checksum, key.token);
      const prepareResult = await this.#phases.prepare(ballotRecord, replicaSetOf(key.token), span);
      if (prepareResult === undefined) {
        this.#onPrepareFailed(key);
        return [];
      }
      const { newest } = prepareResult;
      // Aborting a transaction is expensive. So if another node wrote the key recently, mark the key as contended. Later rounds will then
      // take a lease on it.
      const isForeignWrite = keys.length > 1 && newest !== undefined && newest.actor !== dot.actor;
      if (isForeignWrite && clock.wallNow() - newest.wallMs < replicaLimits.contentionMs)
        leases.markContended(key);
      return [this.#toRoundRecord(key, prepareResult)];
    });
    const roundRecords = (await Promise.all(prepares)).flat();
    if (roundRecords.length < keys.length) observer.count('agreement.claims-refused');
    this.#batch.addQueued();
    return roundRecords;
  }

  /**
   * Handles a failed prepare, which means that the record is contended or too few replicas are up. If too few are up, immediately fails the
   * updates that have not been proposed yet.
   */
  #onPrepareFailed(key: NamedKey): void {
    const { replicaSetOf, leases, describeReplicas } = this.#options;
    leases.markContended(key);
    const quorumSize = Math.max(this.#phases.quorums.prepare, this.#phases.quorums.accept);
    if (countJointly(replicaSetOf(key.token), this.#nodeContext.isUp) >= quorumSize) return;
    const message = `no quorum: ${quorumSize} replicas of the key must be up (${describeReplicas(key)})`;
    for (const update of this.#batch.pending) {
      if (update.attempts.length === 0 && update.records.some(({ name }) => name === key.name))
        update.fail({ code: 'QUORUM_NOT_MET', message });
    }
  }

  #applyUpdates(ballot: Ballot, roundRecords: readonly RoundRecord[]): StageResult {
    const isPrepared = ballot.mode === 'prepared';
    const updates = isPrepared ? this.#filterPreparedUpdates(roundRecords) : this.#batch.pending;
    if (updates.length === 0) return failureResultOf(ballot);
    // Each update gets its own dot, and even the lowest of these must be later than every base.
    const { wallMs, counter, actor } = ballot.dot;
    const firstDot =
      updates.length === 1 ? ballot.dot : { wallMs, counter: counter - updates.length + 1, actor };
    for (const { prepareResult } of roundRecords)
      if (prepareResult.newest !== undefined && compareDots(firstDot, prepareResult.newest) <= 0)
        return failureResultOf(ballot);
    const proposal = this.#decide(
      updates,
      isPrepared ? this.#applyLateWrites(roundRecords, updates) : roundRecords,
      ballot,
    );
    if (proposal instanceof Promise) return proposal.then(this.#onDecided.bind(this, ballot, updates));
    return this.#onDecided(ballot, updates, proposal);
  }

  #onDecided(ballot: Ballot, updates: readonly PendingUpdate[], decided: DecideResult): StageResult {
    const isPrepared = ballot.mode === 'prepared';
    const failure = failureResultOf(ballot);
    // If an update requested additional records, its next batch must lock those records too.
    for (const update of updates) if (update.missingKeys.length > 0) update.addRecords(update.missingKeys);
    if (decided === 'unfinished') return decided;
    if (decided === undefined) this.#nodeContext.observer.count('agreement.pages-missed');
    if (decided === undefined) return failure;
    const firstRecord = decided.roundRecords[0];
    if (firstRecord === undefined) return 'done';
    if (!isPrepared && needsEvictionCutoff(decided, updates)) return failure;
    if (decided.roundRecords.length === 1 && !firstRecord.isChanged) {
      // All updates were refused, and there is no readable value to rewrite.
      if (firstRecord.roundRecord.prepareResult.isUnreadable === true)
        return this.#settleUpdates(decided, ballot);
      // The confirmation unlocks the key's queue, so later updates would overtake any that did not fit into this round.
      const isWholeBatch = decided.updates.length === updates.length;
      if (isWholeBatch && !isPrepared && !this.#hasIntentCopy && !updates.some(isRewrite))
        return this.#confirmNoOp(decided, firstRecord.roundRecord, ballot);
    }
    assertProposal(decided, ballot.dot);
    const ledgerKey = decided.isTransaction
      ? this.#options.ledgers.chooseLedger(firstRecord.roundRecord.key.token)
      : undefined;
    if (decided.isTransaction && ledgerKey === undefined) return this.#refuseTransactions(decided);
    const plan = { proposal: decided, ballot, ledgerKey, pages: undefined };
    const fitsInAccepts = pagesFitInAccepts(decided, this.#nodeContext.config.valueBytesMax);
    return fitsInAccepts ? this.#propose(plan) : this.#presendPages(plan).then(this.#propose.bind(this));
  }

  #propose(plan: RoundPlan): StageResult {
    const { proposal, ballot } = plan;
    if (ballot.mode !== 'prepared' && !this.#promiseLocally(proposal.roundRecords, ballot))
      return failureResultOf(ballot);
    if (this.#keysNeedingDurablePromise === undefined) return this.#acceptOrWithdraw(plan);
    return this.#persistPromise(this.#keysNeedingDurablePromise, ballot).then(
      this.#acceptOrWithdraw.bind(this, plan),
    );
  }

  #acceptOrWithdraw(plan: RoundPlan, isPromiseDurable = true): StageResult {
    const { proposal, ballot, ledgerKey } = plan;
    // An update may have timed out meanwhile, and its client may have been told that nothing was changed. That update must not be applied
    // now, so the rest of the batch is retried without it.
    if (!isPromiseDurable || !this.#isBallotValid(ballot) || proposal.updates.some(isSettled))
      return this.#withdraw(plan);
    return ledgerKey === undefined ? this.#runAcceptPhase(plan) : this.#runTransaction(plan, ledgerKey);
  }

  #withdraw({ proposal: { roundRecords }, ballot }: RoundPlan): RoundResult {
    if (ballot.mode === 'prepared') return 'failed';
    for (const { roundRecord } of roundRecords)
      this.#nodeContext.replica.promises.releasePromise(roundRecord.key, ballot.dot, false);
    return 'needs prepare';
  }

  /** Fails the multi-key updates before they write intents that nobody could resolve. The other updates run again. */
  #refuseTransactions({ updates }: RoundProposal): RoundResult {
    const message = `no quorum: too few nodes are up to store the transaction records of ${this.#nodeContext.config.id}`;
    for (const { update } of updates) {
      update.runsAlone = true;
      if (update.isMultiRecord) update.fail({ code: 'QUORUM_NOT_MET', message });
    }
    return 'failed';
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
    return [this.#toRoundRecord(roundRecord.key, prepareResult)];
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
    { dot }: Ballot,
  ): MaybePromise<DecideResult> {
    const required = this.#phases.quorums.accept;
    const { isContended } = this.#options.leases;
    return decide(updates, {
      nodeContext: this.#nodeContext,
      roundRecords,
      dot,
      required,
      isContended,
      batch: this.#batch,
    });
  }

  /**
   * Confirms that updates which left the local copy unchanged really are no-ops. Reads the chosen version from a majority, and completes
   * the updates if they leave that version unchanged too.
   */
  async #confirmNoOp(
    proposal: RoundProposal,
    { key, prepareResult: { newest } }: RoundRecord,
    ballot: Ballot,
  ): Promise<RoundResult> {
    const { clock, checksum } = this.#nodeContext;
    // Unlock the key's queue first, because the read may need its own Paxos round to clear an outstanding promise (P5).
    this.#batch.unlock();
    const readOutcome = await this.#options.read(key);
    if (readOutcome.kind === 'unavailable') return 'needs prepare';
    const chosen = readOutcome.record && toSingleValueRecord(readOutcome.record, clock.wallNow(), checksum);
    const isSame =
      chosen === undefined || newest === undefined ? chosen === newest : compareDots(chosen, newest) === 0;
    const updates = proposal.updates.map(({ update }) => update);
    const newProposal = isSame
      ? proposal
      : await this.#decide(updates, [this.#toRoundRecord(key, { newest: chosen, floorMs: 0 })], ballot);
    if (
      newProposal === undefined ||
      newProposal === 'unfinished' ||
      newProposal.roundRecords.some(({ isChanged }) => isChanged)
    )
      return 'needs prepare';
    // Nothing was written, so report the dot of the version that was read, not the ballot.
    const dot = chosen?.version.dot;
    for (const { update, outcome } of newProposal.updates)
      update.settle(outcome.kind === 'done' ? { ...outcome, dot } : outcome);
    return 'done';
  }

  /** Sends the B+tree pages that do not fit in the accept RPCs. Resolves to the proposal with the remaining pages. */
  async #presendPages(plan: RoundPlan): Promise<RoundPlan> {
    const remainingPages = plan.proposal.roundRecords.map(({ roundRecord, newPages }) =>
      this.#phases.presendPages(newPages, this.#options.replicaSetOf(roundRecord.key.token)),
    );
    return { ...plan, pages: await Promise.all(remainingPages) };
  }

  /**
   * Promises the ballot locally for all records (F2). Returns false in `read-only` mode, or if any record has changed since its base was
   * read.
   */
  #promiseLocally(roundRecords: readonly DecidedRecord[], { dot, mode }: Ballot): boolean {
    const { promises } = this.#nodeContext.replica;
    if (mode !== 'fast') return false;
    for (const { roundRecord } of roundRecords)
      if (!promises.isNewest(roundRecord.key, roundRecord.prepareResult.newest?.version.dot)) return false;
    for (const { roundRecord } of roundRecords) promises.promiseInMemory(roundRecord.key, dot);
    return true;
  }

  /**
   * Persists the fast path's promise (F6). A crash loses in-memory promises. After the restart, the node refuses any Paxos write that could
   * violate a lost promise (F5). But it still accepts plain writes, to avoid blocking keys that never use Paxos. A key's first Paxos update
   * must therefore persist its promise before sending the accept.
   */
  #persistPromise(keys: readonly NamedKey[], { dot }: Ballot): Promise<boolean> {
    const { replica, checksum } = this.#nodeContext;
    const persisted = replica.promises.prepare(
      keys.map(({ source: key, token }) => encodeRecord({ key, dot }, checksum, token)),
    );
    return this.#awaitLocalWrite(persisted.then((results) => !results.some((result) => 'code' in result)));
  }

  /** Runs the accept phase outside a transaction: for one changed record, or for any number of unchanged records. */
  #runAcceptPhase(plan: RoundPlan): 'accepting' {
    const { proposal, ballot } = plan;
    for (const { update, outcome, writtenKeys } of proposal.updates) {
      const key = writtenKeys[0];
      if (key !== undefined) update.addAttempt({ key, dot: ballot.dot, outcome, isRefused: false });
    }
    this.#sendAccepts(plan, (result) => this.#end(this.#onAcceptResult(plan, result)));
    return 'accepting';
  }

  #onAcceptResult({ proposal, ballot }: RoundPlan, result: AcceptResult): RoundResult {
    try {
      if (result === 'chosen') return this.#settleUpdates(proposal, ballot);
    } catch (error) {
      return this.#fail(error);
    }
    for (const { update } of proposal.updates) {
      const attempt = update.attempts.at(-1);
      if (attempt?.dot === ballot.dot) attempt.isRefused = result === 'refused';
    }
    return 'failed';
  }

  /** Runs a transaction: writes an intent to every record (T1), then commits (T2). Clients don't wait for the intents to be resolved. */
  async #runTransaction(plan: RoundPlan, ledgerKey: Uint8Array): Promise<RoundResult> {
    const { proposal, ballot } = plan;
    const { clock, config, observer } = this.#nodeContext;
    const { ledgers } = this.#options;
    const { updates, roundRecords } = proposal;
    const keys = roundRecords.map(({ roundRecord }) => roundRecord.key.source);
    const transaction = { dot: ballot.dot, ledger: ledgerKey, keys };
    ledgers.begin(transaction.dot);
    const result = await new Promise<AcceptResult>((resolve) => this.#sendAccepts(plan, resolve));
    if (result !== 'chosen' || updates.some(isSettled)) {
      void ledgers.abort(transaction);
      return 'failed';
    }
    const dots = new Map(
      roundRecords.map(({ roundRecord, record }) => [roundRecord.key.name, record.version.dot]),
    );
    for (const { update, writtenKeys } of updates)
      update.uncommittedDots = [...new Set(writtenKeys.flatMap(({ name }) => dots.get(name) ?? []))];
    // The client's request may have a longer timeout than the ledger update, so give the commit the extra time.
    const commitDeadlineMs = clock.monotonicNow() + config.timing.requestTimeoutMs;
    const isCommitted = await ledgers.commit({
      ...transaction,
      isValid: () => this.#isBallotValid(ballot),
      graceMs: Math.max(
        ...updates.flatMap(({ update }) => [
          update.request.graceMs ?? 0,
          update.remainingMs(commitDeadlineMs),
        ]),
      ),
    });
    if (isCommitted === true) {
      const transactionCount = updates.filter(({ update }) => update.isMultiRecord).length;
      observer.count('steps.done', transactionCount);
      if (transactionCount > 1) observer.count('steps.shared', transactionCount);
      void ledgers.rollForward(transaction);
      return this.#settleUpdates(proposal, ballot);
    }
    for (const { update } of updates) {
      // If the commit's outcome is unknown, updates that wrote something fail. A client's retry can then learn the outcome from the
      // records' versions. Read-only updates run again.
      if (isCommitted === undefined && update.uncommittedDots.length > 0)
        update.fail(commitUnconfirmedRefusal);
      update.uncommittedDots = [];
    }
    return 'failed';
  }

  /** Sends the accepts, and calls `onAllSettled` once each has a result. With a `ledgerKey`, the records are sent as intents. */
  #sendAccepts(
    { proposal, ballot, ledgerKey, pages }: RoundPlan,
    onAllSettled: (result: AcceptResult) => void,
  ): void {
    const { checksum } = this.#nodeContext;
    const { dot, mode } = ballot;
    assert(mode !== 'read-only', 'a ballot must be prepared or promised before it is proposed');
    const span = this.#span;
    let overallResult: AcceptResult = 'chosen';
    let pendingCount = proposal.roundRecords.length;
    let index = 0;
    for (const { roundRecord, record, isChanged, newPages } of proposal.roundRecords) {
      const { key, prepareResult } = roundRecord;
      const before =
        ledgerKey && (prepareResult.newest ?? createCutoffTombstone(key, prepareResult, dot, checksum));
      const after = isChanged ? record : before;
      const intent =
        ledgerKey &&
        encodeIntent(
          { key: key.source, token: key.token, dot },
          { ledger: ledgerKey, before, after },
          checksum,
        );
      const onResult = (result: AcceptResult): void => {
        if (result !== 'chosen') {
          overallResult = result;
          this.#options.leases.markContended(key);
          if (mode === 'fast') this.#nodeContext.observer.count('agreement.quick-missed');
        }
        if (--pendingCount === 0) onAllSettled(overallResult);
      };
      const replicaSet = this.#options.replicaSetOf(key.token);
      const request = {
        record: intent ?? record,
        pages: pages?.[index++] ?? newPages,
        replicaSet,
        span,
        onResult,
      };
      this.#phases.accept(request, mode === 'prepared' ? 'write' : 'change');
    }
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

type RecordKeys = readonly NamedKey[];

const commitUnconfirmedRefusal = {
  code: 'QUORUM_NOT_MET',
  message: 'the commit of the transaction was not confirmed',
} as const;

/** How a round ends if it cannot propose. Without a prepare phase nothing was sent, so the next round can follow at once. */
function failureResultOf({ mode }: Ballot): RoundResult {
  return mode === 'prepared' ? 'failed' : 'needs prepare';
}

function isSettled({ update }: RoundProposal['updates'][number]): boolean {
  return update.isSettled;
}
