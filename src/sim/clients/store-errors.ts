/** Injects errors into transactions and scripts: the store throws when a command accesses its key, or when it reads the key's value. */

import { StoreError } from '../../core/errors.ts';
import type { NodeApi } from '../../replica/node-api.ts';
import type { UpdateInput } from '../../replica/requests/api/update-request.ts';
import type { SimRandom } from '../kernel/sim-random.ts';
import type { World } from '../kernel/simulation.ts';
import { storeWith } from '../store-with.ts';

/** An access fails with a probability of 1 / `failingOneIn`. */
const failingOneIn = 16;

const errors: readonly (() => Error)[] = [
  () => new StoreError('NOT_READY', 'injected'),
  () => new StoreError('DISK_READ_FAILED', 'injected'),
  () => new TypeError('injected'),
];

export class StoreErrors {
  isOn = false;
  readonly #world: World;
  readonly #random: SimRandom;

  constructor(world: World) {
    this.#world = world;
    this.#random = world.random.fork('store errors');
  }

  /** Returns a view of the node whose atomic updates meet errors while `isOn` is set. */
  around(node: NodeApi): NodeApi {
    return storeWith(node, {
      updateKeys: (request) =>
        node.updateKeys({
          ...request,
          decide: (held, time, dot) => request.decide(this.isOn ? this.#failing(held) : held, time, dot),
        }),
    });
  }

  #failing(held: UpdateInput): UpdateInput {
    const access = (key: Uint8Array): ReturnType<UpdateInput> => {
      const value = held(key);
      if (this.#random.below(failingOneIn) !== 0) return value;
      this.#world.sometimes.count('fault.storeErrors');
      const error = this.#random.pick(errors)();
      if (value === undefined || this.#random.below(2) === 0) throw error;
      return new Proxy(value, {
        get: () => {
          throw error;
        },
      });
    };
    return Object.assign(access, held);
  }
}
