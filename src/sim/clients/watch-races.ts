/**
 * A Redis client watches a missing key, while another creates and deletes it. If the watcher has read a value in between, its `EXEC` must
 * not commit, whatever has failed meanwhile.
 */

import type { Violation } from '../checkers/violation.ts';
import type { World } from '../kernel/simulation.ts';
import type { SimCluster } from '../sim-cluster.ts';
import type { SimRedis } from './sim-redis.ts';

const raceCount = 3;
/** The commands that create, read and delete the key `@`. The read returns `1`. */
const lifecycles = [
  ['SET @ 1', 'GET @', 'DEL @'],
  ['SET @ 1', 'GET @', 'UNLINK @'],
  ['HSET @ f 1', 'HGET @ f', 'HDEL @ f'],
  ['RPUSH @ 1', 'LPOP @', 'DEL @'],
  ['ZADD @ 1 m', 'ZSCORE @ m', 'ZPOPMIN @'],
] as const;

/** Runs a few races at once, each on a new key and through random nodes. */
export async function runWatchRaces(
  world: World,
  cluster: SimCluster,
  redis: SimRedis,
): Promise<Violation[]> {
  const random = world.random.fork('watch races');
  const violations: Violation[] = [];
  const race = async (index: number): Promise<void> => {
    const key = `${random.pick(['', '{watched}'])}watched${index}`;
    const [create, read, remove] = random.pick(lifecycles);
    const toCommand = (text: string): string[] => text.replace('@', key).split(' ');
    const [watcher, other] = [0, 1].map(() => redis.connect(random.pick(cluster.nodes)));
    const isWatching = (await watcher?.call(['WATCH', key])) === 'OK';
    await other?.call(toCommand(create));
    const hasSeen = (await watcher?.call(toCommand(read))) === '1';
    await other?.call(toCommand(remove));
    const replies = await watcher?.pipeline(['MULTI', create, 'EXEC'].map(toCommand));
    for (const client of [watcher, other]) client?.close();
    if (!isWatching || !hasSeen) return;
    world.coverage.count('pipelines.watchRaces');
    const message = `EXEC committed, although the key was missing at WATCH and "${read}" then found it`;
    if (Array.isArray(replies?.at(-1))) violations.push({ guarantee: 'watch-sees-changes', key, message });
  };
  await Promise.all(Array.from({ length: raceCount }, (_, index) => race(index)));
  return violations;
}
