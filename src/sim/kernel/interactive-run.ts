/**
 * Runs a simulation interactively: after each event it yields to the real event loop for one tick.
 *
 * Pending microtasks run during that tick, whereas `runWorld` (simulation.ts) drains them synchronously. No other code touches the
 * simulation between events, so `InteractiveRun` and `runWorld` produce the same history. `InteractiveRun` is ten times slower. Virtual time does not
 * advance between calls of `runScenario`.
 */

import { StoreError } from '../../core/errors.ts';
import type { TraceLog } from './trace-log.ts';
import { SimulatedWorld, virtualMicrosMax, type World } from './world.ts';

/** Resolves in a later macrotask, when all microtasks have run. */
export type NextMacrotask = () => Promise<void>;

export class InteractiveRun {
  readonly #world: SimulatedWorld;
  readonly #nextMacrotask: NextMacrotask;

  constructor(options: {
    readonly seed: number;
    readonly nextMacrotask: NextMacrotask;
    readonly traceLog?: TraceLog;
  }) {
    this.#world = new SimulatedWorld({ ...options, drain: () => undefined });
    this.#nextMacrotask = options.nextMacrotask;
  }

  get world(): World {
    return this.#world;
  }

  /** Runs events until the async function `scenario` has settled, and returns its result or throws its error. Calls must not overlap. */
  async runScenario<Result>(scenario: () => Promise<Result>): Promise<Result> {
    let isSettled = false;
    const result = scenario().finally(() => (isSettled = true));
    // Avoids an unhandled rejection. The error is rethrown by the `await` after the loop.
    result.catch(() => undefined);
    await this.#nextMacrotask();
    while (!isSettled) {
      if (this.#world.hasWaiters) this.#world.resumeNextWaiter();
      else this.#runEvent();
      await this.#nextMacrotask();
    }
    return await result;
  }

  #runEvent(): void {
    const { scheduler } = this.#world;
    const eventsBefore = scheduler.eventCount;
    const stopReason = scheduler.run({
      until: () => scheduler.eventCount > eventsBefore,
      deadlineMicros: virtualMicrosMax,
    });
    if (stopReason === 'done') return;
    const reason =
      stopReason === 'deadline' ? 'it reached the limit of one hour of virtual time' : 'no events are left';
    throw new StoreError('INTERNAL', `the simulation cannot continue: ${reason}`);
  }
}
