/**
 * A workload of sessions. Each key is written once, may have its TTL or the TTLs of its fields changed, and may be deleted once. A key's
 * final state therefore follows from the replies alone: no later write can hide a lost write, or excuse a key that returns.
 */

import type { Violation } from '../checkers/violation.ts';
import type { SimRandom } from '../kernel/sim-random.ts';
import { classifyReply, type MixedCluster } from './mixed-client.ts';

export interface SessionKey {
  readonly key: string;
  /** `uncertain`: the key may or may not exist in the end. */
  state: 'uncertain' | 'written' | 'deleted';
  /** When the delete was acknowledged. */
  deletedAtMicros?: number;
}

/** A TTL that outlasts every run. */
export const longTtlMs = String(30 * 86_400_000);
/** Enough fields for a hash to be stored as a B+tree. */
const largeHashFieldCount = 34;
const fieldValue = 'v'.repeat(250);
/** A delete begins this long after the write was acknowledged, so that its timestamp is later on any correct clock. */
const skewMarginMicros = 1_500_000;
const finalReadAttemptsMax = 10;
const finalReadRetryMicros = 300_000;

export class SessionWorkload {
  readonly sessions: SessionKey[] = [];

  /** Runs the life of a string or hash. With a sloppy quorum or at `w=1`, the delete may still be a hint when the TTL is extended. */
  async runSession(cluster: MixedCluster, prefix: string, random: SimRandom): Promise<void> {
    const fieldCount = random.pick([0, 0, 0, 3, 3, largeHashFieldCount]);
    const pairs = Array.from({ length: fieldCount }, (_, index) => [`field${index}`, fieldValue]).flat();
    const session = await this.#write(cluster, prefix, (key) =>
      fieldCount === 0 ? ['SET', key, 'in'] : ['HSET', key, ...pairs],
    );
    if (session.state !== 'written') return;
    const { key } = session;
    const ttlCommands = [
      ['PEXPIRE', key, longTtlMs],
      fieldCount === 0
        ? ['GETEX', key, 'PX', longTtlMs]
        : ['HPEXPIRE', key, longTtlMs, 'FIELDS', '1', 'field0'],
    ];
    if (fieldCount > 0 && random.below(2) === 0)
      await cluster.sendRedis([['HPEXPIRE', key, '300', 'FIELDS', '1', 'field1']]);
    await cluster.sleep(skewMarginMicros + random.skewed(0, 4_000_000));
    if (random.below(3) === 0) await this.#delete(cluster, session);
    else if (random.below(2) === 0) {
      session.state = 'uncertain';
      if ((await cluster.writeWithW1(key, undefined)) === 'acknowledged')
        this.#recordDelete(cluster, session);
    }
    if (random.below(2) === 0) await cluster.sendRedis([random.pick(ttlCommands)]);
  }

  /** Runs the life of an active-active key: its TTL is extended soon after the write, and it is then deleted in any region. Its TTL may then be extended again, in a region that has not seen the delete. */
  async runMultiRegionSession(
    regions: readonly MixedCluster[],
    prefix: string,
    random: SimRandom,
  ): Promise<void> {
    const cluster = random.pick(regions);
    const session = await this.#write(cluster, prefix, (key) => ['SET', key, 'in', 'PX', longTtlMs]);
    if (session.state !== 'written') return;
    await cluster.sleep(random.skewed(0, 8_000_000));
    await cluster.sendRedis([['PEXPIRE', session.key, longTtlMs]]);
    if (random.below(4) !== 0) await this.#delete(random.pick(regions), session);
    await cluster.sleep(random.below(8_000_000));
    await random.pick(regions).sendRedis([['PEXPIRE', session.key, longTtlMs]]);
  }

  async #write(
    cluster: MixedCluster,
    prefix: string,
    command: (key: string) => readonly string[],
  ): Promise<SessionKey> {
    const session: SessionKey = { key: `${prefix}${this.sessions.length}`, state: 'uncertain' };
    this.sessions.push(session);
    if (classifyReply(await cluster.sendRedis([command(session.key)])) === 'acknowledged')
      session.state = 'written';
    return session;
  }

  async #delete(cluster: MixedCluster, session: SessionKey): Promise<void> {
    session.state = 'uncertain';
    // `DEL` reads the key first, and may skip the write if that read misses the value.
    if ((await cluster.sendRedis([['DEL', session.key]])) === 1) this.#recordDelete(cluster, session);
  }

  #recordDelete(cluster: MixedCluster, session: SessionKey): void {
    session.state = 'deleted';
    session.deletedAtMicros = cluster.nowMicros();
  }

  /** Reads every key once the cluster is quiescent. A written key must exist unless it is evictable, and a deleted key must not. */
  async check(cluster: MixedCluster, isEvictable: (key: string) => boolean): Promise<Violation[]> {
    const violations = this.sessions.map(async ({ key, state }): Promise<readonly Violation[]> => {
      let count: unknown;
      for (let attempt = 0; attempt < finalReadAttemptsMax && typeof count !== 'number'; attempt++) {
        if (attempt > 0) await cluster.sleep(finalReadRetryMicros);
        count = await cluster.sendRedis([['EXISTS', key]]);
      }
      if (typeof count !== 'number')
        return [{ guarantee: 'everything-is-served', key, message: 'the key cannot be read' }];
      if (state === 'deleted' && count === 1)
        return [
          { guarantee: 'deletes-stay', key, message: 'the key exists, although its delete was acknowledged' },
        ];
      if (state !== 'written' || count === 1 || isEvictable(key)) return [];
      return [
        {
          guarantee: 'acknowledged-writes-survive',
          key,
          message: 'the key is absent, although nobody deleted it',
        },
      ];
    });
    return (await Promise.all(violations)).flat();
  }
}
