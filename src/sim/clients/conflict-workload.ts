/**
 * Plain writes that conflict during a partial failover. Each key is written once in the new home region, and then once in the former home
 * region, which does not know of the failover. Faults turn some of these writes into hints. The new home region's write must win, although
 * it is the earlier one.
 */

import type { Violation } from '../checkers/violation.ts';
import type { SimRandom } from '../kernel/sim-random.ts';
import { classifyReply, type MixedCluster } from './mixed-client.ts';

const keyCount = 30;
const durationMicros = 6_000_000;
const finalReadAttemptsMax = 10;
const finalReadRetryMicros = 300_000;

export class ConflictWorkload {
  readonly #prefix: string;
  readonly #newHome: MixedCluster;
  readonly #formerHome: MixedCluster;
  /** The keys whose write the new home region has acknowledged. */
  readonly #acknowledgedKeys: string[] = [];
  /** The keys whose write in the former home region had no definite outcome. It may be delayed, and forwarded after the failover. */
  readonly #uncertainKeys = new Set<string>();

  constructor(prefix: string, { newHome, formerHome }: Record<'newHome' | 'formerHome', MixedCluster>) {
    this.#prefix = prefix;
    this.#newHome = newHome;
    this.#formerHome = formerHome;
  }

  /** The regions must stay partitioned until this resolves. */
  async run(random: SimRandom): Promise<void> {
    const formerHome = this.#formerHome;
    const writeTwice = async (key: string): Promise<void> => {
      await formerHome.sleep(random.below(durationMicros));
      if (classifyReply(await this.#newHome.sendRedis([['SET', key, 'new home']])) !== 'acknowledged') return;
      this.#acknowledgedKeys.push(key);
      await formerHome.sleep(random.skewed(0, durationMicros));
      const command = random.pick([
        ['SET', key, 'former home'],
        ['APPEND', key, 'former home'],
      ]);
      if (classifyReply(await formerHome.sendRedis([command])) !== 'acknowledged')
        this.#uncertainKeys.add(key);
    };
    await Promise.all(Array.from({ length: keyCount }, (_, index) => writeTwice(`${this.#prefix}${index}`)));
  }

  /** Call it once both regions are quiescent. */
  async check(): Promise<readonly Violation[]> {
    const checkKey = async (key: string): Promise<readonly Violation[]> => {
      let value: unknown;
      for (let attempt = 0; attempt < finalReadAttemptsMax && typeof value !== 'string'; attempt++) {
        if (attempt > 0) await this.#newHome.sleep(finalReadRetryMicros);
        value = await this.#newHome.sendRedis([['GET', key]]);
      }
      if (value === 'new home') return [];
      const message = `the new home region acknowledged a write, but the value is ${JSON.stringify(value)}`;
      return [{ guarantee: 'taken-homes-lose-nothing', key, message }];
    };
    const keys = this.#acknowledgedKeys.filter((key) => !this.#uncertainKeys.has(key));
    return (await Promise.all(keys.map(checkKey))).flat();
  }
}
