/**
 * A monotonic clock for unit tests that does not notice a busy machine. It advances by at most `stepMsMax` in each turn of the event loop,
 * however long the process was kept from running. So a timeout of 100 ms allows at least 50 turns, and no synchronous work is ever slow.
 *
 * It replaces `performance.now`, `os.uptime`, the global timers, `AbortSignal.timeout` and the `setTimeout` of `node:timers/promises`.
 * The wall clock, `node:timers`, the timeouts inside Node, worker threads and child processes stay real.
 */

import { AsyncLocalStorage, AsyncResource } from 'node:async_hooks';
import { syncBuiltinESMExports } from 'node:module';
import os from 'node:os';
import timers from 'node:timers';
import promises from 'node:timers/promises';

/** Just above the resolution of the system's timers, so that the clock of an idle process keeps the real time. */
const stepMsMax = process.platform === 'win32' ? 16 : 2;
/** Each reading advances the clock a little, so that a loop which waits for the clock ends. */
const readingMs = 0.001;
/** The longest delay of Node's timers. A longer or invalid one means 1 ms. */
const delayMsMax = 2 ** 31 - 1;

/** Copied, because tests mock the originals. */
const real = { ...timers, now: performance.now.bind(performance) };
let nowMs = real.now();
let steppedAtMs = nowMs;
/** @type {Set<SteadyTimer>} */
const pending = new Set();

/** The test file whose code is running, also in its promises and callbacks. @type {AsyncLocalStorage<string>} */
export const runningFile = new AsyncLocalStorage();

/** Describes the timers that keep the process alive. */
export function describePendingTimers() {
  return [...pending].filter((timer) => timer.hasRef()).map((timer) => timer.describe());
}

/** Replaces the clock of this process for good. Call it before loading the modules that read the clock. */
export function installSteadyClock() {
  real.setInterval(step, 1).unref();
  Object.assign(globalThis, {
    setTimeout: createStarter({ repeats: false }),
    setInterval: createStarter({ repeats: true }),
    clearTimeout: clear,
    clearInterval: clear,
  });
  Object.assign(promises, { setTimeout: sleep });
  Object.assign(AbortSignal, { timeout: abortAfter });
  Object.assign(performance, { now: () => (nowMs += readingMs) });
  // With the real uptime, `SuspendedTime` would take each stall for a suspend, and add it to the monotonic time.
  const uptimeLeadSeconds = os.uptime() - nowMs / 1_000;
  Object.assign(os, { uptime: () => uptimeLeadSeconds + nowMs / 1_000 });
  syncBuiltinESMExports();
}

/** Has the methods of Node's `Timeout`. */
class SteadyTimer {
  dueMs = 0;
  #isCleared = false;
  /** @readonly */
  #file = runningFile.getStore();
  /** A real timer that never fires. It keeps the process alive while this timer is pending and referenced. */
  #handle = real.setTimeout(() => undefined, delayMsMax);
  /** @readonly */
  #delayMs;
  /** @readonly */
  #repeats;
  /** @readonly */
  #callback;

  /**
   * @param {() => void} callback
   * @param {{ delayMs: number, repeats?: boolean }} options
   */
  constructor(callback, { delayMs, repeats = false }) {
    this.#callback = AsyncResource.bind(callback);
    this.#delayMs = delayMs >= 1 && delayMs <= delayMsMax ? delayMs : 1;
    this.#repeats = repeats;
    this.#schedule();
  }

  fireIfDue() {
    if (!pending.has(this) || this.dueMs > nowMs) return;
    if (this.#repeats) this.#schedule();
    else this.#unschedule();
    this.#callback();
  }

  refresh() {
    if (this.#isCleared) return this;
    if (!pending.has(this)) {
      const isReferenced = this.hasRef();
      this.#handle = real.setTimeout(() => undefined, delayMsMax);
      if (!isReferenced) this.unref();
    }
    this.#schedule();
    return this;
  }

  close() {
    this.#isCleared = true;
    this.#unschedule();
    return this;
  }

  ref() {
    this.#handle.ref();
    return this;
  }

  unref() {
    this.#handle.unref();
    return this;
  }

  hasRef() {
    return this.#handle.hasRef();
  }

  /** The id, which `clearTimeout` accepts in place of the timer. */
  [Symbol.toPrimitive]() {
    return Number(this.#handle);
  }

  [Symbol.dispose]() {
    this.close();
  }

  describe() {
    return `a timer of ${this.#delayMs} ms from ${this.#file}`;
  }

  #schedule() {
    this.dueMs = nowMs + this.#delayMs;
    pending.add(this);
  }

  #unschedule() {
    pending.delete(this);
    real.clearTimeout(this.#handle);
  }
}

function step() {
  const realMs = real.now();
  nowMs += Math.min(realMs - steppedAtMs, stepMsMax);
  steppedAtMs = realMs;
  const due = [...pending].filter(({ dueMs }) => dueMs <= nowMs);
  // One immediate for each timer, so that promises settle between two timers, as they do in Node.
  for (const timer of due.sort((one, other) => one.dueMs - other.dueMs))
    real.setImmediate(() => timer.fireIfDue());
}

/** @param {{ repeats: boolean }} options */
function createStarter({ repeats }) {
  /**
   * @param {(...args: unknown[]) => void} callback
   * @param {number} delayMs
   * @param {unknown[]} args
   */
  return (callback, delayMs, ...args) => new SteadyTimer(() => callback(...args), { delayMs, repeats });
}

/** @param {SteadyTimer | NodeJS.Timeout | number | undefined} timerOrId */
function clear(timerOrId) {
  const timer =
    typeof timerOrId === 'number'
      ? ([...pending].find((candidate) => Number(candidate) === timerOrId) ?? timerOrId)
      : timerOrId;
  if (timer instanceof SteadyTimer) timer.close();
  else real.clearTimeout(timer);
}

/**
 * @param {number} delayMs
 * @param {unknown} value
 * @param {import('node:timers').TimerOptions} options
 */
function sleep(delayMs, value, { signal, ref = true } = {}) {
  return new Promise((resolve, reject) => {
    const abort = () => {
      timer.close();
      reject(new DOMException('The operation was aborted', 'AbortError'));
    };
    const finish = () => {
      signal?.removeEventListener('abort', abort);
      resolve(value);
    };
    const timer = new SteadyTimer(finish, { delayMs });
    if (!ref) timer.unref();
    if (signal?.aborted === true) abort();
    else signal?.addEventListener('abort', abort);
  });
}

/** @param {number} delayMs */
function abortAfter(delayMs) {
  const controller = new AbortController();
  const reason = new DOMException('The operation was aborted due to timeout', 'TimeoutError');
  new SteadyTimer(() => controller.abort(reason), { delayMs }).unref();
  return controller.signal;
}
