/**
 * Runs a simulation interactively: after each event it yields to the real event loop for one tick.
 *
 * The tick drains all microtasks, whereas `runWorld` (simulation.ts) drains them synchronously. No other code touches the simulation in
 * between, so both produce the same history, but this class runs at a tenth of the speed. Virtual time does not advance between two calls
 * of `play`.
 */

import { StoreError } from '../../core/errors.ts';
import type { TraceLog } from './trace-log.ts';
import { SimulatedWorld, virtualMicrosMax, type World } from './world.ts';

/** Resolves in a later macrotask, when all microtasks have run. */
export type LoopTurn = () => Promise<void>;

export class PacedRun {
  readonly #world: SimulatedWorld;
  readonly #turn: LoopTurn;

  constructor(options: { readonly seed: number; readonly turn: LoopTurn; readonly traceLog?: TraceLog }) {
    this.#world = new SimulatedWorld({ ...options, drain: () => undefined });
    this.#turn = options.turn;
  }

  get world(): World {
    return this.#world;
  }

  /** Runs events until the async function `flow` has settled, and passes on its result or error. Calls must not overlap. */
  async play<Result>(flow: () => Promise<Result>): Promise<Result> {
    let isSettled = false;
    const result = flow().finally(() => (isSettled = true));
    // Avoids an unhandled rejection. The error is rethrown by the `await` after the loop.
    result.catch(() => undefined);
    await this.#turn();
    while (!isSettled) {
      if (this.#world.isAwaited) this.#world.endEvent();
      else this.#runEvent();
      await this.#turn();
    }
    return await result;
  }

  #runEvent(): void {
    const { scheduler } = this.#world;
    const before = scheduler.events;
    const end = scheduler.run({ until: () => scheduler.events > before, deadlineMicros: virtualMicrosMax });
    if (end === 'done') return;
    const reason = end === 'deadline' ? 'an hour of virtual time is over' : 'no events are left';
    throw new StoreError('INTERNAL', `the run has ended: ${reason}`);
  }
}
