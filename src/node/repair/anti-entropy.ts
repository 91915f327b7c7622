/**
 * Anti-entropy (DeCandia et al. 2007, §4.7): keeps replicas in sync even for keys that are never read.
 *
 * Every heartbeat carries a Merkle hash of the versions in the partitions that both nodes own. While the hashes are equal, nothing
 * else is sent. If they differ, this node runs a session with that peer (anti-entropy-session.ts), which compares the replicas and fetches
 * missing versions. A session is due when either node has just come up, and otherwise every `antiEntropyMs`. The interval grows while
 * sessions find nothing to fetch (comparison-schedule.ts). One task runs the sessions sequentially, so a node with an empty disk does not fetch
 * everything twice.
 *
 * Until this node is authoritative for all its partitions, it runs
 * sessions even if the hashes are equal.
 */

import type { NodeId } from '../../core/config.ts';
import { errorMessageOf, StoreError } from '../../core/errors.ts';
import {
  addHashes,
  emptyRangeHash,
  equalHashes,
  subtractHashes,
  type RangeHash,
} from '../../core/merkle/range-hash.ts';
import type { TokenRange } from '../../core/ring/token.ts';
import type { CompareProgress } from '../../protocol/anti-entropy-messages.ts';
import type { Store } from '../../storage/store.ts';
import { buildAntiEntropyStatus, type AntiEntropyStatus, type PeerSyncState } from './anti-entropy-status.ts';
import { BackgroundTask } from '../base/background-task.ts';
import { CatchUpDetector, ComparisonSchedule, type ComparisonOutcome } from './comparison-schedule.ts';
import type { NodeContext } from '../quorum/node-context.ts';
import { CorruptionRecovery } from './corruption-recovery.ts';
import { AntiEntropyThrottle } from './anti-entropy-throttle.ts';
import { AntiEntropySession } from './anti-entropy-session.ts';
import { MisplacedDataMover } from './misplaced-data.ts';
import type { TreeCompleteness } from '../pages/tree-completeness.ts';
import { AntiEntropyClient } from './anti-entropy-client.ts';
import { sharedPartitions } from '../../core/ring/owned-partitions.ts';
import type { PartitionAuthority } from '../replica/partition-authority.ts';

/** How long the task sleeps when it is idle, unless `wake` wakes it earlier. */
const idleMs = 1_000;

/**
 * How many anti-entropy intervals to wait before comparing with a restarted peer, so that the peer can first fetch the writes that it
 * missed.
 */
const intervalsAfterRestart = 2;

/** A session requested by an operator or a peer. It runs even if the hashes are equal. */
export interface ForcedSession {
  readonly sessionId: number;
  readonly partitions: readonly number[];
  state: CompareProgress['state'];
  compared: number;
  fetched: number;
  error: string;
}

export class AntiEntropy {
  readonly #nodeContext: NodeContext;
  readonly #store: Store;
  readonly #authority: PartitionAuthority;
  readonly #treeCompleteness: Pick<TreeCompleteness, 'fillPartition'>;
  readonly #isEnabled: boolean;
  readonly #incarnationOf: (peer: NodeId) => number | undefined;
  readonly #throttle: AntiEntropyThrottle;
  readonly #syncStates = new Map<NodeId, PeerSyncState>();
  /** Each heartbeat needs a shared hash several times, and a quiet store's does not change. */
  readonly #sharedHashes = new Map<NodeId, { readonly revision: number; readonly hash: RangeHash }>();
  readonly #forcedSessions = new Map<NodeId, ForcedSession>();
  readonly #misplacedDataMover: MisplacedDataMover;
  readonly #corruptionRecovery: CorruptionRecovery;
  readonly #task: BackgroundTask;
  #lastSession: AntiEntropyStatus['lastSession'];

  constructor(options: {
    readonly nodeContext: NodeContext;
    readonly store: Store;
    readonly authority: PartitionAuthority;
    readonly incarnationOf: (peer: NodeId) => number | undefined;
    readonly treeCompleteness: Pick<TreeCompleteness, 'fillPartition'>;
  }) {
    const { nodeContext, store } = options;
    this.#nodeContext = nodeContext;
    this.#store = store;
    this.#incarnationOf = options.incarnationOf;
    this.#authority = options.authority;
    this.#treeCompleteness = options.treeCompleteness;
    this.#isEnabled = nodeContext.config.antiEntropy !== false;
    this.#throttle = new AntiEntropyThrottle(nodeContext.clock);
    this.#misplacedDataMover = new MisplacedDataMover({ nodeContext, store, throttle: this.#throttle });
    this.#corruptionRecovery = new CorruptionRecovery({
      nodeContext,
      store,
      createClient: (peer, signal) => this.createClient(peer, signal),
    });
    for (const [peer, partitions] of sharedPartitions(nodeContext.placement, nodeContext.config.id)) {
      this.#syncStates.set(peer, {
        peer,
        partitions,
        results: new Map(),
        mayDiffer: false,
        hasFailed: false,
        schedule: new ComparisonSchedule(nodeContext.config.timing.antiEntropyMs),
        catchUp: new CatchUpDetector(this.#nowMs()),
        incarnation: undefined,
        equalAtMs: undefined,
        sessionCount: 0,
        errorCount: 0,
        lastError: '',
        fetchedCount: 0,
        refusedCount: 0,
        sentBytes: 0,
        receivedBytes: 0,
      });
    }
    this.#task = new BackgroundTask({
      name: 'anti-entropy',
      tasks: nodeContext.tasks,
      clock: nodeContext.clock,
      observer: nodeContext.observer,
      iterate: (signal) => this.#iterate(signal),
      errorBackoffMs: nodeContext.config.timing.antiEntropyMs,
    });
  }

  /**
   * Becomes authoritative for the partitions that need no comparison, and starts the background tasks. The node waits for this before it serves
   * requests. Never rejects.
   */
  async start(): Promise<void> {
    try {
      await this.#updateAuthority();
    } catch (error) {
      // The next session tries again to save the list of in-sync partitions. If the node restarts before then, it must compare those
      // partitions again.
      const message = `could not save the list of in-sync partitions, will retry: ${errorMessageOf(error)}`;
      this.#nodeContext.observer.log('warn', 'evidence.not-saved', message);
    }
    this.#task.start();
    this.#misplacedDataMover.task.start();
    this.#corruptionRecovery.task.start();
  }

  /** Stops the background tasks. A running session aborts at its next RPC. */
  async stop(): Promise<void> {
    await Promise.all(
      [this.#task, this.#misplacedDataMover.task, this.#corruptionRecovery.task].map((task) => task.stop()),
    );
  }

  /** See `CorruptionRecovery.hasRecoverableVersion`. */
  hasRecoverableVersion(range: TokenRange): Promise<boolean> {
    return this.#corruptionRecovery.hasRecoverableVersion(range);
  }

  /** The Merkle hash of this node's versions in the partitions that it shares with the peer; undefined if they share no partition. */
  sharedHash(peer: NodeId): RangeHash | undefined {
    const syncState = this.#syncStates.get(peer);
    if (syncState === undefined) return undefined;
    const revision = this.#store.hashRevision;
    const known = this.#sharedHashes.get(peer);
    if (known?.revision === revision) return known.hash;
    let hash = emptyRangeHash;
    for (const partition of syncState.partitions)
      hash = addHashes(hash, this.#store.partitionHash(partition));
    this.#sharedHashes.set(peer, { revision, hash });
    return hash;
  }

  /** Handles the hash from a peer's heartbeat. */
  onSharedHash(peer: NodeId, peerHash: RangeHash): void {
    const syncState = this.#syncStates.get(peer);
    const localHash = this.sharedHash(peer);
    if (syncState === undefined || localHash === undefined) return;
    if (equalHashes(localHash, peerHash)) {
      syncState.mayDiffer = false;
      syncState.equalAtMs = this.#nowMs();
      // Equal hashes count as a comparison, unless this node needs a real session to become authoritative for a partition again.
      if (this.#authority.authorityGap === undefined) syncState.schedule.restart(this.#nowMs(), 1);
      return;
    }
    syncState.schedule.onDifference(subtractHashes(localHash, peerHash));
    if (syncState.catchUp.recordLead(localHash.count - peerHash.count, this.#nowMs()))
      this.#deferComparison(syncState);
    syncState.mayDiffer = true;
    this.#task.wake();
  }

  /**
   * Schedules a comparison with a peer that has come up. The comparison is due immediately, unless the peer restarted while this node kept
   * running. A restarted peer usually fetches the writes that it missed, which makes the hashes equal without a session from this node.
   */
  onPeerUp(peer: NodeId): void {
    const syncState = this.#syncStates.get(peer);
    if (syncState === undefined) return;
    const incarnation = this.#incarnationOf(peer);
    const hasRestarted = syncState.incarnation !== undefined && syncState.incarnation !== incarnation;
    syncState.incarnation = incarnation;
    syncState.mayDiffer = true;
    syncState.schedule.restart(this.#nowMs(), hasRestarted ? intervalsAfterRestart : 0);
    syncState.catchUp.onCompared(this.#nowMs());
    this.#task.wake();
  }

  /**
   * Handles a peer's `compare-now` request: this node starts a session with that peer immediately. A repeated request with the same session
   * number only returns the progress.
   */
  onCompareNow(
    peer: NodeId,
    request: { readonly sessionId: number; readonly partitions: readonly number[] },
  ): CompareProgress {
    const existing = this.#forcedSessions.get(peer);
    const forcedSession =
      existing?.sessionId === request.sessionId ? existing : this.forceSession(peer, request);
    if (forcedSession === undefined)
      return { kind: 'compare-progress', state: 'done', compared: 0, fetched: 0 };
    return {
      kind: 'compare-progress',
      state: forcedSession.state,
      compared: forcedSession.compared,
      fetched: forcedSession.fetched,
    };
  }

  /** Schedules an immediate session with a peer, even if the hashes are equal or anti-entropy is disabled. */
  forceSession(
    peer: NodeId,
    request: { readonly sessionId: number; readonly partitions: readonly number[] },
  ): ForcedSession | undefined {
    const syncState = this.#syncStates.get(peer);
    if (syncState === undefined) return undefined;
    const { sessionId } = request;
    const partitions =
      request.partitions.length === 0
        ? syncState.partitions
        : syncState.partitions.filter((partition) => request.partitions.includes(partition));
    const forcedSession: ForcedSession = {
      sessionId,
      partitions,
      state: 'running',
      compared: 0,
      fetched: 0,
      error: '',
    };
    this.#forcedSessions.set(peer, forcedSession);
    this.#task.wake();
    return forcedSession;
  }

  status(): AntiEntropyStatus {
    return buildAntiEntropyStatus({
      peers: [...this.#syncStates.values()],
      authorityGap: this.#authority.authorityGap,
      isEnabled: this.#isEnabled,
      intervalMs: this.#nodeContext.config.timing.antiEntropyMs,
      nowMs: this.#nowMs(),
      lastSession: this.#lastSession,
      misplaced: this.#misplacedDataMover.status(),
      unreadable: this.#corruptionRecovery.unreadableKeys,
    });
  }

  /** Runs one session with the peer that has waited longest. Returns how long to wait before the next session. */
  async #iterate(signal: AbortSignal): Promise<number> {
    await this.#updateAuthority();
    const syncState = this.#nextDuePeer();
    if (syncState === undefined || signal.aborted) return this.#waitMs();
    await this.#runSession(syncState, signal);
    await this.#updateAuthority();
    return 0;
  }

  #nextDuePeer(): PeerSyncState | undefined {
    const nowMs = this.#nowMs();
    const duePeers = [...this.#syncStates.values()].filter(
      (syncState) => this.#needsSession(syncState) && this.#dueAtMs(syncState) <= nowMs,
    );
    return duePeers.sort((left, right) => left.schedule.dueAtMs - right.schedule.dueAtMs)[0];
  }

  /** The number of milliseconds until the next session is due. `wake` interrupts the wait. */
  #waitMs(): number {
    const nowMs = this.#nowMs();
    let waitMs = idleMs;
    for (const syncState of this.#syncStates.values()) {
      if (this.#needsSession(syncState)) waitMs = Math.min(waitMs, this.#dueAtMs(syncState) - nowMs);
    }
    return Math.max(1, waitMs);
  }

  /** Postpones the comparison while the peer catches up, unless this node needs the comparison to become authoritative again. */
  #deferComparison(syncState: PeerSyncState): void {
    if (this.#authority.authorityGap !== undefined) return;
    syncState.schedule.defer(this.#nowMs());
  }

  #needsSession(syncState: PeerSyncState): boolean {
    if (!this.#nodeContext.isUp(syncState.peer)) return false;
    if (this.#forcedSessions.get(syncState.peer)?.state === 'running') return true;
    const { authorityGap } = this.#authority;
    const needsResync =
      authorityGap !== undefined &&
      syncState.partitions.some((partition) => this.#authority.needsComparison(partition, syncState.peer));
    return this.#isEnabled
      ? syncState.mayDiffer || needsResync
      : needsResync && authorityGap.cause === 'gained';
  }

  #dueAtMs(syncState: PeerSyncState): number {
    return this.#forcedSessions.get(syncState.peer)?.state === 'running' ? 0 : syncState.schedule.dueAtMs;
  }

  async #runSession(syncState: PeerSyncState, signal: AbortSignal): Promise<void> {
    const nodeContext = this.#nodeContext;
    const { observer } = nodeContext;
    const forcedSession = this.#forcedSessions.get(syncState.peer);
    const isForced = forcedSession?.state === 'running';
    const startMs = this.#nowMs();
    const client = this.createClient(syncState.peer, signal);
    const previousFetchedCount = syncState.fetchedCount;
    let isPeerBehind = false;
    let comparedCount = 0;
    // Clear the flag before the session starts, because heartbeats during the session may show differences that the session misses.
    syncState.mayDiffer = false;
    const session = new AntiEntropySession({
      dependencies: {
        nodeContext,
        store: this.#store,
        authority: this.#authority,
        throttle: this.#throttle,
        treeCompleteness: this.#treeCompleteness,
      },
      client,
      signal,
      progress: {
        onPartition: (result) => {
          isPeerBehind ||= result.isPeerBehind;
          comparedCount += 1;
          syncState.results.set(result.partition, { ...result, atMs: this.#nowMs() });
          observer.count('anti-entropy.compared');
          if (isForced) forcedSession.compared += 1;
        },
        onFetched: (count) => {
          syncState.fetchedCount += count;
          observer.count('anti-entropy.fetched', count);
          if (isForced) forcedSession.fetched += count;
        },
        onRefused: (count) => {
          syncState.refusedCount += count;
          observer.count('anti-entropy.refused', count);
        },
      },
    });
    let errorMessage = '';
    try {
      await session.run(isForced ? forcedSession.partitions : syncState.partitions);
    } catch (error) {
      errorMessage = errorMessageOf(error);
      this.#recordFailure(syncState, error);
    }
    if (isForced) {
      forcedSession.state = errorMessage === '' && !signal.aborted ? 'done' : 'failed';
      forcedSession.error = errorMessage;
    }
    const fetchedCount = syncState.fetchedCount - previousFetchedCount;
    this.#recordTraffic(syncState, client);
    this.#lastSession = {
      peer: syncState.peer,
      atWallMs: nodeContext.clock.wallNow(),
      elapsedMs: this.#nowMs() - startMs,
      compared: comparedCount,
      fetched: fetchedCount,
      error: errorMessage,
    };
    syncState.catchUp.onCompared(this.#nowMs());
    const isUnproductive = errorMessage !== '' || (isPeerBehind && fetchedCount === 0);
    syncState.schedule.onCompared(
      isUnproductive ? 'no-progress' : this.#outcomeOf(fetchedCount),
      this.#nowMs(),
    );
    syncState.hasFailed = errorMessage !== '';
    if (syncState.hasFailed) syncState.mayDiffer = true;
  }

  /**
   * Classifies a session for scheduling. Until this node is authoritative for all its partitions, every session is classified as 'fetched', so that
   * the interval does not grow.
   */
  #outcomeOf(fetchedCount: number): ComparisonOutcome {
    return fetchedCount > 0 || this.#authority.authorityGap !== undefined ? 'fetched' : 'in-sync';
  }

  /** Creates a channel for anti-entropy RPCs to a peer. Its RPCs fail once the peer has restarted. */
  createClient(peer: NodeId, signal: AbortSignal): AntiEntropyClient {
    const { rpc, config } = this.#nodeContext;
    const incarnation = this.#incarnationOf(peer);
    return new AntiEntropyClient({
      peer,
      rpc,
      timeoutMs: config.timing.requestTimeoutMs,
      signal,
      isSameIncarnation: () => this.#incarnationOf(peer) === incarnation,
    });
  }

  #recordFailure(syncState: PeerSyncState, error: unknown): void {
    syncState.errorCount += 1;
    syncState.lastError = errorMessageOf(error);
    const { observer } = this.#nodeContext;
    observer.count('anti-entropy.errors');
    const code = error instanceof StoreError ? error.code : 'INTERNAL';
    // It is normal for a peer to go down during a session, so do not log that as a warning.
    observer.log(code === 'NOT_READY' ? 'info' : 'warn', 'anti-entropy.interrupted', syncState.lastError, {
      code,
    });
  }

  #recordTraffic(syncState: PeerSyncState, client: AntiEntropyClient): void {
    const { observer } = this.#nodeContext;
    syncState.sessionCount += 1;
    syncState.sentBytes += client.sentBytes;
    syncState.receivedBytes += client.receivedBytes;
    observer.count('anti-entropy.rounds');
    observer.count('anti-entropy.sent-bytes', client.sentBytes);
    observer.count('anti-entropy.received-bytes', client.receivedBytes);
  }

  #updateAuthority(): Promise<void> {
    return this.#authority.promoteSynced(this.#nodeContext.isUp);
  }

  #nowMs(): number {
    return this.#nodeContext.clock.monotonicNow();
  }
}
