/**
 * Runs all pending microtasks synchronously, so that a whole simulation can be a single call.
 *
 * `process._tickCallback` does this in every Node.js version so far. It also runs the `process.nextTick` queue and reports unhandled
 * rejections. Because it is undocumented, `findWorkingDrain` tests it on a chain of 40 awaits before every run, and falls back to V8's
 * `%PerformMicrotaskCheckpoint` if the test fails. Neither works inside a microtask, so a simulation must start from a macrotask
 * (`inMacrotask`). This is the only file in this folder that depends on Node.js.
 */

import { setFlagsFromString } from 'node:v8';
import { runInThisContext } from 'node:vm';
import { StoreError } from '../../core/errors.ts';

export type DrainMicrotasks = () => void;

const chainLength = 40;

/** Runs `body` from a macrotask, where microtasks can be drained. The promise settles with the result or error of `body`. */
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
export function findWorkingDrain(): DrainMicrotasks {
  const tickCallback = tickCallbackDrain();
  if (tickCallback !== undefined && canDrain(tickCallback)) return tickCallback;
  const checkpoint = checkpointDrain();
  if (checkpoint !== undefined && canDrain(checkpoint)) return checkpoint;
  throw new StoreError(
    'INTERNAL',
    'microtasks cannot be drained synchronously here: start the simulation from a macrotask (see inMacrotask), ' +
      'not from the body of a module or from an async function',
  );
}

/**
 * Makes `onRejection` the only listener for unhandled rejections while `body` runs. Node.js reports them while microtasks are drained, and
 * without a listener they would crash the process.
 */
export function withRejectionHandler<Result>(
  onRejection: (reason: unknown) => void,
  body: () => Result,
): Result {
  const savedListeners = process.listeners('unhandledRejection');
  process.removeAllListeners('unhandledRejection');
  process.on('unhandledRejection', onRejection);
  try {
    return body();
  } finally {
    process.off('unhandledRejection', onRejection);
    for (const listener of savedListeners) process.on('unhandledRejection', listener);
  }
}

/** Whether one call of `drain` finishes a chain of awaits. */
export function canDrain(drain: DrainMicrotasks): boolean {
  let stepCount = 0;
  const chain = async (): Promise<void> => {
    for (; stepCount < chainLength; stepCount++) await Promise.resolve();
  };
  void chain();
  drain();
  return stepCount === chainLength;
}

/** Returns a drain function based on `process._tickCallback`; undefined if Node.js lacks that function. */
export function tickCallbackDrain(): DrainMicrotasks | undefined {
  const tickCallback: unknown = Reflect.get(process, '_tickCallback');
  if (typeof tickCallback !== 'function') return undefined;
  return () => {
    Reflect.apply(tickCallback, process, []);
  };
}

/**
 * Returns the fallback drain function, V8's microtask checkpoint. It neither runs the `process.nextTick` queue nor reports unhandled
 * rejections.
 */
export function checkpointDrain(): DrainMicrotasks | undefined {
  setFlagsFromString('--allow-natives-syntax');
  try {
    // The `%` syntax parses only after the flag is set, so the function is compiled from a string at run time.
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
