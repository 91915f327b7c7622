/** Connections to a Redis server, one per database. They are opened on demand and reopened when lost. */

import { formatAddress } from '../../program/address.ts';
import { CommandFailure } from '../../program/command-failure.ts';
import { isClusterEnabled, ShardSlots } from './cluster-shard.ts';
import {
  ConnectionLostError,
  RedisClient,
  ServerBusyError,
  SlotMigrationError,
  type RedisServer,
} from './redis-client.ts';
import { KeyScope } from './key-scope.ts';
import { RedisError } from './resp.ts';
import { parseInfo, type ServerState } from './server-state.ts';

/** The database number is out of range on this server. */
export class NoSuchDatabaseError extends Error {}

export class DatabaseClients implements Disposable {
  readonly scope: KeyScope;
  readonly #server: RedisServer;
  readonly #clients = new Map<number, Promise<RedisClient>>();
  /** The `run_id` that the server must have; undefined to accept any server process. */
  runId: string | undefined;
  #isDisposed = false;
  #slots: Promise<ShardSlots> | undefined;

  constructor(server: RedisServer, scope = KeyScope.whole) {
    this.#server = server;
    this.scope = scope;
  }

  /** Restricts connections to the server process with this `run_id`, because a restarted or replaced server may have lost its keys. */
  pinToRunId(runId: string): void {
    if (runId === this.runId) return;
    this.#closeAll();
    this.runId = runId;
  }

  /** Returns the client for a database, by its number in the cluster. Rejects with `ConnectionLostError`, or with `NoSuchDatabaseError`. */
  async get(clusterDatabase: number): Promise<RedisClient> {
    // Commands without keys use database 0, even if it is outside the scope.
    const database = this.scope.toServerDatabase(clusterDatabase) ?? 0;
    const cached = this.#clients.get(database);
    // Discard a connection that has closed, for example after a minute of idleness.
    if (cached !== undefined && (await cached).isClosed && this.#clients.get(database) === cached)
      this.#clients.delete(database);
    const client = this.#clients.get(database) ?? this.#open(database);
    this.#clients.set(database, client);
    try {
      return await client;
    } catch (error) {
      if (this.#clients.get(database) === client) this.#clients.delete(database);
      throw error;
    }
  }

  /** The server's hash slots at the first call. The keys of other slots belong to other shards, and the server is not asked for them. */
  getSlots(): Promise<ShardSlots> {
    return (this.#slots ??= this.#fetchSlots().catch((error: unknown) => {
      this.#slots = undefined;
      throw error;
    }));
  }

  /** Throws `SlotMigrationError` unless the server still has the slots of `getSlots`. */
  async checkSlots(): Promise<void> {
    const slots = await this.getSlots();
    if (slots !== ShardSlots.standalone && (await this.#fetchSlots()).id !== slots.id)
      throw new SlotMigrationError(`the slots of ${formatAddress(this.#server.address)} have changed`);
  }

  /** Throws `ServerBusyError` if the server is a replica that has lost its master, since its data may be stale. */
  async fetchReplicationState(): Promise<ServerState> {
    const state = parseInfo(String(await (await this.get(0)).callOrThrow('INFO', 'replication')));
    if (!state.hasLostMaster) return state;
    throw new ServerBusyError(
      `${formatAddress(this.#server.address)} is a replica that has lost its master, so it may lack writes.`,
    );
  }

  /** The server's clock minus the local clock. */
  async measureClockOffsetMs(): Promise<number> {
    const client = await this.get(0);
    const sentAtMs = Date.now();
    const [seconds = 0, microseconds = 0] = (await client.callForList('TIME')).map(Number);
    return Math.round(1000 * seconds + microseconds / 1000 - (sentAtMs + Date.now()) / 2);
  }

  [Symbol.dispose](): void {
    this.#isDisposed = true;
    this.#closeAll();
  }

  #closeAll(): void {
    for (const client of this.#clients.values())
      client.then(
        (openClient) => openClient[Symbol.dispose](),
        () => undefined,
      );
    this.#clients.clear();
  }

  async #fetchSlots(): Promise<ShardSlots> {
    const client = await this.get(0);
    if (!(await isClusterNode(client))) return ShardSlots.standalone;
    return ShardSlots.parse(String(await client.callOrThrow('CLUSTER', 'NODES')));
  }

  async #open(database: number): Promise<RedisClient> {
    // Nothing would close the connection, so it would keep the process alive.
    if (this.#isDisposed)
      throw new CommandFailure(`The connections to ${formatAddress(this.#server.address)} are closed.`);
    const runId = this.runId;
    const client = await RedisClient.connect(this.#server);
    try {
      if (
        runId !== undefined &&
        parseInfo(String(await client.callOrThrow('INFO', 'server'))).runId !== runId
      )
        throw new ConnectionLostError(`${formatAddress(this.#server.address)} has restarted.`);
      // Otherwise a Redis Cluster replica redirects every read, and a failover can make any master a replica.
      if (this.#server.isSource === true && (await isClusterNode(client)))
        await client.callOrThrow('READONLY');
      if (database !== 0) await selectDatabase(client, database);
      return client;
    } catch (error) {
      client[Symbol.dispose]();
      throw error;
    }
  }
}

async function isClusterNode(client: RedisClient): Promise<boolean> {
  return isClusterEnabled(String(await client.callOrThrow('INFO', 'cluster')));
}

async function selectDatabase(client: RedisClient, database: number): Promise<void> {
  const reply = await client.callExpecting(/out of range|in cluster mode/, ['SELECT', String(database)]);
  if (reply instanceof RedisError) throw new NoSuchDatabaseError(reply.message);
}
