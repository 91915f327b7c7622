/**
 * Anti-entropy (DeCandia et al. 2007, §4.7): keeps replicas in sync even for keys that are never read.
 *
 * Every heartbeat carries a Merkle hash (a "sum") of the versions in the partitions that both nodes own. While the sums are equal, nothing
 * else is sent. If they differ, this node runs a session with that peer (anti-entropy-session.ts), which compares the replicas and fetches
 * missing versions. A session is due when either node has just come up, and otherwise every `antiEntropyMs`. The interval grows while
 * sessions find nothing to fetch (comparison-pace.ts). One task runs the sessions sequentially, so a node with an empty disk does not fetch
 * everything twice.
 *
 * A node "vouches" for a partition if it is authoritative, meaning that it has lost no acknowledged write there (partition-authority.ts). Until this
 * node vouches for all its partitions, it runs sessions even if the sums are equal.
 */

import type { NodeId } from '../../core/config.ts';
import { errorMessageOf, StoreError } from '../../core/errors.ts';
import { addSums, emptySum, equalSums, subtractSums, type VersionSum } from '../../core/tree/version-sum.ts';
import type { CompareProgress } from '../../protocol/anti-entropy-messages.ts';
import type { Store } from '../../storage/store.ts';
import { statusOf, type AntiEntropyStatus, type ComparedOwner } from './anti-entropy-status.ts';
import { BackgroundTask } from '../background-task.ts';
import { CatchUp, ComparisonPace, type ComparisonOutcome } from './comparison-pace.ts';
import type { NodeContext } from '../node-context.ts';
import { DamageInquiry } from './damage-inquiry.ts';
import { AntiEntropyPace } from './anti-entropy-pace.ts';
import { AntiEntropySession } from './anti-entropy-session.ts';
import { OwnershipHygiene } from './ownership-hygiene.ts';
import type { WholeTrees } from '../pages/whole-trees.ts';
import { OwnerExchange } from './owner-exchange.ts';
import { sharedPartitions } from '../../core/ring/owned-partitions.ts';
import type { PartitionAuthority } from '../partition-authority.ts';

/** How long the task sleeps when it is idle, unless `wake` wakes it earlier. */
const idleMs = 1_000;

/**
 * How many anti-entropy intervals to wait before comparing with a restarted peer, so that the peer can first fetch the writes that it
 * missed.
 */
const pausesAfterRestart = 2;

/** A session requested by an operator or a peer. It runs even if the sums are equal. */
export interface ForcedSession {
  readonly session: number;
  readonly partitions: readonly number[];
  state: CompareProgress['state'];
  compared: number;
  fetched: number;
  error: string;
}

export class AntiEntropy {
  readonly #nodeContext: NodeContext;
  readonly #store: Store;
  readonly #vouching: PartitionAuthority;
  readonly #wholeTrees: Pick<WholeTrees, 'fillPartition'>;
  readonly #isEnabled: boolean;
  readonly #incarnationOf: (peer: NodeId) => number | undefined;
  readonly #pace: AntiEntropyPace;
  readonly #owners = new Map<NodeId, ComparedOwner>();
  readonly #forced = new Map<NodeId, ForcedSession>();
  readonly #hygiene: OwnershipHygiene;
  readonly #damage: DamageInquiry;
  readonly #task: BackgroundTask;
  #lastSession: AntiEntropyStatus['lastSession'];

  constructor(options: {
    readonly nodeContext: NodeContext;
    readonly store: Store;
    readonly vouching: PartitionAuthority;
    readonly incarnationOf: (peer: NodeId) => number | undefined;
    readonly wholeTrees: Pick<WholeTrees, 'fillPartition'>;
  }) {
    const { nodeContext, store } = options;
    this.#nodeContext = nodeContext;
    this.#store = store;
    this.#incarnationOf = options.incarnationOf;
    this.#vouching = options.vouching;
    this.#wholeTrees = options.wholeTrees;
    this.#isEnabled = nodeContext.config.antiEntropy !== false;
    this.#pace = new AntiEntropyPace(nodeContext.clock);
    this.#hygiene = new OwnershipHygiene({ nodeContext, store, pace: this.#pace });
    this.#damage = new DamageInquiry({
      nodeContext,
      store,
      exchangeWith: (peer, signal) => this.exchangeWith(peer, signal),
    });
    for (const [peer, partitions] of sharedPartitions(nodeContext.placement, nodeContext.config.id)) {
      this.#owners.set(peer, {
        peer,
        partitions,
        results: new Map(),
        isDifferent: false,
        hasFailed: false,
        pace: new ComparisonPace(nodeContext.config.timing.antiEntropyMs),
        catchUp: new CatchUp(this.#nowMs()),
        incarnation: undefined,
        equalAtMs: undefined,
        sessionsDone: 0,
        errors: 0,
        lastError: '',
        fetched: 0,
        refused: 0,
        sentBytes: 0,
        receivedBytes: 0,
      });
    }
    this.#task = new BackgroundTask({
      name: 'anti-entropy',
      clock: nodeContext.clock,
      observer: nodeContext.observer,
      iterate: (signal) => this.#iterate(signal),
      errorBackoffMs: nodeContext.config.timing.antiEntropyMs,
    });
  }

  /**
   * Starts vouching for the partitions that need no comparison, and starts the background tasks. The node waits for this before it serves
   * requests. Never rejects.
   */
  async start(): Promise<void> {
    try {
      await this.#settle();
    } catch (error) {
      // The next session tries again to save the list of in-sync partitions. If the node restarts before then, it must compare those
      // partitions again.
      const message = `could not save the list of in-sync partitions, will retry: ${errorMessageOf(error)}`;
      this.#nodeContext.observer.log('warn', 'evidence.not-saved', message);
    }
    this.#task.start();
    this.#hygiene.task.start();
    if (this.#isEnabled) this.#damage.task.start();
  }

  /** Stops the background tasks. A running session aborts at its next RPC. */
  async stop(): Promise<void> {
    await Promise.all([this.#task, this.#hygiene.task, this.#damage.task].map((task) => task.stop()));
  }

  /** The sum (Merkle hash) of this node's versions in the partitions that it shares with the peer; undefined if they share no partition. */
  sharedSum(peer: NodeId): VersionSum | undefined {
    const owner = this.#owners.get(peer);
    if (owner === undefined) return undefined;
    let sum = emptySum;
    for (const partition of owner.partitions) sum = addSums(sum, this.#store.partitionSum(partition));
    return sum;
  }

  /** Handles the sum from a peer's heartbeat. */
  onSharedSum(peer: NodeId, theirs: VersionSum): void {
    const owner = this.#owners.get(peer);
    const own = this.sharedSum(peer);
    if (owner === undefined || own === undefined) return;
    if (equalSums(own, theirs)) {
      owner.isDifferent = false;
      owner.equalAtMs = this.#nowMs();
      // Equal sums count as a comparison, unless this node needs a real session to vouch for a partition again.
      if (this.#vouching.nonAuthoritative === undefined) owner.pace.restart(this.#nowMs(), 1);
      return;
    }
    owner.pace.onDifference(subtractSums(own, theirs));
    if (owner.catchUp.onLead(own.count - theirs.count, this.#nowMs())) this.#defer(owner);
    owner.isDifferent = true;
    this.#task.wake();
  }

  /**
   * Schedules a comparison with a peer that has come up. The comparison is due immediately, unless the peer restarted while this node kept
   * running. A restarted peer usually fetches the writes that it missed, which makes the sums equal without a session from this node.
   */
  onPeerUp(peer: NodeId): void {
    const owner = this.#owners.get(peer);
    if (owner === undefined) return;
    const incarnation = this.#incarnationOf(peer);
    const hasRestarted = owner.incarnation !== undefined && owner.incarnation !== incarnation;
    owner.incarnation = incarnation;
    owner.isDifferent = true;
    owner.pace.restart(this.#nowMs(), hasRestarted ? pausesAfterRestart : 0);
    owner.catchUp.onCompared(this.#nowMs());
    this.#task.wake();
  }

  /**
   * Handles a peer's `compare-now` request: this node starts a session with that peer immediately. A repeated request with the same session
   * number only returns the progress.
   */
  onCompareNow(
    peer: NodeId,
    request: { readonly session: number; readonly partitions: readonly number[] },
  ): CompareProgress {
    const known = this.#forced.get(peer);
    const forced = known?.session === request.session ? known : this.force(peer, request);
    if (forced === undefined) return { kind: 'compare-progress', state: 'done', compared: 0, fetched: 0 };
    return {
      kind: 'compare-progress',
      state: forced.state,
      compared: forced.compared,
      fetched: forced.fetched,
    };
  }

  /** Schedules an immediate session with a peer, even if the sums are equal or anti-entropy is disabled. */
  force(
    peer: NodeId,
    request: { readonly session: number; readonly partitions: readonly number[] },
  ): ForcedSession | undefined {
    const owner = this.#owners.get(peer);
    if (owner === undefined) return undefined;
    const { session } = request;
    const partitions =
      request.partitions.length === 0
        ? owner.partitions
        : owner.partitions.filter((partition) => request.partitions.includes(partition));
    const forced: ForcedSession = {
      session,
      partitions,
      state: 'running',
      compared: 0,
      fetched: 0,
      error: '',
    };
    this.#forced.set(peer, forced);
    this.#task.wake();
    return forced;
  }

  status(): AntiEntropyStatus {
    return statusOf({
      owners: [...this.#owners.values()],
      doubted: this.#vouching.nonAuthoritative,
      isEnabled: this.#isEnabled,
      intervalMs: this.#nodeContext.config.timing.antiEntropyMs,
      nowMs: this.#nowMs(),
      lastSession: this.#lastSession,
      hygiene: this.#hygiene.status(),
      unreadable: this.#damage.unreadable,
    });
  }

  /** Runs one session with the peer that has waited longest. Returns how long to wait before the next session. */
  async #iterate(signal: AbortSignal): Promise<number> {
    await this.#settle();
    const owner = this.#nextOwner();
    if (owner === undefined || signal.aborted) return this.#waitMs();
    await this.#runSession(owner, signal);
    await this.#settle();
    return 0;
  }

  #nextOwner(): ComparedOwner | undefined {
    const nowMs = this.#nowMs();
    const due = [...this.#owners.values()].filter(
      (owner) => this.#isWanted(owner) && this.#dueAtMs(owner) <= nowMs,
    );
    return due.sort((left, right) => left.pace.dueAtMs - right.pace.dueAtMs)[0];
  }

  /** The number of milliseconds until the next session is due. `wake` interrupts the wait. */
  #waitMs(): number {
    const nowMs = this.#nowMs();
    let waitMs = idleMs;
    for (const owner of this.#owners.values()) {
      if (this.#isWanted(owner)) waitMs = Math.min(waitMs, this.#dueAtMs(owner) - nowMs);
    }
    return Math.max(1, waitMs);
  }

  /** Postpones the comparison while the peer catches up, unless this node needs the comparison to vouch again. */
  #defer(owner: ComparedOwner): void {
    if (this.#vouching.nonAuthoritative !== undefined) return;
    owner.pace.defer(this.#nowMs());
  }

  #isWanted(owner: ComparedOwner): boolean {
    if (!this.#nodeContext.isUp(owner.peer)) return false;
    if (this.#forced.get(owner.peer)?.state === 'running') return true;
    const { nonAuthoritative } = this.#vouching;
    const isNeeded =
      nonAuthoritative !== undefined &&
      owner.partitions.some((partition) => this.#vouching.needsComparison(partition, owner.peer));
    return this.#isEnabled ? owner.isDifferent || isNeeded : isNeeded && nonAuthoritative.cause === 'gained';
  }

  #dueAtMs(owner: ComparedOwner): number {
    return this.#forced.get(owner.peer)?.state === 'running' ? 0 : owner.pace.dueAtMs;
  }

  async #runSession(owner: ComparedOwner, signal: AbortSignal): Promise<void> {
    const nodeContext = this.#nodeContext;
    const { observer } = nodeContext;
    const forced = this.#forced.get(owner.peer);
    const isForced = forced?.state === 'running';
    const startMs = this.#nowMs();
    const exchange = this.exchangeWith(owner.peer, signal);
    const fetchedBefore = owner.fetched;
    let isOwnerBehind = false;
    let compared = 0;
    // Clear the flag before the session starts, because heartbeats during the session may show differences that the session misses.
    owner.isDifferent = false;
    const session = new AntiEntropySession({
      parts: {
        nodeContext,
        store: this.#store,
        vouching: this.#vouching,
        pace: this.#pace,
        wholeTrees: this.#wholeTrees,
      },
      exchange,
      signal,
      progress: {
        onPartition: (result) => {
          isOwnerBehind ||= result.isOwnerBehind;
          compared += 1;
          owner.results.set(result.partition, { ...result, atMs: this.#nowMs() });
          observer.count('anti-entropy.compared');
          if (isForced) forced.compared += 1;
        },
        onFetched: (records) => {
          owner.fetched += records;
          observer.count('anti-entropy.fetched', records);
          if (isForced) forced.fetched += records;
        },
        onRefused: (records) => {
          owner.refused += records;
          observer.count('anti-entropy.refused', records);
        },
      },
    });
    let error = '';
    try {
      await session.run(isForced ? forced.partitions : owner.partitions);
    } catch (thrown) {
      error = errorMessageOf(thrown);
      this.#fail(owner, thrown);
    }
    if (isForced) {
      forced.state = error === '' && !signal.aborted ? 'done' : 'failed';
      forced.error = error;
    }
    const fetched = owner.fetched - fetchedBefore;
    this.#account(owner, exchange);
    this.#lastSession = {
      peer: owner.peer,
      atWallMs: nodeContext.clock.wallNow(),
      elapsedMs: this.#nowMs() - startMs,
      compared,
      fetched,
      error,
    };
    owner.catchUp.onCompared(this.#nowMs());
    const isFruitless = error !== '' || (isOwnerBehind && fetched === 0);
    owner.pace.onCompared(isFruitless ? 'fruitless' : this.#outcomeOf(fetched), this.#nowMs());
    owner.hasFailed = error !== '';
    if (owner.hasFailed) owner.isDifferent = true;
  }

  /**
   * Classifies a session for scheduling. Until this node vouches for all its partitions, every session is classified as `fetched`, so that
   * the interval does not grow.
   */
  #outcomeOf(fetched: number): ComparisonOutcome {
    return fetched > 0 || this.#vouching.nonAuthoritative !== undefined ? 'fetched' : 'level';
  }

  /** Creates a channel for anti-entropy RPCs to a peer. Its RPCs fail once the peer has restarted. */
  exchangeWith(peer: NodeId, signal: AbortSignal): OwnerExchange {
    const { calls, config } = this.#nodeContext;
    const incarnation = this.#incarnationOf(peer);
    return new OwnerExchange({
      peer,
      calls,
      timeoutMs: config.timing.requestTimeoutMs,
      signal,
      isSameLife: () => this.#incarnationOf(peer) === incarnation,
    });
  }

  #fail(owner: ComparedOwner, error: unknown): void {
    owner.errors += 1;
    owner.lastError = errorMessageOf(error);
    const { observer } = this.#nodeContext;
    observer.count('anti-entropy.errors');
    const code = error instanceof StoreError ? error.code : 'INTERNAL';
    // It is normal for a peer to go down during a session, so do not log that as a warning.
    observer.log(code === 'NOT_READY' ? 'info' : 'warn', 'anti-entropy.interrupted', owner.lastError, {
      code,
    });
  }

  #account(owner: ComparedOwner, exchange: OwnerExchange): void {
    const { observer } = this.#nodeContext;
    owner.sessionsDone += 1;
    owner.sentBytes += exchange.sentBytes;
    owner.receivedBytes += exchange.receivedBytes;
    observer.count('anti-entropy.rounds');
    observer.count('anti-entropy.sent-bytes', exchange.sentBytes);
    observer.count('anti-entropy.received-bytes', exchange.receivedBytes);
  }

  #settle(): Promise<void> {
    return this.#vouching.promoteSynced(this.#nodeContext.isUp);
  }

  #nowMs(): number {
    return this.#nodeContext.clock.monotonicNow();
  }
}
