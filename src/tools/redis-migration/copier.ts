/**
 * Copies the current values of changed keys from a Redis server to the cluster, many keys concurrently. A slow key, such as a large list,
 * does not delay the others.
 */

import { setTimeout as sleep } from 'node:timers/promises';

import { CommandFailure } from '../../program/command-failure.ts';
import { printDiagnostic } from '../../program/terminal.ts';
import { KeyRefused, KeyUnavailable } from '../retrying-client.ts';
import { copyElements } from './changed-elements.ts';
import type { DatabaseClients } from './database-clients.ts';
import { LossUnconfirmed, type ExtraKeys } from './extra-keys.ts';
import { copyKey, type KeySource } from './key-source.ts';
import { keysInServer } from './names.ts';
import type { NodeClients } from './node-clients.ts';
import { PendingKeys, type PendingKey, type StreamPlace } from './pending-keys.ts';
import { ConnectionLost, KeyElsewhere } from './redis-client.ts';
import { RedisError } from './resp.ts';
import { libraries, shownNameOf, type RedisKey } from './store-keys.ts';

const pauseMs = 20;
const retryMs = 300;
const keysAtOnce = 128;
/** A collection of at least this size is copied in full only once. After that, only its changed elements are copied. */
const longBytes = 64 * 1024;

export interface CopierOptions {
  readonly server: DatabaseClients;
  readonly source: KeySource;
  readonly node: NodeClients;
  readonly extra: ExtraKeys;
  /** Whether to delete function libraries from the cluster if they do not exist on the source server. */
  readonly deletes: boolean;
  /** Resolves once the replication stream has been read up to the server's position at the time of the call. */
  readonly caughtUp: () => Promise<void>;
  readonly onTrouble: (error: Error) => void;
}

/** A database that needs a full scan, because any of its keys may have changed or the cluster may have extra keys (extra-keys.ts). */
interface Unsure {
  readonly isChanged: boolean;
  readonly since: StreamPlace;
  readonly sinceMs: number;
}

export class Copier {
  readonly pending = new PendingKeys();
  /** The keys that the cluster rejected, each with the reason. They are missing or out of date in the cluster. */
  readonly refused = new Map<string, string>();
  copied = 0;
  /** While this is true, no new copy starts. */
  isPaused = true;
  readonly #options: CopierOptions;
  readonly #unsure = new Map<number, Unsure>();
  /** The names of the large collections that have already been copied in full. */
  #long = new Set<string>();
  #copying = 0;
  /** The error that currently blocks new copies. */
  failure: unknown;
  #isStopped = false;

  constructor(options: CopierOptions) {
    this.#options = options;
  }

  /** The replication position and time of the oldest change that has not been copied yet. */
  get oldest(): Pick<Unsure, 'since' | 'sinceMs'> | undefined {
    return [this.pending.oldest, ...this.#unsure.values()]
      .filter((each) => each !== undefined)
      .toSorted((one, other) => one.since.offset - other.since.offset)[0];
  }

  /**
   * Marks databases for a full scan, which looks for extra keys in the cluster. With `isChanged`, all keys in these databases are also
   * copied again.
   */
  doubt(indexes: Iterable<number>, { isChanged, since }: Omit<Unsure, 'sinceMs'>): void {
    for (const index of indexes) {
      const held = this.#unsure.get(index);
      const first = held ?? { since, sinceMs: performance.now() };
      this.#unsure.set(index, { ...first, isChanged: isChanged || held?.isChanged === true });
    }
    if (isChanged) this.#long = new Set();
  }

  /** Copies keys until `stop` is called. Rejects on an error that is not retryable. */
  async run(): Promise<void> {
    while (!this.#isStopped) {
      if (this.#copying === 0) {
        if (this.failure !== undefined) {
          await this.recover(this.failure);
          this.failure = undefined;
        } else if (!this.isPaused && this.#unsure.size > 0)
          await this.#sweep().catch((error: unknown) => void (this.failure = error));
      }
      while (this.#copying < keysAtOnce) {
        const next = this.#next();
        if (next === undefined) break;
        void this.#copyFrom(next);
      }
      await sleep(pauseMs);
    }
    await this.pause();
  }

  /** Prevents new copies from starting, and waits for the copies in flight. */
  async pause(): Promise<void> {
    this.isPaused = true;
    while (this.#copying > 0) await sleep(pauseMs);
  }

  /** Discards all pending work. */
  clear(): void {
    this.pending.clear();
    this.#unsure.clear();
    this.#long = new Set();
  }

  isPending(key: RedisKey): boolean {
    return this.pending.has(key) || this.#unsure.has(key.database);
  }

  stop(): void {
    this.#isStopped = true;
  }

  refuse(name: string, reason: string): void {
    if (this.refused.get(name) !== reason) printDiagnostic(`${shownNameOf(name)}: ${reason}`);
    this.refused.set(name, reason);
  }

  #next(): PendingKey | undefined {
    const isWaiting = this.isPaused || this.#isStopped || this.failure !== undefined || this.#unsure.size > 0;
    return isWaiting ? undefined : this.pending.take(performance.now());
  }

  /** Copies pending keys one at a time, until none is ready. */
  async #copyFrom(first: PendingKey): Promise<void> {
    this.#copying++;
    for (let next: PendingKey | undefined = first; next !== undefined; next = this.#next()) {
      const startedMs = performance.now();
      try {
        await this.#copy(next);
        const nowMs = performance.now();
        this.pending.done(next, { nowMs, tookMs: nowMs - startedMs });
      } catch (error) {
        this.pending.putBack(next);
        this.failure ??= error;
      }
    }
    this.#copying--;
  }

  async #copy(pending: PendingKey): Promise<void> {
    const { name, key } = pending;
    try {
      if (key === libraries) await this.#copyLibraries();
      else {
        await this.#copyKey(pending, key);
        this.copied++;
      }
      this.refused.delete(name);
    } catch (error) {
      // The key belongs to another Redis Cluster shard. The process that follows that shard copies it.
      if (error instanceof KeyElsewhere) return;
      // Unavailability is temporary, so retry the key instead of recording it as rejected.
      if (error instanceof KeyUnavailable) throw new CommandFailure(error.message, { cause: error });
      if (!(error instanceof KeyRefused)) throw error;
      this.refuse(name, error.message);
    }
  }

  async #copyKey(pending: PendingKey, key: RedisKey): Promise<void> {
    const { server, source, node } = this.#options;
    const { name, elements } = pending;
    const mayRemove = (): Promise<boolean> => this.#mayRemove(key.database);
    // A database flush replaces `#long`. Capture the current set, so that a copy that started before the flush does not add its key to the
    // new set.
    const long = this.#long;
    if (elements !== undefined && long.has(name)) {
      const { sender } = node;
      if (await copyElements({ server, sender, mayRemove }, key, elements)) return;
    }
    long.delete(name);
    if ((await copyKey({ source, node, mayRemove }, key)) >= longBytes) long.add(name);
  }

  /**
   * Whether a key that is missing on the source server may be deleted from the cluster. False if the key's database may have been flushed,
   * because the full scan then decides which keys to delete.
   */
  async #mayRemove(database: number): Promise<boolean> {
    await this.#options.caughtUp();
    return !this.#unsure.has(database);
  }

  async #copyLibraries(): Promise<void> {
    const { server, node, deletes } = this.#options;
    const dump = await (await server.in(0)).call('FUNCTION', 'DUMP');
    if (!Buffer.isBuffer(dump))
      throw new KeyRefused(dump instanceof RedisError ? dump.message : 'unexpected reply to FUNCTION DUMP');
    await node.sender.repeatable(0, 'FUNCTION', 'RESTORE', dump, deletes ? 'FLUSH' : 'REPLACE');
  }

  /** Queues the keys that may have changed in the databases marked for a full scan. */
  async #sweep(): Promise<void> {
    const { server, source, extra } = this.#options;
    const unsure = new Map(this.#unsure);
    const since = this.oldest?.since ?? { offset: 0, database: 0 };
    for (const database of (await source.sizes()).keys())
      if (unsure.get(database)?.isChanged === true)
        for await (const keys of keysInServer(server, database))
          for (const key of keys) this.pending.add(key, since);
    for (const key of await extra.find(new Set(unsure.keys()))) this.pending.add(key, since);
    for (const [database, each] of unsure)
      if (this.#unsure.get(database) === each) this.#unsure.delete(database);
  }

  /**
   * Recovers from an error: pauses briefly, then switches to another cluster node unless the error is a `ConnectionLost`. Rethrows errors
   * that are not retryable.
   */
  async recover(error: unknown): Promise<void> {
    if (!(error instanceof CommandFailure) || error instanceof LossUnconfirmed) throw error;
    this.#options.onTrouble(error);
    await sleep(retryMs);
    if (!(error instanceof ConnectionLost)) await this.#options.node.move();
  }
}
