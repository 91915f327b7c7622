/**
 * Runs all pending microtasks now, synchronously, so that a whole simulation is one call.
 *
 * `process._tickCallback` does this on every Node so far, including the `process.nextTick` queue and unhandled rejections, but it is
 * undocumented. So `provenDrain` checks at every start that a chain of 40 awaits really drains, and otherwise uses V8's
 * `%PerformMicrotaskCheckpoint`. Neither works inside a microtask, so a simulation must start from a macrotask (`inMacrotask`). In this
 * folder, only this file depends on Node.
 */

import { setFlagsFromString } from 'node:v8';
import { runInThisContext } from 'node:vm';
import { StoreError } from '../../core/errors.ts';

export type Drain = () => void;

const chainLength = 40;

/** Runs `body` from a macrotask, where draining works, and passes on its result or error. */
export function inMacrotask<Result>(body: () => Result): Promise<Result> {
  return new Promise((resolve, reject) => {
    setImmediate(() => {
      try {
        resolve(body());
      } catch (error) {
        reject(error);
      }
    });
  });
}

/** Returns a function that drains the microtask queue, after testing that it works. Throws if no method works, e.g. inside a microtask. */
export function provenDrain(): Drain {
  const tickCallback = tickCallbackDrain();
  if (tickCallback !== undefined && drains(tickCallback)) return tickCallback;
  const checkpoint = checkpointDrain();
  if (checkpoint !== undefined && drains(checkpoint)) return checkpoint;
  throw new StoreError(
    'INTERNAL',
    'microtasks cannot be drained synchronously here: start the simulation from a macrotask (see inMacrotask), ' +
      'not from the body of a module or from an async function',
  );
}

/**
 * Calls `onRejection`, and no other listener, for every unhandled rejection while `body` runs. Rejections are reported inside the drain,
 * and without a listener they would crash the process.
 */
export function watchingRejections<Result>(
  onRejection: (reason: unknown) => void,
  body: () => Result,
): Result {
  const others = process.listeners('unhandledRejection');
  process.removeAllListeners('unhandledRejection');
  process.on('unhandledRejection', onRejection);
  try {
    return body();
  } finally {
    process.off('unhandledRejection', onRejection);
    for (const listener of others) process.on('unhandledRejection', listener);
  }
}

/** Whether one call of `drain` finishes a chain of awaits. */
export function drains(drain: Drain): boolean {
  let steps = 0;
  const chain = async (): Promise<void> => {
    for (; steps < chainLength; steps++) await Promise.resolve();
  };
  void chain();
  drain();
  return steps === chainLength;
}

/** Node's own queue runner; undefined if it is missing. */
export function tickCallbackDrain(): Drain | undefined {
  const tickCallback: unknown = Reflect.get(process, '_tickCallback');
  if (typeof tickCallback !== 'function') return undefined;
  return () => {
    Reflect.apply(tickCallback, process, []);
  };
}

/** The fallback: V8's own checkpoint, without `process.nextTick` and rejections. */
export function checkpointDrain(): Drain | undefined {
  setFlagsFromString('--allow-natives-syntax');
  try {
    // The syntax needs the flag, so the function is made from text at run time.
    const checkpoint: unknown = runInThisContext('(() => { %PerformMicrotaskCheckpoint(); })');
    if (typeof checkpoint !== 'function') return undefined;
    return () => {
      Reflect.apply(checkpoint, undefined, []);
    };
  } catch {
    return undefined;
  } finally {
    setFlagsFromString('--no-allow-natives-syntax');
  }
}
