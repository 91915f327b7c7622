/** Cooperative scheduling for long-running loops in a frontend, so that they do not starve heartbeats and other clients. */

import { setImmediate as nextTick } from 'node:timers/promises';
import { clientLimits } from './client-limits.ts';

/**
 * Divides a loop into time slices. Use it as `if (slices.isOver) await slices.next()`. A loop that finishes within one slice never yields.
 */
export class TimeSlices {
  #endMs = performance.now() + clientLimits.partMsMax;

  get isOver(): boolean {
    return performance.now() >= this.#endMs;
  }

  /** Yields to the event loop, and starts the next slice. */
  async next(): Promise<void> {
    await nextTick();
    this.#endMs = performance.now() + clientLimits.partMsMax;
  }
}
