/** Connections to a Redis server, one per database. They are opened on demand and reopened when lost. */

import { formatAddress } from '../../program/address.ts';
import { UsageFailure } from '../../program/command-failure.ts';
import { ConnectionLostError, RedisClient, type RedisServer } from './redis-client.ts';
import { KeyScope } from './key-scope.ts';
import { parseInfo } from './server-state.ts';

/** The database number is out of range on this server. */
export class NoSuchDatabaseError extends Error {}

export class DatabaseClients implements Disposable {
  readonly scope: KeyScope;
  readonly #server: RedisServer;
  readonly #clients = new Map<number, Promise<RedisClient>>();
  /** The `run_id` that the server must have; undefined to accept any server process. */
  runId: string | undefined;

  constructor(server: RedisServer, scope = KeyScope.whole) {
    this.#server = server;
    this.scope = scope;
  }

  /** Restricts connections to the server process with this `run_id`, because a restarted or replaced server may have lost its keys. */
  pinToRunId(runId: string): void {
    if (runId === this.runId) return;
    this[Symbol.dispose]();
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

  /** The server's clock minus the local clock. */
  async measureClockOffsetMs(): Promise<number> {
    const client = await this.get(0);
    const sentAtMs = Date.now();
    const time = await client.callOrThrow('TIME');
    const [seconds = 0, microseconds = 0] = Array.isArray(time) ? time.map(Number) : [];
    return Math.round(1000 * seconds + microseconds / 1000 - (sentAtMs + Date.now()) / 2);
  }

  [Symbol.dispose](): void {
    for (const client of this.#clients.values())
      client.then(
        (openClient) => openClient[Symbol.dispose](),
        () => undefined,
      );
    this.#clients.clear();
  }

  async #open(database: number): Promise<RedisClient> {
    const runId = this.runId;
    const client = await RedisClient.connect(this.#server);
    try {
      if (
        runId !== undefined &&
        parseInfo(String(await client.callOrThrow('INFO', 'server'))).runId !== runId
      )
        throw new ConnectionLostError(`${formatAddress(this.#server.address)} has restarted.`);
      if (database !== 0) await selectDatabase(client, database);
      return client;
    } catch (error) {
      client[Symbol.dispose]();
      throw error;
    }
  }
}

async function selectDatabase(client: RedisClient, database: number): Promise<void> {
  try {
    await client.callOrThrow('SELECT', String(database));
  } catch (error) {
    const isMissing = error instanceof UsageFailure && /out of range|in cluster mode/.test(error.message);
    throw isMissing ? new NoSuchDatabaseError(error.message) : error;
  }
}
