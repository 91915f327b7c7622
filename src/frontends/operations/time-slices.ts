/** Cooperative scheduling for long-running loops in a frontend, so that they do not starve heartbeats and other clients. */

import { clientLimits } from '../client-limits.ts';

/** The tasks of this process that are waiting to run their next time slice, in order. */
const pausedTasks: (() => void)[] = [];

/**
 * Resolves when the caller may run its next time slice. Only one task resumes per event-loop tick, so a tick takes one slice however many
 * tasks there are.
 */
export function nextSlice(): Promise<void> {
  return new Promise((resolve) => {
    if (pausedTasks.push(resolve) === 1) setImmediate(resumeOne);
  });
}

function resumeOne(): void {
  pausedTasks.shift()?.();
  if (pausedTasks.length > 0) setImmediate(resumeOne);
}

/** When `isTickOverBudget` was first called in the current event-loop tick. */
let tickStartMs: number | undefined;

/** Whether this tick has run for two time slices since the first call in it. If so, work that may be slow should wait for `nextSlice`. */
export function isTickOverBudget(): boolean {
  const nowMs = performance.now();
  if (tickStartMs !== undefined) return nowMs - tickStartMs > 2 * clientLimits.timeSliceMsMax;
  tickStartMs = nowMs;
  setImmediate(() => (tickStartMs = undefined));
  return false;
}

/**
 * Divides a loop into time slices. Use it as `if (slices.isExpired) await slices.next()`. A loop that finishes within one slice never yields.
 */
export class TimeSlices {
  #deadlineMs = performance.now() + clientLimits.timeSliceMsMax;

  get isExpired(): boolean {
    return performance.now() >= this.#deadlineMs;
  }

  /** Yields to the event loop, and starts the next slice. */
  async next(): Promise<void> {
    await nextSlice();
    this.#deadlineMs = performance.now() + clientLimits.timeSliceMsMax;
  }
}
