/**
 * Copies the current values of changed keys from a Redis server to the cluster, many keys concurrently. A slow key, such as a large list,
 * does not delay the others.
 */

import { setTimeout as sleep } from 'node:timers/promises';

import { CommandFailure } from '../../program/command-failure.ts';
import { printDiagnostic } from '../../program/terminal.ts';
import { KeyRefusedError, KeyUnavailableError } from '../retrying-client.ts';
import { copyElements } from './changed-elements.ts';
import { UnconfirmedLossError } from './collisions.ts';
import type { DatabaseClients } from './database-clients.ts';
import type { ExtraKeyFinder } from './extra-keys.ts';
import { dumpLibraries } from './function-libraries.ts';
import { copyKey, type CopyOutcome, type KeySource } from './key-source.ts';
import { scanServerKeys } from './scan-keys.ts';
import type { NodeClients } from './node-clients.ts';
import type { Ownership } from './ownership.ts';
import { PendingKeys, type PendingKey, type StreamPosition } from './pending-keys.ts';
import { ConnectionLostError, SlotMigrationError } from './redis-client.ts';
import { librariesKey, formatKeyId, type RedisKey } from './store-keys.ts';

const pollIntervalMs = 20;
const retryMs = 300;
const concurrencyMax = 128;
/** A collection of at least this size is copied in full only once. After that, only its changed elements are copied. */
const largeBytesMin = 64 * 1024;

export interface CopierOptions {
  readonly server: DatabaseClients;
  readonly source: KeySource;
  readonly node: NodeClients;
  readonly extraKeys: ExtraKeyFinder;
  readonly ownership: Ownership;
  /** Whether to delete function libraries from the cluster if they do not exist on the source server. */
  readonly deleteExtra: boolean;
  /** Resolves once the replication stream has been read up to the server's position at the time of the call. */
  readonly waitUntilCaughtUp: () => Promise<void>;
  readonly onRetryableError: (error: Error) => void;
}

/** A database that needs a full scan, because any of its keys may have changed or the cluster may have extra keys (extra-keys.ts). */
interface PendingScan {
  readonly needsRecopy: boolean;
  readonly position: StreamPosition;
  readonly queuedAtMs: number;
}

export class Copier {
  readonly pendingKeys = new PendingKeys();
  /** The keys that the cluster rejected, each with the reason. They are missing or out of date in the cluster. */
  readonly refusedKeys = new Map<string, string>();
  copiedCount = 0;
  deletedCount = 0;
  /** While this is true, no new copy starts. */
  isPaused = true;
  readonly #options: CopierOptions;
  readonly #pendingScans = new Map<number, PendingScan>();
  /** The names of the large collections that have already been copied in full. */
  #largeKeyIds = new Set<string>();
  #workerCount = 0;
  /** The error that currently blocks new copies. */
  failure: unknown;
  #isStopped = false;

  constructor(options: CopierOptions) {
    this.#options = options;
  }

  /** The replication position and time of the oldest change that has not been copied yet. */
  get oldestChange(): Pick<PendingScan, 'position' | 'queuedAtMs'> | undefined {
    return [this.pendingKeys.oldest, ...this.#pendingScans.values()]
      .filter((scan) => scan !== undefined)
      .toSorted((left, right) => left.position.offset - right.position.offset)[0];
  }

  /** Whether all work up to `offset` is done. That includes `offset` itself, where keys may be queued without a change. */
  hasCopiedThrough(offset: number): boolean {
    return (this.oldestChange?.position.offset ?? Infinity) > offset;
  }

  /**
   * Marks databases for a full scan, which looks for extra keys in the cluster. With `needsRecopy`, all keys in these databases are also
   * copied again.
   */
  scheduleScan(
    databases: Iterable<number>,
    { needsRecopy, position }: Omit<PendingScan, 'queuedAtMs'>,
  ): void {
    for (const database of databases) {
      const existing = this.#pendingScans.get(database);
      const earliestScan = existing ?? { position, queuedAtMs: performance.now() };
      this.#pendingScans.set(database, {
        ...earliestScan,
        needsRecopy: needsRecopy || existing?.needsRecopy === true,
      });
    }
    if (needsRecopy) this.#largeKeyIds = new Set();
  }

  /** Copies keys until `stop` is called. Rejects on an error that is not retryable. */
  async run(): Promise<void> {
    while (!this.#isStopped) {
      if (this.#workerCount === 0) {
        if (this.failure !== undefined) {
          await this.recover(this.failure);
          this.failure = undefined;
        } else if (!this.isPaused && this.#pendingScans.size > 0)
          await this.#runScans().catch((error: unknown) => void (this.failure = error));
      }
      while (this.#workerCount < concurrencyMax) {
        const next = this.#takeNext();
        if (next === undefined) break;
        void this.#runWorker(next);
      }
      await sleep(pollIntervalMs);
    }
    await this.pause();
  }

  /** Prevents new copies from starting, and waits for the copies in flight. */
  async pause(): Promise<void> {
    this.isPaused = true;
    while (this.#workerCount > 0) await sleep(pollIntervalMs);
  }

  /** Discards all pending work and all refusals, before a full sync writes every key again. */
  clear(): void {
    this.refusedKeys.clear();
    this.pendingKeys.clear();
    this.#pendingScans.clear();
    this.#largeKeyIds = new Set();
  }

  isPending(key: RedisKey): boolean {
    return this.pendingKeys.has(key) || this.#pendingScans.has(key.database);
  }

  stop(): void {
    this.#isStopped = true;
  }

  recordRefusal(keyId: string, reason: string): void {
    if (this.refusedKeys.get(keyId) !== reason) printDiagnostic(`${formatKeyId(keyId)}: ${reason}`);
    this.refusedKeys.set(keyId, reason);
  }

  #takeNext(): PendingKey | undefined {
    const isBlocked =
      this.isPaused || this.#isStopped || this.failure !== undefined || this.#pendingScans.size > 0;
    return isBlocked ? undefined : this.pendingKeys.take(performance.now());
  }

  /** Copies pending keys one at a time, until none is ready. */
  async #runWorker(first: PendingKey): Promise<void> {
    this.#workerCount++;
    for (let next: PendingKey | undefined = first; next !== undefined; next = this.#takeNext()) {
      const startedMs = performance.now();
      try {
        await this.#copy(next);
        const nowMs = performance.now();
        this.pendingKeys.markCopied(next, { nowMs, durationMs: nowMs - startedMs });
      } catch (error) {
        this.pendingKeys.requeue(next);
        this.failure ??= error;
      }
    }
    this.#workerCount--;
  }

  async #copy(pendingKeys: PendingKey): Promise<void> {
    const { keyId, key } = pendingKeys;
    try {
      if (key === librariesKey) await this.#copyLibraries();
      else {
        const kind = await this.#copyKey(pendingKeys, key);
        if (kind === 'copied') this.copiedCount++;
        if (kind === 'deleted') this.deletedCount++;
      }
      this.refusedKeys.delete(keyId);
    } catch (error) {
      // Unavailability is temporary, so retry the key instead of recording it as rejected.
      if (error instanceof KeyUnavailableError) throw new CommandFailure(error.message, { cause: error });
      if (!(error instanceof KeyRefusedError)) throw error;
      if (key !== librariesKey) await this.#options.ownership.releaseIfMissing(key);
      this.recordRefusal(keyId, error.message);
    }
  }

  async #copyKey(pendingKeys: PendingKey, key: RedisKey): Promise<CopyOutcome['kind']> {
    const { server, source, node, ownership } = this.#options;
    const { keyId, elements } = pendingKeys;
    await ownership.claim(key);
    const mayRemove = (): Promise<boolean> => this.#mayRemove(key.database);
    // A database flush replaces `#largeKeyIds`. Capture the current set, so that a copy that started before the flush does not add its key to the
    // new set.
    const largeKeyIds = this.#largeKeyIds;
    if (elements !== undefined && largeKeyIds.has(keyId)) {
      const { sender } = node;
      if (await copyElements({ server, sender, mayRemove }, key, elements)) return 'copied';
    }
    largeKeyIds.delete(keyId);
    const { kind, collectionBytes } = await copyKey({ source, node, mayRemove }, key);
    if (collectionBytes >= largeBytesMin) largeKeyIds.add(keyId);
    if (kind === 'deleted' || kind === 'absent') ownership.release(key);
    return kind;
  }

  /**
   * Whether a key that is missing on the source server may be deleted from the cluster. False if the key's database may have been flushed,
   * because the full scan then decides which keys to delete.
   */
  async #mayRemove(database: number): Promise<boolean> {
    await this.#options.waitUntilCaughtUp();
    return !this.#pendingScans.has(database);
  }

  async #copyLibraries(): Promise<void> {
    const { server, node, ownership, deleteExtra } = this.#options;
    for (const name of await ownership.checkLibraries()) ownership.ownLibraries.add(name);
    const dump = await dumpLibraries(server);
    await node.sender.runIdempotent(0, 'FUNCTION', 'RESTORE', dump, deleteExtra ? 'FLUSH' : 'REPLACE');
  }

  /** Queues the keys that may have changed in the databases marked for a full scan. */
  async #runScans(): Promise<void> {
    const { server, source, extraKeys } = this.#options;
    const scans = new Map(this.#pendingScans);
    const position = this.oldestChange?.position ?? { offset: 0, database: 0 };
    for (const database of (await source.fetchKeyCounts()).keys())
      if (scans.get(database)?.needsRecopy === true)
        for await (const keys of scanServerKeys(server, database))
          for (const key of keys) this.pendingKeys.add(key, position);
    for (const key of await extraKeys.findKeysToDelete(new Set(scans.keys())))
      this.pendingKeys.add(key, position);
    for (const [database, scan] of scans)
      if (this.#pendingScans.get(database) === scan) this.#pendingScans.delete(database);
  }

  /**
   * Recovers from an error: pauses briefly, then switches to another cluster node unless the error is a `ConnectionLostError`. Rethrows errors
   * that are not retryable.
   */
  async recover(error: unknown): Promise<void> {
    const isFinal = error instanceof UnconfirmedLossError || error instanceof SlotMigrationError;
    if (isFinal || !(error instanceof CommandFailure)) throw error;
    this.#options.onRetryableError(error);
    await sleep(retryMs);
    if (!(error instanceof ConnectionLostError)) await this.#options.node.failOver();
  }
}
