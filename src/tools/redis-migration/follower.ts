/**
 * Replicates a Redis server into a cluster: first the snapshot, then the current value of every key that changes.
 *
 * The replication stream is used only to learn which keys to copy, so a hot key is copied once for many changes. After a failure of the
 * stream, a node or this program, keys that may have been missed are copied again. The replication position is saved in the cluster, but
 * only after all changes before that position have been copied.
 *
 * The cluster may hold the only remaining copy of the data. So if the server restarts empty or with old data, the follower changes nothing
 * in the cluster until the user passes `--accept-loss`. The same holds for keys that the follower has not written (ownership.ts).
 */

import { setImmediate as yieldToEventLoop, setTimeout as sleep } from 'node:timers/promises';

import { formatSize } from '../../core/text/format-size.ts';
import { databaseCount } from '../../redis/command/database.ts';
import { formatAddress } from '../../program/address.ts';
import { CommandFailure } from '../../program/command-failure.ts';
import { printDiagnostic } from '../../program/terminal.ts';
import type { LongTask } from '../long-task.ts';
import { KeyRefusedError } from '../retrying-client.ts';
import { describeShard, type Shard } from './cluster-shard.ts';
import { UnconfirmedLossError } from './collisions.ts';
import {
  CommandEffectResolver,
  findCrossing,
  parseCommandName,
  restrictToScope,
  ScopeCrossedError,
  type CommandEffect,
} from './command-effects.ts';
import { Copier } from './copier.ts';
import { DatabaseClients } from './database-clients.ts';
import { ExtraKeyFinder } from './extra-keys.ts';
import { clearFailedCheck, readFailedCheck } from './failed-check.ts';
import { fetchLibraries } from './function-libraries.ts';
import { KeyScope } from './key-scope.ts';
import { KeySource } from './key-source.ts';
import { scanServerKeys } from './scan-keys.ts';
import { NodeClients, type NodeOptions } from './node-clients.ts';
import { Ownership } from './ownership.ts';
import { IncrementalReader } from './incremental-reader.ts';
import { SpooledSnapshot } from './spooled-snapshot.ts';
import {
  ConnectionLostError,
  ServerBusyError,
  SlotMigrationError,
  type RedisServer,
} from './redis-client.ts';
import { ReplicationClient } from './replication-client.ts';
import { CheckpointStore, type FollowerCheckpoint } from './checkpoint-store.ts';
import { countKeys, type ServerState } from './server-state.ts';
import { SettledOffsetTracker } from './settled-offset-tracker.ts';
import { loadSnapshot } from './load-snapshot.ts';
import { readStreamDatabase } from './rdb-reader.ts';
import { decodeKeyId, librariesKey, encodeKeyId, formatKey, type RedisKey } from './store-keys.ts';

const pollIntervalMs = 20;
const retryMsMin = 300;
/** Maximum reconnect backoff. It is long because each attempt makes the server generate a new snapshot. */
const retryMsMax = 10_000;
const saveIntervalMs = 1_000;
/**
 * The server is polled every second, and is considered unresponsive after this long without a reply. The time since its last reply is then
 * reported as lag, instead of `0.0 s behind`.
 */
const unresponsiveAfterMs = 3_000;
/** If the cluster rejects more keys than this, the saved position is marked as invalid, and a restart needs a full sync. */
const refusedKeysMax = 1_000;
/** The server is assumed to have lost data if, after a reconnect, its key count is below this fraction of the previous count. */
const retainedFractionMin = 0.5;
const allDatabases = Array.from({ length: databaseCount }, (_, index) => index);

export interface FollowOptions extends NodeOptions {
  readonly server: RedisServer;
  readonly task: LongTask;
  /** The folder in which the snapshot is kept until it is loaded into the cluster. */
  readonly folder: string;
  /** Whether to delete keys from the cluster if they do not exist on the server. */
  readonly deleteExtra: boolean;
  /** Whether to continue even if that may destroy data that exists only in the cluster (`--accept-loss`). */
  readonly acceptLoss?: boolean;
  /** The keys to replicate; all by default. */
  readonly scope?: KeyScope;
  /** Whether to continue after a command that uses keys both inside and outside the scope. */
  readonly allowsCrossing?: boolean;
}

export interface FollowResult {
  readonly copiedCount: number;
  readonly deletedCount: number;
  /** The keys that the cluster rejected, by `encodeKeyId`, each with the reason. They are missing or out of date in the cluster. */
  readonly refused: ReadonlyMap<string, string>;
  /** The number of keys that exist only in the cluster, in the databases that were searched. */
  readonly extraCount: number;
  /** Keys that were copied but are now missing from the cluster. Only a sample of keys is checked. */
  readonly lost: readonly string[];
  /** Whether all changes received from the server have been copied. */
  readonly isSynced: boolean;
  /** Whether the server has confirmed, after the interruption, that it had no other changes than those received. */
  readonly isConfirmed: boolean;
  /** If the server is a replica, the address of its master, whose last writes it may lack. */
  readonly replicaOf: string | undefined;
  /** Whether a comparison has found differing keys since all keys were last copied (failed-check.ts). */
  readonly hasFailedCheck: boolean;
  /** Present if the server is one shard of a Redis Cluster. */
  readonly shard?: Shard;
}

/** Replicates until the task is interrupted. Throws `CommandFailure` on an error that is not retryable. */
export async function follow(options: FollowOptions): Promise<FollowResult> {
  using server = new DatabaseClients(options.server, options.scope ?? KeyScope.whole);
  using node = await NodeClients.open(options);
  return await new Follower(options, { server, node }).run();
}

interface Clients {
  readonly server: DatabaseClients;
  readonly node: NodeClients;
}

class Follower {
  readonly #options: FollowOptions;
  readonly #clients: Clients;
  /** The name of the server in messages. */
  readonly #serverName: string;
  readonly #source: KeySource;
  readonly #checkpointStore: CheckpointStore;
  readonly #ownership: Ownership;
  readonly #extraKeyFinder: ExtraKeyFinder;
  readonly #copier: Copier;
  readonly #abortController = new AbortController();
  /** The position up to which the replication stream has been read. */
  #position: FollowerCheckpoint = { id: '', offset: 0, database: 0 };
  /**
   * The position reached by an earlier run or connection. Until the initial sync is complete, each connection tries to resume from here.
   */
  #resumePosition: FollowerCheckpoint | undefined;
  /** The sampled keys that were missing from the cluster when the saved position was read. Undefined before that read. */
  #missingKeys: readonly RedisKey[] | undefined;
  /** The failed comparison for which all keys are being copied again, and the stream offset at which they were queued. */
  #recopy: { readonly checkId: string; readonly offset: number } | undefined;
  #settledTracker = new SettledOffsetTracker();
  /** Whether the initial sync is complete: the snapshot was loaded, or replication resumed from a saved position. */
  #isInitialSyncDone = false;
  /** The current replication connection. */
  #replication: ReplicationClient | undefined;
  #readTask: Promise<void> = Promise.resolve();
  #loadTask: Promise<void> = Promise.resolve();
  #catchUpTask: Promise<void> | undefined;
  #saveTask: Promise<void> = Promise.resolve();
  #canSave = true;
  /** Whether a full sync has started to write, and has not finished. */
  #isLoading = false;
  /** Whether this run may have written keys. Until then, a collision ends it. */
  #hasWritten = false;
  #crossingError: ScopeCrossedError | undefined;
  #hasConnected = false;
  #shard: Shard | undefined;
  /** The `ShardSlots.id` of the server. */
  #slots = '';
  /** The address of the server's master at the last poll. */
  #replicaOf: string | undefined;
  /** The last time at which the follower was caught up with the server. */
  #caughtUpAtMs = 0;
  /** The server's key count at `#caughtUpAtMs`. */
  #serverKeyCount = 0;
  #lastErrorMessage = '';
  #hasPollFailed = false;

  constructor(options: FollowOptions, clients: Clients) {
    const { deleteExtra, acceptLoss = false } = options;
    const { server, node } = clients;
    this.#options = options;
    this.#clients = clients;
    this.#serverName = formatAddress(options.server.address);
    this.#source = new KeySource(server, () => Date.now() + node.clockAheadMs);
    this.#checkpointStore = new CheckpointStore(node, options.server.address, server.scope);
    const ownershipOptions = {
      server,
      node,
      deleteExtra,
      acceptLoss,
      checkpointStore: this.#checkpointStore,
      serverName: this.#serverName,
    };
    this.#ownership = new Ownership(ownershipOptions);
    const sharedOptions = { ...ownershipOptions, source: this.#source, ownership: this.#ownership };
    this.#extraKeyFinder = new ExtraKeyFinder(sharedOptions);
    this.#copier = new Copier({
      ...sharedOptions,
      extraKeys: this.#extraKeyFinder,
      waitUntilCaughtUp: () => this.#waitUntilCaughtUp(),
      onRetryableError: (error) => this.#reportError(error),
    });
  }

  async run(): Promise<FollowResult> {
    const copier = this.#copier;
    const copyTask = copier.run();
    const backgroundTasks = Promise.race([copyTask, this.#checkpointLoop(), this.#replicateWithReconnect()]);
    backgroundTasks.catch(() => undefined);
    try {
      await Promise.race([backgroundTasks, this.#waitForInterrupt()]);
      const hasReadAll = (await Promise.race([backgroundTasks, this.#readLastChanges()])) === true;
      const isSynced = (await Promise.race([backgroundTasks, this.#drain()])) === true;
      const lost = isSynced && hasReadAll ? await Promise.race([backgroundTasks, this.#findLostKeys()]) : [];
      const isConfirmed = hasReadAll && lost !== undefined;
      this.#abortController.abort();
      copier.stop();
      await Promise.all([copyTask, this.#saveTask, this.#loadTask.catch(() => undefined)]);
      if (this.#isInitialSyncDone || this.#isLoading) await this.#saveCheckpoint(true);
      return {
        copiedCount: copier.copiedCount,
        deletedCount: copier.deletedCount,
        refused: copier.refusedKeys,
        extraCount: this.#extraKeyFinder.retainedCount,
        lost: (lost ?? []).map(formatKey),
        isSynced,
        isConfirmed,
        replicaOf: this.#replicaOf,
        hasFailedCheck: isSynced && isConfirmed && (await readFailedCheck(this.#clients)) !== undefined,
        ...(this.#shard !== undefined && { shard: this.#shard }),
      };
    } finally {
      this.#abortController.abort();
      copier.stop();
      // A copy in flight would reopen connections, which keep the process alive.
      await copier.pause();
    }
  }

  async #waitForInterrupt(): Promise<void> {
    while (!this.#options.task.isInterrupted && !this.#abortController.signal.aborted) {
      this.#showProgress();
      await sleep(pollIntervalMs);
    }
  }

  /** Reads the changes that the server has made so far. Returns false if that fails, so that some changes may be missing. */
  async #readLastChanges(): Promise<boolean> {
    if (!this.#isInitialSyncDone || this.#unresponsiveMs > 0) return false;
    return await Promise.race([this.#pollServer(), sleep(unresponsiveAfterMs, false, { ref: false })]);
  }

  /**
   * Waits until the changes received so far have been copied. Returns false if the initial sync is incomplete or the connection is lost.
   */
  async #drain(): Promise<boolean> {
    if (!this.#isInitialSyncDone) return false;
    const endOffset = this.#position.offset;
    const copier = this.#copier;
    while (!copier.hasCopiedThrough(endOffset)) {
      if (copier.failure instanceof ConnectionLostError || this.#abortController.signal.aborted) return false;
      await sleep(pollIntervalMs);
    }
    // A full sync that has started meanwhile empties the queue without copying it.
    return this.#isInitialSyncDone;
  }

  /**
   * Samples keys and returns any that the cluster has lost, for example in a flush. The replication stream cannot reveal such a loss. Returns
   * undefined if the server does not respond.
   */
  async #findLostKeys(): Promise<readonly RedisKey[] | undefined> {
    if (this.#unresponsiveMs > 0) return undefined;
    const copier = this.#copier;
    const filterLost = async (keys: readonly RedisKey[]): Promise<readonly RedisKey[]> => {
      await this.#waitUntilCaughtUp();
      const copiedKeys = keys.filter(
        (key) => !copier.isPending(key) && !copier.refusedKeys.has(encodeKeyId(key)),
      );
      const { missing } = await this.#checkpointStore.findDivergedKeys(copiedKeys);
      const deletedOnServer = new Set(await this.#source.findMissing(missing));
      return missing.filter((key) => !deletedOnServer.has(key));
    };
    try {
      // Check twice, because a key that clients keep creating and deleting may appear lost in a single check.
      return await filterLost(await filterLost(await this.#sampleKeys()));
    } catch (error) {
      if (error instanceof ConnectionLostError) return undefined;
      throw error;
    }
  }

  /** Follows the server, and reconnects whenever the connection is lost. */
  async #replicateWithReconnect(): Promise<void> {
    for (
      let retryMs = retryMsMin;
      ;
      retryMs = this.#isInitialSyncDone ? retryMsMin : Math.min(2 * retryMs, retryMsMax)
    ) {
      try {
        await this.#replicate();
      } catch (error) {
        if (this.#abortController.signal.aborted) return await new Promise(() => undefined);
        // A step that was waiting for the stream reports only that the stream has ended.
        if (this.#crossingError !== undefined) throw this.#crossingError;
        // If the server was never reached, the address is probably wrong, so do not retry.
        const isTransient =
          error instanceof ServerBusyError || (error instanceof ConnectionLostError && this.#hasConnected);
        if (!isTransient) throw error;
        this.#reportError(error);
        await sleep(retryMs);
      }
    }
  }

  /** Connects to the server, resumes replication or runs a full sync, and then reads changes until the connection is lost. */
  async #replicate(): Promise<void> {
    const { server } = this.#clients;
    this.#slots = (await server.getSlots()).id;
    if (this.#missingKeys === undefined) await this.#readCheckpoint();
    const savedPosition = this.#resumePosition?.slots === this.#slots ? this.#resumePosition : undefined;
    const position = this.#isInitialSyncDone ? this.#position : savedPosition;
    using replication = await ReplicationClient.open(
      this.#options.server,
      position,
      this.#abortController.signal,
    );
    this.#shard = replication.state.shard;
    if (!this.#hasConnected && this.#shard !== undefined) printDiagnostic(describeShard(this.#shard));
    if (!this.#hasConnected && !server.scope.isWhole && (await fetchLibraries(server)).size > 0)
      printDiagnostic(
        "The server's function libraries belong to no scope, and are not copied. Load those that the application needs.",
      );
    this.#hasConnected = true;
    if (position !== undefined && replication.isPartialResync) {
      this.#clients.server.pinToRunId(replication.state.runId);
      this.#startReading(replication, position.database);
      if (!this.#isInitialSyncDone && !(await this.#resume(position))) return;
    } else {
      this.#loadTask = this.#fullSync(replication);
      await this.#loadTask;
    }
    await this.#readTask;
  }

  /**
   * Reads the position that a previous run saved. The position is valid only if no other client has written the replicated keys since then.
   */
  async #readCheckpoint(): Promise<void> {
    const position = await this.#checkpointStore.read(this.#clients.server);
    const { ownershipLog } = this.#checkpointStore;
    const sample = position === undefined ? [] : await this.#sampleKeys();
    const { missing, overwritten } = await this.#checkpointStore.findDivergedKeys(sample, position);
    const overwrittenKey = overwritten.find((key) => ownershipLog.has(key));
    if (overwrittenKey !== undefined && this.#options.acceptLoss !== true) {
      throw new UnconfirmedLossError(
        `Other clients have written keys such as ${formatKey(overwrittenKey)} since the cluster last replicated from ${this.#serverName}. ` +
          'A full sync would overwrite those writes.',
      );
    }
    this.#ownership.inheritLibraries();
    // Without a log, the keys that are equal on both sides must be found by a full sync.
    if (overwrittenKey === undefined && position?.isLoading !== true && ownershipLog.exists)
      this.#resumePosition = position;
    this.#settledTracker = new SettledOffsetTracker(position?.settled);
    this.#serverKeyCount = position?.keys ?? 0;
    this.#missingKeys = missing;
  }

  /** Returns a sample of keys from each database of the server. For a small database, the sample is all of its keys. */
  async #sampleKeys(): Promise<readonly RedisKey[]> {
    const sample: RedisKey[] = [];
    for (const database of (await this.#source.fetchKeyCounts()).keys())
      for await (const keys of scanServerKeys(this.#clients.server, database)) {
        sample.push(...keys);
        if (keys.length > 0) break;
      }
    return sample;
  }

  /** Resumes from a saved position. Returns false if the cluster has lost keys that had already been copied. */
  async #resume(position: FollowerCheckpoint): Promise<boolean> {
    const { refused = [], hasExtra = false } = position;
    const copier = this.#copier;
    await this.#waitUntilCaughtUp();
    // A missing key does not count as lost if it is queued for copying, or if the cluster rejected it.
    const lostKeys = (this.#missingKeys ?? []).filter(
      (key) => !copier.isPending(key) && !refused.includes(encodeKeyId(key)),
    );
    if ((await this.#source.findMissing(lostKeys)).length < lostKeys.length) {
      printDiagnostic('The cluster is missing keys that were already copied: starting a full sync.');
      this.#resumePosition = undefined;
      return false;
    }
    const checkId = await readFailedCheck(this.#clients);
    // Otherwise, if this run ended before its first save, its writes would count as those of other clients.
    await this.#checkpointStore.replace({ ...position, isEnd: false });
    printDiagnostic('Resuming from the saved position.');
    for (const keyId of refused) {
      // Until the key is written, it stays in the progress line and in the saved position.
      copier.refusedKeys.set(keyId, 'the previous run could not write it');
      copier.pendingKeys.add(decodeKeyId(keyId), this.#position);
    }
    if (hasExtra) copier.scheduleScan(allDatabases, { needsRecopy: false, position: this.#position });
    if (checkId !== undefined) {
      printDiagnostic('The last --check has found differing keys: copying all keys again.');
      copier.scheduleScan(allDatabases, { needsRecopy: true, position: this.#position });
      this.#recopy = { checkId, offset: this.#position.offset };
    }
    this.#startCopying();
    return true;
  }

  /** Runs a full sync: loads the server's snapshot, and meanwhile reads the changes that follow it. */
  async #fullSync(replication: ReplicationClient): Promise<void> {
    const copier = this.#copier;
    await copier.pause();
    if (this.#isInitialSyncDone) this.#resumePosition = this.#copiedPosition;
    const resumePosition = this.#resumePosition;
    if (resumePosition !== undefined) {
      const reason =
        resumePosition.slots === this.#slots
          ? 'The server no longer has all changes since the saved position'
          : 'The saved position is from before a resharding or an upgrade';
      printDiagnostic(`${reason}: starting a full sync.`);
      await this.#checkRollback(resumePosition, replication.state);
      await this.#checkKeyCount(resumePosition, replication.state);
    }
    this.#isInitialSyncDone = false;
    this.#clients.server.pinToRunId(replication.state.runId);
    await using snapshot = await SpooledSnapshot.receive(await replication.receiveSnapshot(), this.#options);
    const database = await readStreamDatabase(new IncrementalReader(snapshot.chunks()));
    // A master starts its stream with a `SELECT`.
    if (database === undefined && replication.state.replicaOf !== undefined)
      throw new CommandFailure(
        `${this.#serverName} is a replica, and its snapshot does not name the database of the next changes. Follow its master instead.`,
      );
    copier.clear();
    this.#recopy = undefined;
    const startPosition = { ...replication.position, database: database ?? 0 };
    this.#startReading(replication, startPosition.database);
    const extraKeys = await this.#extraKeyFinder.findKeysToDelete(new Set(allDatabases), {
      checksForeign: !this.#hasWritten,
    });
    const { scope } = this.#source;
    if (scope.isWhole) await this.#ownership.checkLibraries();
    // The full sync is about to modify the cluster, which invalidates the saved position.
    this.#resumePosition = undefined;
    await this.#saveTask;
    await this.#checkpointStore.replace(this.#buildCheckpoint());
    await clearFailedCheck(this.#clients);
    [this.#isLoading, this.#hasWritten] = [true, true];
    this.#settledTracker = new SettledOffsetTracker();
    this.#serverKeyCount = countKeys(scope.toClusterCounts(replication.state.keyCounts));
    for (const key of extraKeys) copier.pendingKeys.add(key, startPosition);
    await loadSnapshot(snapshot, {
      ...this.#clients,
      task: this.#options.task,
      copier,
      ownership: this.#ownership,
      getPosition: () => this.#position,
    });
    if (this.#options.task.isInterrupted) return;
    printDiagnostic(
      `Loaded the snapshot into the cluster (${copier.copiedCount} keys). Now following changes.`,
    );
    this.#startCopying();
  }

  /** Throws `UnconfirmedLossError` if the server was rolled back, since a sync would overwrite newer values in the cluster. */
  async #checkRollback(
    resumePosition: FollowerCheckpoint,
    { runId, offsetsByReplicationId, hasSnapshotOnly }: ServerState,
  ): Promise<void> {
    const {
      id,
      wasSetBack: wasRolledBack = this.#isInitialSyncDone && runId !== this.#clients.server.runId,
    } = resumePosition;
    // If the server restarted from a snapshot without this replication id, that snapshot predates the whole stream. Treat it as offset 0.
    const serverOffset = offsetsByReplicationId.get(id) ?? (wasRolledBack && hasSnapshotOnly ? 0 : Infinity);
    const settledOffset = this.#settledTracker.offsetAt(performance.now());
    if (settledOffset <= serverOffset || this.#options.acceptLoss === true) return;
    // Record the rollback, so that the next run detects it too.
    await this.#checkpointStore.write({ ...resumePosition, settled: settledOffset, wasSetBack: true });
    throw new UnconfirmedLossError(
      `${this.#serverName} was rolled back, perhaps to an old snapshot: it lacks the last ${formatSize(settledOffset - serverOffset)} of changes, which the cluster has.`,
    );
  }

  /**
   * Throws `UnconfirmedLossError` if the server's key count has dropped sharply. If the server restarted empty, its counters and lists start
   * from scratch, and would overwrite the only remaining copies in the cluster. With `deleteExtra`, the search for extra keys (extra-keys.ts)
   * detects this case instead. Without `deleteExtra`, extra keys prove nothing, because the cluster may have keys of its own.
   */
  async #checkKeyCount(
    resumePosition: FollowerCheckpoint,
    { keyCounts, offsetsByReplicationId }: ServerState,
  ): Promise<void> {
    const { deleteExtra, acceptLoss = false } = this.#options;
    const [previousCount, currentCount] = [
      this.#serverKeyCount,
      countKeys(this.#source.scope.toClusterCounts(keyCounts)),
    ];
    if (
      deleteExtra ||
      acceptLoss ||
      offsetsByReplicationId.has(resumePosition.id) ||
      currentCount >= previousCount * retainedFractionMin
    )
      return;
    // Save the previous key count, so that the next run detects the loss too.
    await this.#checkpointStore.write({ ...resumePosition, keys: previousCount });
    throw new UnconfirmedLossError(
      `${this.#serverName} may have lost data: it has ${currentCount} keys after reconnecting, but had ${previousCount} before.`,
    );
  }

  #startCopying(): void {
    this.#missingKeys = [];
    [this.#isLoading, this.#hasWritten] = [false, true];
    [this.#isInitialSyncDone, this.#copier.isPaused, this.#caughtUpAtMs] = [true, false, performance.now()];
  }

  #startReading(replication: ReplicationClient, database: number): void {
    this.#replication = replication;
    this.#position = { ...replication.position, database };
    this.#readTask = this.#readChanges(replication).finally(() => {
      if (this.#replication === replication) this.#replication = undefined;
    });
    // Avoid an unhandled rejection. Code that awaits `#readTask` still gets the error.
    this.#readTask.catch(() => undefined);
  }

  async #readChanges(replication: ReplicationClient): Promise<void> {
    const { scope } = this.#source;
    const resolver = await CommandEffectResolver.create(this.#clients.server, this.#position.database);
    for (;;) {
      // A transaction is read whole, so that no saved position lies inside one.
      const commands = await replication.nextTransaction();
      const effects: CommandEffect[] = [];
      for (const args of commands) effects.push(await resolver.resolve(args));
      // A newer connection has replaced this one.
      if (this.#replication !== replication) return;
      const name = parseCommandName(commands[0] ?? []);
      const crossing = this.#options.allowsCrossing === true ? undefined : findCrossing(effects, scope);
      if (crossing !== undefined) {
        this.#crossingError = new ScopeCrossedError(name, crossing);
        throw this.#crossingError;
      }
      const { position } = replication;
      for (const effect of effects) this.#queue(restrictToScope(effect, scope), position.offset);
      this.#position = { ...position, database: resolver.database };
    }
  }

  /** Queues a change that lies between the current position and `endOffset`. */
  #queue(effect: CommandEffect, endOffset: number): void {
    const [copier, position] = [this.#copier, this.#position];
    if (effect === 'libraries') copier.pendingKeys.add(librariesKey, position);
    else if ('databases' in effect) copier.scheduleScan(effect.databases, { needsRecopy: true, position });
    else if (effect.keys.length === 0) return;
    else for (const key of effect.keys) copier.pendingKeys.add(key, position, effect.elements);
    this.#settledTracker.record(endOffset, performance.now());
  }

  /** Resolves once the follower has read every change that the server made before the call. */
  #waitUntilCaughtUp(): Promise<void> {
    return (this.#catchUpTask ??= this.#catchUp());
  }

  async #catchUp(): Promise<void> {
    // Wait one tick, so that concurrent callers share a single `INFO` request.
    await yieldToEventLoop();
    this.#catchUpTask = undefined;
    const { replicationId, offset, replicaOf } = await this.#clients.server.fetchReplicationState();
    this.#replicaOf = replicaOf;
    // Offsets of different ids are not comparable. A server that changes its id disconnects its replicas.
    if (replicationId !== this.#position.id)
      throw new ConnectionLostError(`${this.#serverName} has a new replication id.`);
    while (this.#position.offset < offset) {
      if (this.#replication?.id !== replicationId)
        throw new ConnectionLostError(`${this.#serverName} has closed the connection.`);
      await sleep(1);
    }
  }

  /** Returns whether the follower has read every change that the server made before the call. */
  async #pollServer(): Promise<boolean> {
    const atMs = performance.now();
    try {
      await this.#waitUntilCaughtUp();
      await this.#clients.server.checkSlots();
      [this.#caughtUpAtMs, this.#hasPollFailed] = [atMs, false];
      this.#serverKeyCount = countKeys(await this.#source.fetchKeyCounts());
      return true;
    } catch (error) {
      if (!(error instanceof CommandFailure) || error instanceof SlotMigrationError) throw error;
      if (error instanceof ServerBusyError && !this.#hasPollFailed) this.#reportError(error);
      this.#hasPollFailed = error instanceof ServerBusyError;
      return false;
    }
  }

  get #unresponsiveMs(): number {
    const unresponsiveMs = performance.now() - this.#caughtUpAtMs;
    return unresponsiveMs < unresponsiveAfterMs ? 0 : unresponsiveMs;
  }

  /** The position up to which all changes have been copied to the cluster. */
  get #copiedPosition(): FollowerCheckpoint {
    const { id, offset, database } = this.#position;
    return { id, offset, database, slots: this.#slots, ...this.#copier.oldestChange?.position };
  }

  async #checkpointLoop(): Promise<void> {
    for (;;) {
      await sleep(saveIntervalMs, undefined, { ref: false });
      if (this.#abortController.signal.aborted) return await new Promise(() => undefined);
      if (!this.#isInitialSyncDone && !this.#isLoading) continue;
      this.#saveTask = this.#saveCheckpoint(false);
      await this.#saveTask;
      if (this.#isInitialSyncDone) await this.#pollServer();
    }
  }

  #buildCheckpoint(): FollowerCheckpoint {
    const { ownLibraries } = this.#ownership;
    const { runId } = this.#clients.server;
    const refused = [...this.#copier.refusedKeys.keys()];
    const common = {
      runId,
      libraries: [...ownLibraries],
      hasExtra: this.#extraKeyFinder.retainedCount > 0,
    };
    if (!this.#isInitialSyncDone || refused.length > refusedKeysMax)
      return { id: '', offset: 0, database: 0, ...common, isLoading: true };
    const settled = this.#settledTracker.offsetAt(performance.now());
    return { ...this.#copiedPosition, ...common, settled, keys: this.#serverKeyCount, refused };
  }

  async #saveCheckpoint(isCleanStop: boolean): Promise<void> {
    if (!this.#canSave) return;
    const recopy = this.#recopy;
    // The position is saved first, since it lists the keys that could not be copied again.
    const isRecopied = recopy !== undefined && this.#copier.hasCopiedThrough(recopy.offset);
    try {
      await this.#checkpointStore.write({ ...this.#buildCheckpoint(), isEnd: isCleanStop });
      if (!isRecopied) return;
      await clearFailedCheck(this.#clients, recopy.checkId);
      this.#recopy = undefined;
    } catch (error) {
      if (error instanceof KeyRefusedError) {
        printDiagnostic(
          `The replication position can't be saved, so a restart will need a full sync: ${error.message}`,
        );
        this.#canSave = false;
      }
    }
  }

  /** Prints an error, unless it is the same as the previous error. */
  #reportError({ message }: Error): void {
    if (message !== this.#lastErrorMessage) printDiagnostic(`${message} Trying again.`);
    this.#lastErrorMessage = message;
  }

  #showProgress(): void {
    if (!this.#isInitialSyncDone) return;
    this.#options.task.show(() => {
      const { oldestChange, copiedCount, refusedKeys } = this.#copier;
      const waitingMs = oldestChange === undefined ? 0 : performance.now() - oldestChange.queuedAtMs;
      const unresponsiveMs = this.#unresponsiveMs;
      const reason = unresponsiveMs > waitingMs ? ', waiting for the server' : '';
      const unwritten = refusedKeys.size === 0 ? '' : `, ${refusedKeys.size} not written`;
      return `${(Math.max(waitingMs, unresponsiveMs) / 1000).toFixed(1)} s behind${reason}, ${copiedCount} keys copied${unwritten}`;
    });
  }
}
