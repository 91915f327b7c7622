/** Cooperative scheduling for long loops of a frontend, so that heartbeats and other clients are served meanwhile. */

import { setImmediate as nextTick } from 'node:timers/promises';
import { clientLimits } from './client-limits.ts';

/** Use as `if (slices.isOver) await slices.next()`. Short work never yields. */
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
