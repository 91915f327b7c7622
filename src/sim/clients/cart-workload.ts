/**
 * A workload of active-active keys that keep siblings. Each cart is written once, and then deleted or replaced once, while clients of both
 * regions update its expiry. An expiry update must undo neither the delete nor the replacement.
 *
 * The delete and the replacement carry the causal context of the first write. Their effect therefore depends on neither clocks nor reads.
 */

import type { SiblingPrefix } from '../../core/siblings/sibling-keys.ts';
import type { Violation } from '../checkers/violation.ts';
import type { SimRandom } from '../kernel/sim-random.ts';
import type { World } from '../kernel/simulation.ts';
import type { SimCluster } from '../sim-cluster.ts';
import { History } from './history.ts';
import type { MixedCluster } from './mixed-client.ts';
import { longTtlMs } from './session-workload.ts';
import { SimClient } from './sim-client.ts';

export const cartPrefix: SiblingPrefix = { prefix: 'cart:', redis: 'newest' };

export interface CartRegion {
  readonly cluster: SimCluster;
  readonly redis: Pick<MixedCluster, 'sendRedis'>;
}

const cartCount = 20;
const expiryUpdatesPerCart = 3;
const startMicrosMax = 15_000_000;
const pauseMicrosMax = 4_000_000;
const finalReadAttemptsMax = 10;
const finalReadRetryMicros = 300_000;
const [encoder, decoder] = [new TextEncoder(), new TextDecoder()];

export class CartWorkload {
  readonly #world: World;
  readonly #regions: readonly CartRegion[];
  readonly #random: SimRandom;
  readonly #client: SimClient;
  /** The final values of each cart whose delete or replacement was acknowledged. */
  readonly #expectedValues = new Map<string, readonly string[]>();
  /** Whether an expiry update has returned a value whose delete or replacement had already been acknowledged. */
  #hasStaleUpdate = false;

  constructor(world: World, regions: readonly CartRegion[]) {
    this.#world = world;
    this.#regions = regions;
    this.#random = world.random.fork('carts');
    this.#client = new SimClient({ world, history: new History(), random: this.#random.fork('travel') });
  }

  async run(): Promise<void> {
    const keys = Array.from({ length: cartCount }, (_, index) => `${cartPrefix.prefix}${index}`);
    await Promise.all(keys.map((key) => this.#runCart(key, this.#random.fork(key))));
  }

  /** Reads the carts in every region. Call it once the regions are in sync, and only if neither has lost its data. */
  async check(): Promise<Violation[]> {
    if (this.#hasStaleUpdate) this.#world.coverage.count('regions.stale-expiry-update');
    const violations = [...this.#expectedValues].flatMap(([key, expected]) =>
      this.#regions.map(async ({ cluster }): Promise<readonly Violation[]> => {
        const values = await this.#readValues(cluster, key);
        if (values === undefined)
          return [{ guarantee: 'everything-is-served', key, message: 'the key cannot be read' }];
        if (values.join() === expected.join()) return [];
        const message = `the key has the values [${values.join()}] instead of [${expected.join()}]`;
        return [{ guarantee: 'siblings-stay', key, message }];
      }),
    );
    return (await Promise.all(violations)).flat();
  }

  async #runCart(key: string, random: SimRandom): Promise<void> {
    await this.#world.sleep(random.below(startMicrosMax));
    const outcome = await this.#client.call(random.pick(random.pick(this.#regions).cluster.nodes), (api) =>
      api.siblings.write({ key: encoder.encode(key), value: encoder.encode('old') }),
    );
    if (outcome.kind !== 'stored') return;
    await this.#world.sleep(random.skewed(0, pauseMicrosMax));
    await Promise.all([
      this.#deleteOrReplace(key, outcome.context, random),
      ...Array.from({ length: expiryUpdatesPerCart }, () => this.#updateExpiry(key, random)),
    ]);
  }

  async #deleteOrReplace(key: string, context: string | undefined, random: SimRandom): Promise<void> {
    const request = { key: encoder.encode(key), context };
    const isDelete = random.below(2) === 0;
    const { kind } = await this.#client.call(random.pick(random.pick(this.#regions).cluster.nodes), (api) =>
      isDelete
        ? api.siblings.delete(request)
        : api.siblings.write({ ...request, value: encoder.encode('new') }),
    );
    if (kind === 'stored') this.#expectedValues.set(key, isDelete ? [] : ['new']);
  }

  async #updateExpiry(key: string, random: SimRandom): Promise<void> {
    await this.#world.sleep(random.skewed(0, pauseMicrosMax));
    const command = random.pick([
      ['PEXPIRE', key, longTtlMs],
      ['GETEX', key, 'PX', longTtlMs],
      ['PERSIST', key],
    ]);
    const reply = await random.pick(this.#regions).redis.sendRedis([command]);
    this.#hasStaleUpdate ||= reply === 'old' && this.#expectedValues.has(key);
  }

  async #readValues({ nodes }: SimCluster, key: string): Promise<readonly string[] | undefined> {
    for (let attempt = 0; attempt < finalReadAttemptsMax; attempt++) {
      const outcome = await this.#client.call(this.#random.pick(nodes), (api) =>
        api.siblings.read({ key: encoder.encode(key) }),
      );
      if (outcome.kind === 'missing') return [];
      if (outcome.kind === 'found') return outcome.siblings.map(({ value }) => decoder.decode(value));
      await this.#world.sleep(finalReadRetryMicros);
    }
    return undefined;
  }
}
