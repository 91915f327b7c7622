/** Redis connections that send no command twice, with replies in the form that `MixedCluster.redis` asks for. */

import { setTimeout as sleep } from 'node:timers/promises';

import { Redis } from 'ioredis';

import { formatAddress, type Address } from '../../../src/program/address.ts';
import { errorMessageOf } from '../../../src/core/errors.ts';

export class RedisConnections {
  readonly #timeoutMs: number;
  /** Connections without a request, by address. */
  readonly #idle = new Map<string, Redis[]>();

  constructor(timeoutMs: number) {
    this.#timeoutMs = timeoutMs;
  }

  /** Sends commands one after the other over one connection. Only the last one may have an effect. Never rejects. */
  async send(address: Address, commands: readonly (readonly string[])[]): Promise<unknown> {
    const idle = this.#idle.get(formatAddress(address)) ?? [];
    this.#idle.set(formatAddress(address), idle);
    let redis = idle.pop();
    while (redis !== undefined && redis.status !== 'ready') redis = idle.pop();
    redis ??= this.#create(address);
    let sent = 0;
    try {
      if (redis.status === 'wait') await this.#connect(redis);
      let reply: unknown;
      for (const [name = '', ...words] of commands) {
        sent++;
        reply = await redis.call(name, ...words);
      }
      idle.push(redis);
      return reply;
    } catch (error) {
      const isSent = sent === commands.length;
      if (isSent && error instanceof Error && error.name === 'ReplyError') {
        idle.push(redis);
        return { error: error.message };
      }
      // The connection may be in a transaction, or still get the reply.
      redis.disconnect();
      return { error: `${isSent ? 'UNKNOWN' : 'TRYAGAIN'} ${errorMessageOf(error)}` };
    }
  }

  close(): void {
    for (const redis of [...this.#idle.values()].flat()) redis.disconnect();
  }

  /** A paused node accepts the connection, and then says nothing. */
  async #connect(redis: Redis): Promise<void> {
    const late = sleep(this.#timeoutMs, 'late', { ref: false });
    if ((await Promise.race([redis.connect(), late])) === 'late') throw new Error('no connection in time');
  }

  #create({ host, port }: Address): Redis {
    const redis = new Redis({
      host,
      port,
      lazyConnect: true,
      retryStrategy: () => null,
      enableOfflineQueue: false,
      enableReadyCheck: false,
      disableClientInfo: true,
      commandTimeout: this.#timeoutMs,
    });
    // The command that meets an error rejects too.
    return redis.on('error', () => undefined);
  }
}
