/** A pool of Redis connections that never retries a command. Replies have the form that `MixedCluster.sendRedis` requires. */

import { setTimeout as sleep } from 'node:timers/promises';

import { Redis, type RedisOptions } from 'ioredis';

import { formatAddress, type Address } from '../../../src/program/address.ts';
import { errorMessageOf } from '../../../src/core/errors.ts';

/** How a client logs in; empty for a cluster without TLS and users. */
export type RedisAccess = Pick<RedisOptions, 'tls' | 'username' | 'password'>;

export class RedisConnections {
  readonly #timeoutMs: number;
  readonly #access: RedisAccess;
  /** Idle connections, by address. */
  readonly #idle = new Map<string, Redis[]>();

  constructor(timeoutMs: number, access: RedisAccess = {}) {
    this.#access = access;
    this.#timeoutMs = timeoutMs;
  }

  /** Sends commands in sequence on one connection, and resolves to the last reply. Only the last command may modify data. Never rejects. */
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
      // Discard the connection, since it may be inside a transaction or may still receive the reply.
      redis.disconnect();
      return { error: `${isSent ? 'UNKNOWN' : 'TRYAGAIN'} ${errorMessageOf(error)}` };
    }
  }

  close(): void {
    for (const redis of [...this.#idle.values()].flat()) redis.disconnect();
  }

  /** Connects with a timeout, because a paused node accepts the TCP connection but never replies. */
  async #connect(redis: Redis): Promise<void> {
    const late = sleep(this.#timeoutMs, 'late', { ref: false });
    if ((await Promise.race([redis.connect(), late])) === 'late') throw new Error('no connection in time');
  }

  #create({ host, port }: Address): Redis {
    const redis = new Redis({
      host,
      port,
      ...this.#access,
      lazyConnect: true,
      retryStrategy: () => null,
      enableOfflineQueue: false,
      enableReadyCheck: false,
      disableClientInfo: true,
      commandTimeout: this.#timeoutMs,
    });
    // Ignore error events, since the affected command also rejects.
    return redis.on('error', () => undefined);
  }
}
