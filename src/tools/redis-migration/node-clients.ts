/** The HTTP and Redis clients for one node of a cluster. If the node stops responding, they fail over to another one. */

import { setTimeout as sleep } from 'node:timers/promises';

import { CommandFailure } from '../../program/command-failure.ts';
import { KeyRefusedError, RetryingClient } from '../retrying-client.ts';
import { DatabaseClients } from './database-clients.ts';
import { ServerBusyError, type RedisServer } from './redis-client.ts';
import { CommandSender } from './command-sender.ts';

/** The default time to keep retrying on one node before failing over. */
const retryTimeoutMsDefault = 5_000;
const retryMs = 300;
/** Maximum attempts per request. If no node responds, these attempts take about 30 s in total. */
const attemptsMax = 100;

export interface NodeOptions {
  /** Finds a responsive node. Called again whenever the current node stops responding. */
  readonly findNode: () => Promise<RedisServer>;
  /** How long to keep retrying on one node before failing over. */
  readonly retryTimeoutMs?: number;
}

export class NodeClients implements Disposable {
  readonly #options: NodeOptions;
  client: RetryingClient;
  sender: CommandSender;
  redisClients: DatabaseClients;
  /** The node's clock minus the local clock. */
  clockAheadMs = 0;
  #isDisposed = false;
  #pendingFailover: Promise<void> | undefined;

  private constructor(options: NodeOptions, node: RedisServer) {
    this.#options = options;
    [this.client, this.sender, this.redisClients] = this.#createClients(node);
  }

  /** Connects to a node. If the node does not respond, this throws instead of failing over, since the address may be wrong. */
  static async open(options: NodeOptions): Promise<NodeClients> {
    const clients = new NodeClients(options, await options.findNode());
    try {
      await clients.redisClients.get(0);
      // Fail early if the node requires authentication: this request's error explains how to supply credentials.
      await clients.client.send({ method: 'GET', path: '/keys?limit=1' });
      clients.clockAheadMs = await clients.redisClients.measureClockOffsetMs();
      return clients;
    } catch (error) {
      clients[Symbol.dispose]();
      throw error;
    }
  }

  /** Fails over to another node, if any responds. Requests in flight to the previous node fail. */
  async failOver(): Promise<void> {
    await (this.#pendingFailover ??= this.#switchNode().finally(() => (this.#pendingFailover = undefined)));
  }

  /** Retries `work` until it gets a reply, failing over to other nodes if necessary. `work` must be idempotent. */
  async withFailover<Result>(work: (node: this) => Promise<Result>): Promise<Result> {
    for (let attempt = 1; ; attempt++) {
      const { client } = this;
      try {
        return await work(this);
      } catch (error) {
        const isTransient = error instanceof CommandFailure && !(error instanceof KeyRefusedError);
        if (!isTransient || attempt === attemptsMax || this.#isDisposed) throw error;
        await sleep(retryMs);
        // A concurrent request may have failed over already.
        if (!(error instanceof ServerBusyError) && this.client === client) await this.failOver();
      }
    }
  }

  async #switchNode(): Promise<void> {
    let node: RedisServer;
    try {
      node = await this.#options.findNode();
    } catch (error) {
      if (error instanceof CommandFailure) return;
      throw error;
    }
    // Nothing would close new clients, so they would keep the process alive.
    if (this.#isDisposed) return;
    this.#closeClients();
    [this.client, this.sender, this.redisClients] = this.#createClients(node);
  }

  [Symbol.dispose](): void {
    this.#isDisposed = true;
    this.#closeClients();
  }

  #closeClients(): void {
    for (const client of [this.client, this.sender, this.redisClients]) client[Symbol.dispose]();
  }

  #createClients(node: RedisServer): [RetryingClient, CommandSender, DatabaseClients] {
    const { retryTimeoutMs = retryTimeoutMsDefault } = this.#options;
    return [
      new RetryingClient(node.address, retryTimeoutMs),
      new CommandSender(node, { retryTimeoutMs }),
      new DatabaseClients(node),
    ];
  }
}
