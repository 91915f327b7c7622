/**
 * Redis clients that check a cluster after some of its machines have slept. The faults of a woken node last only until the next heartbeat,
 * or show only as errors, so the random workloads and their checkers miss them.
 */

import type { Violation } from '../checkers/violation.ts';
import type { World } from '../kernel/simulation.ts';
import type { SimNode } from '../sim-node.ts';
import { findErrorText } from './sim-redis-client.ts';
import type { SimRedis } from './sim-redis.ts';

const second = 1_000_000;
/** From this time after waking, every request must succeed. */
export const recoveryMicros = 5 * second;
const ttlMs = 6_000;
/** Locks and sessions are checked this long before their TTL ends. It is above the skew of the clocks, and below the shortest sleep. */
const ttlMarginMicros = 800_000;
const checkTimeoutMicros = 200_000;

/** A check that is prepared before the machines wake, and run afterwards. */
type LaterCheck = (node: SimNode) => Promise<void>;

export class WakeProbes {
  readonly violations: Violation[] = [];
  requestCount = 0;
  acknowledgedCount = 0;
  readonly #world: World;
  readonly #redis: SimRedis;
  #keyCount = 0;

  constructor(world: World, redis: SimRedis) {
    this.#world = world;
    this.#redis = redis;
  }

  /** Sends one command on a new connection, which it closes after the reply or the timeout. */
  async call(node: SimNode, command: string, timeoutMicros = 2.5 * second): Promise<unknown> {
    const client = this.#redis.connect(node);
    if (client === undefined) return { error: `${node.id} is down` };
    const cancelTimeout = this.#world.scheduler.after(timeoutMicros, () => client.close());
    const reply = await client.call(command.split(' '));
    cancelTimeout();
    client.close();
    this.requestCount++;
    if (findErrorText(reply) === undefined) this.acknowledgedCount++;
    return reply;
  }

  /** Takes a lock through `node`, and tries to take it again through `rival` shortly before its TTL ends. */
  async checkLock({ node, rival }: Record<'node' | 'rival', SimNode>): Promise<void> {
    const key = this.#createKey('lock');
    if (!(await this.#setAndWait(node, `SET ${key} first NX`))) return;
    this.#world.coverage.count('sleep.locks');
    if ((await this.call(rival, `SET ${key} second NX`, checkTimeoutMicros)) === 'OK')
      this.#report('locks-exclude', key, `${rival.id} granted a lock that was still held through ${node.id}`);
  }

  /** Like `checkLock`, for a plain write with a TTL. */
  async checkSession({ node, rival }: Record<'node' | 'rival', SimNode>): Promise<void> {
    const key = this.#createKey('session');
    if (!(await this.#setAndWait(node, `SET ${key} user`))) return;
    if ((await this.call(rival, `GET ${key}`, checkTimeoutMicros)) === null)
      this.#report('values-expire-on-time', key, `a value that was set through ${node.id} expired early`);
  }

  /** Every kind of request must succeed on each node, and the nodes must name the same master. */
  async checkServing(nodes: readonly SimNode[]): Promise<void> {
    const checkNode = async (node: SimNode): Promise<string> => {
      const key = this.#createKey('probe');
      for (const command of [`SET ${key} 1`, `GET ${key}`, `INCR ${key}`, `PEXPIRE ${key} ${ttlMs}`]) {
        const error = findErrorText(await this.call(node, command));
        if (error !== undefined)
          this.#report('everything-is-served', key, `${command} failed on ${node.id}: ${error}`);
      }
      return JSON.stringify(await this.call(node, 'SENTINEL get-master-addr-by-name mymaster'));
    };
    const masters = new Set(await Promise.all(nodes.map(checkNode)));
    if (masters.size > 1 || ![...masters].every((master) => master.startsWith('[')))
      this.#report('everything-is-served', undefined, `the sentinels name ${[...masters].join(' and ')}`);
  }

  /** Stores a value that expires during any sleep. The check requires that it is gone. */
  async storeExpiring(writer: SimNode): Promise<LaterCheck> {
    const key = this.#createKey('expiring');
    await this.call(writer, `SET ${key} value PX 300`);
    return async (node) => {
      if ((await this.call(node, `GET ${key}`)) === 'value')
        this.#report('values-expire-on-time', key, `${node.id} returned an expired value`);
    };
  }

  /** Caches a key with client tracking. The check changes the key, and requires an invalidation or a closed connection. */
  async trackKey(tracker: SimNode): Promise<LaterCheck> {
    const key = this.#createKey('cached');
    const client = this.#redis.connect(tracker);
    for (const command of ['HELLO 3', 'CLIENT TRACKING on', `GET ${key}`])
      await client?.callRaw(command.split(' '));
    let pushCount = 0;
    if (client?.session !== undefined) client.session.push = () => void pushCount++;
    return async (node) => {
      const reply = await this.call(node, `SET ${key} changed`);
      await this.#world.sleep(recoveryMicros);
      if (reply === 'OK' && pushCount === 0 && client?.isClosed === false)
        this.#report(
          'tracked-keys-are-invalidated',
          key,
          `${tracker.id} left a stale value in a client's cache`,
        );
      client?.close();
    };
  }

  /** Gives up on a write through `sleeper`, and writes again through `awake`. The check requires the second value. */
  async abandonWrite(
    command: 'SET' | 'GETSET',
    { sleeper, awake }: Record<'sleeper' | 'awake', SimNode>,
  ): Promise<LaterCheck> {
    const key = this.#createKey('cart');
    await this.call(sleeper, `${command} ${key} old`, checkTimeoutMicros);
    const reply = await this.call(awake, `SET ${key} new`);
    return async (node) => {
      if (reply === 'OK' && (await this.call(node, `GET ${key}`)) === 'old')
        this.#report('who-has-gone-writes-nothing', key, `an abandoned ${command} replaced a newer write`);
    };
  }

  /** Sends `command` with a TTL, and resolves shortly before the TTL ends, to whether it was acknowledged. */
  async #setAndWait(node: SimNode, command: string): Promise<boolean> {
    const [reply] = await Promise.all([
      this.call(node, `${command} PX ${ttlMs}`),
      this.#world.sleep(ttlMs * 1_000 - ttlMarginMicros),
    ]);
    return reply === 'OK';
  }

  #createKey(prefix: string): string {
    return `${prefix}:${++this.#keyCount}`;
  }

  #report(guarantee: string, key: string | undefined, message: string): void {
    this.violations.push({ guarantee, key, message });
  }
}
