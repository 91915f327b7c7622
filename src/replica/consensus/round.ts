/**
 * One Paxos round for a batch of updates, on one record or several. Each record is a CASPaxos register (Rystsov, "CASPaxos: Replicated
 * State Machines without logs", 2018). Rule ids refer to docs/internals/consensus.md. A dot is a version id. A plain write is a
 * last-write-wins write that bypasses Paxos.
 *
 * 1. Get the base: the version to which the updates are applied. The fast path uses this node's own copies (accept-batch.ts). If the fast
 *    path is unavailable or has failed, the round runs a prepare phase for each record, and uses the newest version in the quorum (P1).
 * 2. Apply the updates to the base (decide.ts).
 * 3. Send accepts under the ballot (P2). A replica that has promised a higher ballot refuses, so at most one of two competing proposers
 *    succeeds.
 *
 * The commit point is always a single write. For one record, it is that record's accept. A transaction first writes an intent (a
 * provisional value, core/record/write-intent.ts) to each record. The transaction then commits by adding an entry to a ledger, which is a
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
import { countJointly, type ReplicaSet } from '../../core/ring/quorum.ts';
import { compareDots, type Dot } from '../../core/record/dot.ts';
import type { RunPage } from '../../core/record/entry-run.ts';
import { encodeIntent } from '../../core/record/write-intent.ts';
import { encodeRecord, readsAsDeleted, type StoredRecord } from '../../core/record/record.ts';
import type { Token } from '../../core/ring/token.ts';
import { holdsSiblings, plainRecordOf } from '../../core/siblings/sibling-record.ts';
import type { Span } from '../../ports/tracing.ts';
import type { HeldRecords } from '../../protocol/messages.ts';
import type { NodeContext } from '../node-context.ts';
import { replicaLimits } from '../replica-limits.ts';
import type { ReadOutcome } from '../requests/api/request-outcomes.ts';
import {
  createClockAheadRefusal,
  siblingsRefusal,
  toRefusal,
  type Refusal,
} from '../requests/api/write-validation.ts';
import type { TransactionLedgers } from '../transactions/transaction-ledgers.ts';
import { canUseFastPath } from './accept-batch.ts';
import {
  assertProposal,
  decide,
  needsCutoff,
  pagesFitInAccepts,
  type Decided,
  type DecidedPart,
  type DecideResult,
  type Part,
} from './decide.ts';
import type { Batch } from './key-queues.ts';
import { unreadable } from './key-state.ts';
import { tombstoneAtCutoff, withLateWrite } from './late-writes.ts';
import type { KeyLeases } from './key-leases.ts';
import type { Promised, PaxosPhases } from './paxos-phases.ts';
import type { AcceptResult } from './quorum-sizes.ts';
import {
  isRewrite,
  recordsOf,
  type NamedKey,
  type PendingUpdate,
  type PendingGround,
} from './pending-update.ts';

export interface RoundOptions extends Pick<PendingGround, 'ownersOf'> {
  /** Returns the Paxos RPCs for the current replica placement. A round keeps using the placement that it started with. */
  readonly phases: () => PaxosPhases;
  readonly replicaSetOf: (token: Token) => ReplicaSet;
  readonly actor: string;
  readonly ledgers: TransactionLedgers;
  readonly leases: KeyLeases;
  /** Reads a record from a majority of its replicas. */
  readonly read: (key: NamedKey) => Promise<ReadOutcome>;
  /** Returns an error if clients can't update this record in this region. */
  readonly problemWithHome: (key: NamedKey) => Refusal | undefined;
}

/**
 * The result of a round. In every case, some updates of the batch may still be pending.
 *
 * - `done`: the updates that the round applied have their outcomes.
 * - `needs prepare`: nothing was sent, because the local copies can't be used. A round with a prepare phase must follow.
 * - `unfinished`: nothing was written, because an update function needs more time.
 * - `failed`: the records are contended, or too few replicas replied.
 */
export type RoundEnd = 'done' | 'needs prepare' | 'unfinished' | 'failed';

/** The result of a stage: the end of the round, or `accepting` if the accept's callback will end it. */
type StageResult = MaybePromise<RoundEnd | 'accepting'>;

export interface RoundListener {
  /** Called exactly once, possibly before `Round.start` returns. */
  onRoundEnd(end: RoundEnd): void;
}

/** How long the fast path waits for the local disk before it falls back to a round with a prepare phase. */
const ownDiskMsMax = 50;

interface Ballot {
  readonly dot: Dot;
  /** The time at which the ballot was created, on the monotonic clock. */
  readonly atMs: number;
  /**
   * The source of the base. `prepared`: a prepare quorum. `fast`: the local copies, with a local promise. `read-only`: the local copies,
   * without a promise.
   */
  readonly mode: 'prepared' | 'fast' | 'read-only';
}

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
  #unguarded: NamedKey[] | undefined;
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
      result = this.#readCopies();
    } catch (error) {
      result = this.#fail(error);
    }
    if (result instanceof Promise) void this.#endWhenResolved(result);
    else if (result !== 'accepting') this.#end(result);
  }

  async #endWhenResolved(waiting: Promise<RoundEnd | 'accepting'>): Promise<void> {
    const result = await waiting.catch((error: unknown) => this.#fail(error));
    if (result !== 'accepting') this.#end(result);
  }

  #end(end: RoundEnd): void {
    if (this.#ballot !== undefined) this.#nodeContext.writesUnderWay.end(this.#ballot.dot.wallMs);
    this.#listener.onRoundEnd(end);
  }

  #fail(error: unknown): RoundEnd {
    if (errorCodeOf(error) === 'INTERNAL') this.#onBug(error);
    for (const change of this.#batch.pending) change.fail(toRefusal(error));
    return 'done';
  }

  #readCopies(): StageResult {
    for (const change of this.#batch.pending) this.#check(change);
    const changes = this.#batch.pending;
    if (changes.length === 0) return 'done';
    const records = recordsOf(changes);
    const mode = this.#chooseMode(changes, records);
    const stored = mode === 'prepared' ? undefined : this.#nodeContext.replica.reads.records(records);
    if (stored instanceof Promise) return stored.then(this.#reserveTimestamps.bind(this, records, mode));
    return this.#reserveTimestamps(records, mode, stored);
  }

  #reserveTimestamps(records: Records, mode: Ballot['mode'], stored: HeldRecords | undefined): StageResult {
    const copies = stored && this.#ownCopies(records, stored);
    if (mode !== 'prepared' && copies === undefined) return 'needs prepare';
    const reserving = this.#nodeContext.nodeClock.reserve(mode === 'fast');
    if (reserving === undefined) return this.#openBallot(records, mode, copies);
    return this.#awaitTimestamps(reserving, mode, this.#openBallot.bind(this, records, mode, copies));
  }

  async #awaitTimestamps(
    reserving: Promise<void>,
    mode: Ballot['mode'],
    next: () => StageResult,
  ): Promise<Awaited<StageResult>> {
    if (mode !== 'fast') await reserving;
    else if (!(await this.#isSoonOnDisk(reserving))) return 'needs prepare';
    return await next();
  }

  #openBallot(records: Records, mode: Ballot['mode'], copies: readonly Part[] | undefined): StageResult {
    const { length } = this.#batch.pending;
    if (length === 0) return 'done';
    // If there is a prepare phase, reserve dots for a full batch, since more updates may join during that phase.
    const ballot = this.#mint(copies === undefined ? replicaLimits.updatesPerRound : length, mode);
    // The tombstone GC watermark must stay below the timestamps of writes that are still in flight.
    this.#nodeContext.writesUnderWay.begin(ballot.dot.wallMs);
    this.#ballot = ballot;
    if (copies !== undefined) return this.#applyUpdates(ballot, copies);
    return this.#prepare(records, ballot.dot).then(this.#applyUpdates.bind(this, ballot));
  }

  /** Reports a violated invariant. The round then sends nothing more. In the simulator, any increment of `agreement.bugs` fails the run. */
  #onBug(error: unknown): void {
    const { observer } = this.#nodeContext;
    observer.count('agreement.bugs');
    observer.log(
      'error',
      'agreement.bug',
      `a Paxos round was abandoned after an internal error; please report this bug: ${errorMessageOf(error)}`,
    );
  }

  /** Fails the update if this node is not allowed to run it. */
  #check(change: PendingUpdate): void {
    const { records, purpose } = change;
    if (records.length > replicaLimits.recordsPerTransaction) {
      const message = `a transaction can have at most ${replicaLimits.recordsPerTransaction} keys outside key groups`;
      change.fail({ code: 'LIMIT_EXCEEDED', message });
    }
    for (const key of records) {
      if (this.#nodeContext.siblingKeys.has(key)) change.fail(siblingsRefusal);
      const problem = purpose === 'request' ? this.#options.problemWithHome(key) : undefined;
      if (problem !== undefined) change.fail(problem);
    }
  }

  #chooseMode(changes: readonly PendingUpdate[], records: Records): Ballot['mode'] {
    const { replicaSetOf, leases } = this.#options;
    let mustWrite = records.length > 1;
    for (const change of changes) {
      if (change.needsPrepare) return 'prepared';
      mustWrite ||= isRewrite(change);
    }
    // On contended records, fast-path writes would abort the transactions of other nodes.
    if (mustWrite && records.some(leases.isContended)) return 'prepared';
    let mode: Ballot['mode'] = 'fast';
    for (const { token } of records) {
      const replicaSet = replicaSetOf(token);
      if (canUseFastPath(this.#phases, replicaSet)) continue;
      if (mustWrite || !replicaSet.replicaIds.includes(this.#nodeContext.config.id)) return 'prepared';
      mode = 'read-only';
    }
    return mode;
  }

  /**
   * Returns the local copies for use as bases. Returns undefined if any copy is not authoritative (for example after data loss), holds
   * siblings (concurrent values), or is an intent that can't be resolved locally.
   */
  #ownCopies(records: Records, stored: HeldRecords): readonly Part[] | undefined {
    const { replica, groupKeys } = this.#nodeContext;
    let parts: Part[] = [];
    for (const key of records) {
      const at = parts.length;
      const held = replica.promises.onItsWay(key) ?? stored.records[at];
      const newest = held?.isIntent === true ? this.#options.ledgers.known(held) : held;
      if (stored.unsure.has(at) || (held !== undefined && (newest === undefined || holdsSiblings(newest))))
        return undefined;
      // The local copy is a plain write, but other replicas may store a key group in this record. Only a prepare phase would find that
      // group.
      if (held?.agreed === false && groupKeys.has(key)) return undefined;
      this.#hasIntentCopy ||= held !== newest;
      if (!this.#keepsPlainOut(stored.records[at])) (this.#unguarded ??= []).push(key);
      const cutoffMs = newest === undefined ? replica.promises.cutoffFor(key) : 0;
      parts = append(parts, this.#partOf(key, { newest, floorMs: 0, cutoffMs }));
    }
    return parts;
  }

  /**
   * Whether the stored version makes this replica refuse plain writes, even after a crash (A3). This is true of every version written
   * through Paxos, except a tombstone that is old enough to be purged soon.
   */
  #keepsPlainOut(stored: StoredRecord | undefined): boolean {
    const { clock, config } = this.#nodeContext;
    if (stored?.agreed !== true) return false;
    if (!stored.tombstone && stored.expiresAtMs === 0) return true;
    const nowMs = clock.wallNow();
    return !readsAsDeleted(stored, nowMs) || stored.wallMs > nowMs - config.timing.floorLagMs / 2;
  }

  /**
   * Waits for a local disk write, and resolves to false if the write is slow or fails. The round then falls back to a prepare phase, in
   * which the other replicas can form a quorum without this node.
   */
  #isSoonOnDisk(storing: Promise<boolean | void>): Promise<boolean> {
    return new Promise((resolve) => {
      const cancel = this.#nodeContext.clock.startTimer(ownDiskMsMax, () => resolve(false));
      void storing
        .then(
          (isStored) => resolve(isStored !== false),
          () => resolve(false),
        )
        .finally(cancel);
    });
  }

  #partOf(key: NamedKey, promised: Promised): Part {
    return {
      key,
      promised,
      pages: this.#nodeContext.pages.pagesOf(promised.isUnreadable === true ? undefined : promised.newest),
    };
  }

  /** Allocates `count` dots that are later than every timestamp this node has seen. The last dot is the ballot. */
  #mint(count: number, mode: Ballot['mode']): Ballot {
    const { nodeClock, config, clock } = this.#nodeContext;
    const time = nodeClock.mint(count);
    if (time === undefined) {
      const { code, message } = createClockAheadRefusal(config.id);
      throw new StoreError(code, message);
    }
    const dot = { wallMs: time.wallMs, counter: time.counter + count - 1, actor: this.#options.actor };
    const atMs = clock.monotonicNow();
    return { dot, atMs, mode: mode === 'fast' && !nodeClock.mayPromise(time) ? 'read-only' : mode };
  }

  /**
   * Whether the promises for this ballot are still valid. They expire after one request timeout, because a replica that lost its disk waits
   * only that long before voting again. A placement change also invalidates them, because new replicas have promised nothing.
   */
  #isValid({ atMs }: Ballot): boolean {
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
  async #prepare(records: Records, dot: Dot): Promise<readonly Part[]> {
    const { checksum, clock, observer } = this.#nodeContext;
    const { replicaSetOf, leases } = this.#options;
    observer.count('agreement.rounds');
    const span = this.#span;
    const prepares = records.map(async (key): Promise<readonly Part[]> => {
      const prepare = encodeRecord({ key: key.source, dot }, checksum, key.token);
      const promised = await this.#phases.prepare(prepare, replicaSetOf(key.token), span);
      if (promised === undefined) {
        this.#onRefused(key);
        return [];
      }
      const { newest } = promised;
      // Aborting a transaction is expensive. So if another node wrote the key recently, mark the key as contended. Later rounds will then
      // take a lease on it.
      const isOfOthers = records.length > 1 && newest !== undefined && newest.actor !== dot.actor;
      if (isOfOthers && clock.wallNow() - newest.wallMs < replicaLimits.contentionMs) leases.note(key);
      return [this.#partOf(key, promised)];
    });
    const parts = (await Promise.all(prepares)).flat();
    if (parts.length < records.length) observer.count('agreement.claims-refused');
    this.#batch.addQueued();
    return parts;
  }

  /**
   * Handles a failed prepare, which means that the record is contended or too few replicas are up. If too few are up, immediately fails the
   * updates that have not been proposed yet.
   */
  #onRefused(key: NamedKey): void {
    const { replicaSetOf, leases, ownersOf } = this.#options;
    leases.note(key);
    const needed = Math.max(this.#phases.needed.toPrepare, this.#phases.needed.toAccept);
    if (countJointly(replicaSetOf(key.token), this.#nodeContext.isUp) >= needed) return;
    const message = `no quorum: ${needed} replicas of the key must be up (${ownersOf(key)})`;
    for (const change of this.#batch.pending) {
      if (change.attempts.length === 0 && change.records.some(({ name }) => name === key.name))
        change.fail({ code: 'QUORUM_NOT_MET', message });
    }
  }

  #applyUpdates(ballot: Ballot, parts: readonly Part[]): StageResult {
    const isPrepared = ballot.mode === 'prepared';
    const changes = isPrepared ? this.#withPromises(parts) : this.#batch.pending;
    if (changes.length === 0) return failureOf(ballot);
    // Each update gets its own dot, and even the lowest of these must be later than every base.
    const { wallMs, counter, actor } = ballot.dot;
    const first =
      changes.length === 1 ? ballot.dot : { wallMs, counter: counter - changes.length + 1, actor };
    for (const { promised } of parts)
      if (promised.newest !== undefined && compareDots(first, promised.newest) <= 0) return failureOf(ballot);
    const decided = this.#decide(changes, isPrepared ? this.#withLateWrites(parts, changes) : parts, ballot);
    if (decided instanceof Promise) return decided.then(this.#onDecided.bind(this, ballot, changes));
    return this.#onDecided(ballot, changes, decided);
  }

  #onDecided(ballot: Ballot, changes: readonly PendingUpdate[], decided: DecideResult): StageResult {
    const isPrepared = ballot.mode === 'prepared';
    const failed = failureOf(ballot);
    // If an update requested additional records, its next batch must lock those records too.
    for (const change of changes) if (change.wanted.length > 0) change.want(change.wanted);
    if (decided === 'unfinished') return decided;
    if (decided === undefined) this.#nodeContext.observer.count('agreement.pages-missed');
    if (decided === undefined) return failed;
    const only = decided.parts[0];
    if (only === undefined) return 'done';
    if (!isPrepared && needsCutoff(decided, changes)) return failed;
    if (decided.parts.length === 1 && !only.isChanged) {
      // All updates were refused, and there is no readable value to rewrite.
      if (only.part.promised.isUnreadable === true) return this.#settle(decided, ballot);
      if (!isPrepared && !this.#hasIntentCopy && !changes.some(isRewrite))
        return this.#confirm(decided, only.part, ballot);
    }
    assertProposal(decided, ballot.dot);
    const ledger = decided.isTransaction ? this.#options.ledgers.ledgerFor(only.part.key.token) : undefined;
    if (decided.isTransaction && ledger === undefined) return this.#refuseTransactions(decided);
    const proposal = { decided, ballot, ledger, pages: undefined };
    const isSmall = pagesFitInAccepts(decided, this.#nodeContext.config.valueBytesMax);
    return isSmall ? this.#propose(proposal) : this.#sendAhead(proposal).then(this.#propose.bind(this));
  }

  #propose(proposal: Proposal): StageResult {
    const { decided, ballot } = proposal;
    if (ballot.mode !== 'prepared' && !this.#promise(decided.parts, ballot)) return failureOf(ballot);
    if (this.#unguarded === undefined) return this.#send(proposal);
    return this.#promiseOnDisk(this.#unguarded, ballot).then(this.#send.bind(this, proposal));
  }

  #send(proposal: Proposal, isPromiseKept = true): StageResult {
    const { decided, ballot, ledger } = proposal;
    // An update may have timed out meanwhile, and its client may have been told that nothing was changed. That update must not be applied
    // now, so the rest of the batch is retried without it.
    if (!isPromiseKept || !this.#isValid(ballot) || decided.changes.some(isSettled))
      return this.#withdraw(proposal);
    return ledger === undefined ? this.#acceptRecords(proposal) : this.#runTransaction(proposal, ledger);
  }

  #withdraw({ decided: { parts }, ballot }: Proposal): RoundEnd {
    if (ballot.mode === 'prepared') return 'failed';
    for (const { part } of parts) this.#nodeContext.replica.promises.endPromise(part.key, ballot.dot, false);
    return 'needs prepare';
  }

  /** Fails the multi-key updates before they write intents that nobody could resolve. The other updates run again. */
  #refuseTransactions({ changes }: Decided): RoundEnd {
    const message = `no quorum: too few nodes are up to store the transaction records of ${this.#nodeContext.config.id}`;
    for (const { change } of changes) {
      change.isSolitary = true;
      if (change.isOfSeveral) change.fail({ code: 'QUORUM_NOT_MET', message });
    }
    return 'failed';
  }

  #withLateWrites(parts: readonly Part[], changes: readonly PendingUpdate[]): readonly Part[] {
    const { checksum, observer } = this.#nodeContext;
    const writes = changes.flatMap(({ late }) => late ?? []);
    const [part] = parts;
    if (part === undefined || writes.length === 0) return parts;
    assert(parts.length === 1, 'a round with a late write must have exactly one record');
    const promised = writes.reduce((before, late) => withLateWrite(before, late, checksum), part.promised);
    if (promised === part.promised) return parts;
    observer.count('hints.adopted');
    return [this.#partOf(part.key, promised)];
  }

  /** Returns the updates that have a prepare quorum for all of their records. */
  #withPromises(parts: readonly Part[]): readonly PendingUpdate[] {
    const promisedByName = new Map(parts.map(({ key, promised }) => [key.name, promised]));
    return this.#batch.pending.filter((change) => {
      const own = change.records.map(({ name }) => promisedByName.get(name));
      if (own.includes(undefined)) return false;
      if (!own.some((promised) => promised?.isUnreadable === true)) return true;
      // An intent must store the key's old value, so a transaction can't use a key whose value is unreadable.
      if (own.length > 1) change.fail(unreadable());
      change.isSolitary = true;
      // The history of an unreadable version can't be checked for earlier attempts. The update can still proceed if all replicas refused
      // those attempts. The promises for this ballot ensure that the attempts can't be accepted later.
      if (parts.length > 1 || change.isSettled || change.attempts.some(({ isRefused }) => !isRefused))
        return false;
      change.attempts = [];
      return true;
    });
  }

  #decide(
    changes: readonly PendingUpdate[],
    parts: readonly Part[],
    { dot }: Ballot,
  ): MaybePromise<DecideResult> {
    const required = this.#phases.needed.toAccept;
    const { isContended } = this.#options.leases;
    return decide(changes, {
      nodeContext: this.#nodeContext,
      parts,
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
  async #confirm(decided: Decided, { key, promised: { newest } }: Part, ballot: Ballot): Promise<RoundEnd> {
    const { clock, checksum } = this.#nodeContext;
    // Unlock the key's queue first, because the read may need its own Paxos round to clear an outstanding promise (P5).
    this.#batch.free();
    const read = await this.#options.read(key);
    if (read.kind === 'unavailable') return 'needs prepare';
    const shown = read.record && plainRecordOf(read.record, clock.wallNow(), checksum);
    const isSame =
      shown === undefined || newest === undefined ? shown === newest : compareDots(shown, newest) === 0;
    const changes = decided.changes.map(({ change }) => change);
    const again = isSame
      ? decided
      : await this.#decide(changes, [this.#partOf(key, { newest: shown, floorMs: 0 })], ballot);
    if (again === undefined || again === 'unfinished' || again.parts.some(({ isChanged }) => isChanged))
      return 'needs prepare';
    // Nothing was written, so report the dot of the version that was read, not the ballot.
    const dot = shown?.version.dot;
    for (const { change, outcome } of again.changes)
      change.settle(outcome.kind === 'done' ? { ...outcome, dot } : outcome);
    return 'done';
  }

  /** Sends the B+tree pages that do not fit in the accept RPCs. Resolves to the proposal with the remaining pages. */
  async #sendAhead(proposal: Proposal): Promise<Proposal> {
    const sent = proposal.decided.parts.map(({ part, added }) =>
      this.#phases.sendAhead(added, this.#options.replicaSetOf(part.key.token)),
    );
    return { ...proposal, pages: await Promise.all(sent) };
  }

  /**
   * Promises the ballot locally for all records (F2). Returns false in `read-only` mode, or if any record has changed since its base was
   * read.
   */
  #promise(parts: readonly DecidedPart[], { dot, mode }: Ballot): boolean {
    const { promises } = this.#nodeContext.replica;
    if (mode !== 'fast') return false;
    for (const { part } of parts)
      if (!promises.isNewest(part.key, part.promised.newest?.version.dot)) return false;
    for (const { part } of parts) promises.promise(part.key, dot);
    return true;
  }

  /**
   * Persists the fast path's promise (F6). A crash loses in-memory promises. After the restart, the node refuses any Paxos write that could
   * violate a lost promise (F5). But it still accepts plain writes, to avoid blocking keys that never use Paxos. A key's first Paxos update
   * must therefore persist its promise before sending the accept.
   */
  #promiseOnDisk(keys: readonly NamedKey[], { dot }: Ballot): Promise<boolean> {
    const { replica, checksum } = this.#nodeContext;
    const preparing = replica.promises.prepare(
      keys.map(({ source: key, token }) => encodeRecord({ key, dot }, checksum, token)),
    );
    return this.#isSoonOnDisk(preparing.then((results) => !results.some((result) => 'code' in result)));
  }

  /** Runs the accept phase outside a transaction: for one changed record, or for any number of unchanged records. */
  #acceptRecords(proposal: Proposal): 'accepting' {
    const { decided, ballot } = proposal;
    for (const { change, outcome, changed } of decided.changes) {
      const key = changed[0];
      if (key !== undefined) change.addAttempt({ key, dot: ballot.dot, outcome, isRefused: false });
    }
    this.#accept(proposal, (result) => this.#end(this.#onAccepted(proposal, result)));
    return 'accepting';
  }

  #onAccepted({ decided, ballot }: Proposal, result: AcceptResult): RoundEnd {
    try {
      if (result === 'chosen') return this.#settle(decided, ballot);
    } catch (error) {
      return this.#fail(error);
    }
    for (const { change } of decided.changes) {
      const attempt = change.attempts.at(-1);
      if (attempt?.dot === ballot.dot) attempt.isRefused = result === 'refused';
    }
    return 'failed';
  }

  /** Runs a transaction: writes an intent to every record (T1), then commits (T2). Clients don't wait for the intents to be resolved. */
  async #runTransaction(proposal: Proposal, ledger: Uint8Array): Promise<RoundEnd> {
    const { decided, ballot } = proposal;
    const { clock, config, observer } = this.#nodeContext;
    const { ledgers } = this.#options;
    const { changes, parts } = decided;
    const keys = parts.map(({ part }) => part.key.source);
    const transaction = { dot: ballot.dot, ledger, keys };
    ledgers.begin(transaction.dot);
    const result = await new Promise<AcceptResult>((resolve) => this.#accept(proposal, resolve));
    if (result !== 'chosen' || changes.some(isSettled)) {
      void ledgers.abort(transaction);
      return 'failed';
    }
    const dots = new Map(parts.map(({ part, record }) => [part.key.name, record.version.dot]));
    for (const { change, changed } of changes)
      change.committing = [...new Set(changed.flatMap(({ name }) => dots.get(name) ?? []))];
    // The client's request may have a longer timeout than the ledger update, so give the commit the extra time.
    const endMs = clock.monotonicNow() + config.timing.requestTimeoutMs;
    const isCommitted = await ledgers.commit({
      ...transaction,
      isValid: () => this.#isValid(ballot),
      graceMs: Math.max(
        ...changes.flatMap(({ change }) => [change.request.graceMs ?? 0, change.leftMs(endMs)]),
      ),
    });
    if (isCommitted === true) {
      const transactions = changes.filter(({ change }) => change.isOfSeveral).length;
      observer.count('steps.done', transactions);
      if (transactions > 1) observer.count('steps.shared', transactions);
      void ledgers.rollForward(transaction);
      return this.#settle(decided, ballot);
    }
    for (const { change } of changes) {
      // If the commit's outcome is unknown, updates that wrote something fail. A client's retry can then learn the outcome from the
      // records' versions. Read-only updates run again.
      if (isCommitted === undefined && change.committing.length > 0) change.fail(unanswered);
      change.committing = [];
    }
    return 'failed';
  }

  /** Sends the accepts, and calls `onAll` once each has a result. With a `ledger`, the records are sent as intents. */
  #accept({ decided, ballot, ledger, pages }: Proposal, onAll: (result: AcceptResult) => void): void {
    const { checksum } = this.#nodeContext;
    const { dot, mode } = ballot;
    assert(mode !== 'read-only', 'a ballot must be prepared or promised before it is proposed');
    const span = this.#span;
    let worst: AcceptResult = 'chosen';
    let awaited = decided.parts.length;
    let at = 0;
    for (const { part, record, isChanged, added } of decided.parts) {
      const { key, promised } = part;
      const before = ledger && (promised.newest ?? tombstoneAtCutoff(key, promised, dot, checksum));
      const after = isChanged ? record : before;
      const intent =
        ledger &&
        encodeIntent({ key: key.source, token: key.token, dot }, { ledger, before, after }, checksum);
      const onResult = (result: AcceptResult): void => {
        if (result !== 'chosen') {
          worst = result;
          this.#options.leases.note(key);
          if (mode === 'fast') this.#nodeContext.observer.count('agreement.quick-missed');
        }
        if (--awaited === 0) onAll(worst);
      };
      const replicaSet = this.#options.replicaSetOf(key.token);
      const accept = { record: intent ?? record, pages: pages?.[at++] ?? added, replicaSet, span, onResult };
      this.#phases.accept(accept, mode === 'prepared' ? 'write' : 'change');
    }
  }

  #settle({ changes, parts }: Decided, { mode }: Ballot): RoundEnd {
    if (mode !== 'prepared') this.#nodeContext.observer.count('agreement.quick', changes.length);
    for (const { part, added } of parts) part.pages?.remember(added);
    const written: StoredRecord | undefined = parts.length === 1 ? parts[0]?.record : undefined;
    for (const { change, outcome } of changes) change.settle(outcome, written);
    return 'done';
  }
}

type Records = readonly NamedKey[];

/** For each record, the pages that are sent with its accept. */
type Pages = readonly (readonly RunPage[])[];

interface Proposal {
  readonly decided: Decided;
  readonly ballot: Ballot;
  /** The key of the ledger, if the round is a transaction. */
  readonly ledger: Uint8Array | undefined;
  /** Undefined if no page was sent ahead. */
  readonly pages: Pages | undefined;
}

const unanswered = {
  code: 'QUORUM_NOT_MET',
  message: 'the commit of the transaction was not confirmed',
} as const;

/** How a round ends if it cannot propose. Without a prepare phase nothing was sent, so the next round can follow at once. */
function failureOf({ mode }: Ballot): RoundEnd {
  return mode === 'prepared' ? 'failed' : 'needs prepare';
}

function isSettled({ change }: Decided['changes'][number]): boolean {
  return change.isSettled;
}
