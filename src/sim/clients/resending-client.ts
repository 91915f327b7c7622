/** A Redis client that reconnects after a lost connection and resends, as most libraries do by default. It never resends after a reply. */

import { noReply, type RedisCommand, type SimRedisClient } from './sim-redis-client.ts';

/** ioredis and Lettuce resend the unanswered commands, and redis-py and go-redis the whole pipeline. */
export const resendPolicies = ['unanswered', 'pipeline'] as const;
export type ResendPolicy = (typeof resendPolicies)[number];

export class ResendingClient {
  readonly #connect: () => SimRedisClient | undefined;
  readonly #policy: ResendPolicy;
  #connection: SimRedisClient | undefined;

  constructor(connect: () => SimRedisClient | undefined, policy: ResendPolicy) {
    this.#connect = connect;
    this.#policy = policy;
  }

  /** Resolves to the last reply to each command. That is `noReply` only if the client cannot connect. */
  async pipeline(commands: readonly RedisCommand[]): Promise<unknown[]> {
    if (this.#connection?.isClosed !== false) this.#connection = this.#connect();
    if (this.#connection === undefined) return commands.map(() => noReply);
    const replies = await this.#connection.pipeline(commands);
    if (!replies.includes(noReply)) return replies;
    const keptCount = this.#policy === 'pipeline' ? 0 : replies.indexOf(noReply);
    return [...replies.slice(0, keptCount), ...(await this.pipeline(commands.slice(keptCount)))];
  }

  close(): void {
    this.#connection?.close();
  }
}
