/**
 * Schedules the requests of the mixed workload (`mixed-client.ts`).
 *
 * A lost write is detectable only until the next write hides it. So there are many keys with few requests each, and each key uses its own
 * random subset of the request kinds. Requests are sent in bursts that mix concurrent and sequential requests.
 */

import type { SimRandom } from '../kernel/sim-random.ts';
import { requestNames, type MixedClient, type RequestName } from './mixed-client.ts';

export interface MixedWorkloadOptions {
  readonly keys: readonly string[];
  readonly durationMicros: number;
  readonly random: SimRandom;
}

const burstsMax = 2;
const writesPerBurstMax = 2;
/** Each key uses one kind of plain write, one kind of delete, and up to this many other request kinds. */
const extraKindsMax = 3;
/**
 * Upper bounds for the pause between the requests of a burst. Each pause uses one of these bounds, chosen at random. The bounds cover the
 * round-trip times of fast and slow networks, and typical clock skew.
 */
const gapBoundsMicros = [1_000, 10_000, 100_000, 1_000_000];
const verifyDelayMicrosMax = 1_000_000;
const extraBurstWindowMicros = 1_000_000;
/** Most TTLs outlast the run, like the TTLs of sessions. That includes the two days by which a long outage may advance the clocks. */
const longTtlMs = 7 * 86_400_000;
const shortTtlMsMax = 3_000;
const lockTtlsMs = [100, 300, 1_000];
const contendersPerLock = 2;
const finalReadAttemptsMax = 10;
const finalReadRetryMicros = 300_000;

/**
 * Sends all requests for the keys and resolves after the last reply. If `extraBurstAfterMicros` is set, half of the keys get an extra burst soon
 * after that delay. Use it to target an event such as a node's restart.
 */
export async function sendMixedRequests(
  client: MixedClient,
  workload: MixedWorkloadOptions & { readonly extraBurstAfterMicros?: number },
): Promise<void> {
  const { keys, durationMicros, extraBurstAfterMicros } = workload;
  const bursts = keys.flatMap((key) => {
    const random = workload.random.fork(key);
    const keyWorkload = new KeyWorkload(client, {
      key,
      otherKeys: keys.filter((other) => other !== key),
      random,
    });
    const burstTimes = Array.from({ length: random.between(1, burstsMax) }, () =>
      random.below(durationMicros),
    );
    if (extraBurstAfterMicros !== undefined && random.below(2) === 0) {
      burstTimes.push(extraBurstAfterMicros + random.below(extraBurstWindowMicros));
    }
    // For most keys, the first request is a plain write, which bypasses Paxos.
    return [
      keyWorkload.send(random.below(4) === 0 ? 'append' : 'set'),
      ...burstTimes.map((micros) => keyWorkload.sendBurst(micros)),
    ];
  });
  await Promise.all(bursts);
}

class KeyWorkload {
  readonly #client: MixedClient;
  readonly #key: string;
  readonly #otherKeys: readonly string[];
  readonly #random: SimRandom;
  readonly #requestNames: readonly RequestName[];
  readonly #hasShortTtls: boolean;

  constructor(
    client: MixedClient,
    {
      key,
      otherKeys,
      random,
    }: { readonly key: string; readonly otherKeys: readonly string[]; readonly random: SimRandom },
  ) {
    this.#client = client;
    this.#key = key;
    this.#otherKeys = otherKeys;
    this.#random = random;
    this.#requestNames = [
      random.pick(['set', 'set-w1']),
      random.pick(['del', 'getdel', 'unlink', 'delete-w1']),
      ...Array.from({ length: random.between(1, extraKindsMax) }, () => random.pick(requestNames)),
    ];
    this.#hasShortTtls = random.below(3) === 0;
  }

  async send(name: RequestName): Promise<void> {
    const random = this.#random;
    const ttlMs = this.#hasShortTtls && random.below(2) === 0 ? random.between(1, shortTtlMsMax) : longTtlMs;
    await this.#client.send({ name, key: this.#key, otherKey: random.pick(this.#otherKeys), ttlMs });
  }

  async sendBurst(delayMicros: number): Promise<void> {
    const random = this.#random;
    const { sleep } = this.#client.cluster;
    await sleep(delayMicros);
    // A read may trigger a read repair or, in a cache, a rewrite that keeps the value from being evicted. Either then races with the
    // writes.
    const inFlight = random.below(2) === 0 ? [this.send('get')] : [];
    for (let remaining = random.between(1, writesPerBurstMax); remaining > 0; remaining--) {
      if (random.below(3) === 0) await Promise.all(inFlight);
      await sleep(random.below(random.pick(gapBoundsMicros)));
      inFlight.push(this.send(random.pick(this.#requestNames)));
    }
    await Promise.all(inFlight);
    await sleep(random.below(verifyDelayMicrosMax));
    await this.send(random.pick(['get', 'failing-condition']));
  }
}

/** Runs clients that contend for each key as a lock. Nothing else may write these keys. */
export async function contendForLocks(client: MixedClient, workload: MixedWorkloadOptions): Promise<void> {
  const { sleep, nowMicros } = client.cluster;
  const endMicros = nowMicros() + workload.durationMicros;
  const contend = async (key: string, random: SimRandom): Promise<void> => {
    const ttlMs = random.pick(lockTtlsMs);
    while (nowMicros() < endMicros) {
      await client.lock(key, ttlMs, random);
      await sleep(random.between(1, ttlMs * 1_000));
    }
  };
  await Promise.all(
    workload.keys.flatMap((key) =>
      Array.from({ length: contendersPerLock }, (_, index) =>
        contend(key, workload.random.fork(`${key} ${index}`)),
      ),
    ),
  );
}

/**
 * Reads each key twice: with a quorum read and through Paxos. Call it once all hints have been delivered and all replicas have converged.
 * Resolves to the keys that could not be read.
 */
export async function readFinalState(client: MixedClient, keys: readonly string[]): Promise<string[]> {
  const unreadableKeys: string[] = [];
  for (const key of keys) {
    for (const name of ['get', 'failing-condition'] as const) {
      let attemptsLeft = finalReadAttemptsMax;
      while ((await client.send({ name, key, isSettled: true })) !== 'acknowledged' && --attemptsLeft > 0) {
        await client.cluster.sleep(finalReadRetryMicros);
      }
      if (attemptsLeft === 0) unreadableKeys.push(key);
    }
  }
  return unreadableKeys;
}
