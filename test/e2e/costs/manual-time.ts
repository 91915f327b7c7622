/**
 * Replaces the clocks and timers of this process with ones that move only on request. A busy machine then causes no heartbeat, hedged
 * request or stall, each of which would be counted as work.
 */

const startWallMs = 1_800_000_000_000;
/** A fraction, as with the real clock: V8 allocates such a number, but not a small integer. */
let nowMs = 1_000.5;
const timers = new Set<ManualTimer>();

export function installManualTime(): void {
  const clear = (timer?: ManualTimer): void => timer?.close();
  const noCpuTime = (): NodeJS.CpuUsage => ({ user: 0, system: 0 });
  Object.assign(globalThis, {
    setTimeout: (callback: () => void, delayMs = 0) => new ManualTimer(callback, delayMs, 'once'),
    setInterval: (callback: () => void, delayMs: number) => new ManualTimer(callback, delayMs, 'repeating'),
    clearTimeout: clear,
    clearInterval: clear,
  });
  Object.assign(process, { cpuUsage: noCpuTime, threadCpuUsage: noCpuTime });
  performance.eventLoopUtilization = () => ({ idle: nowMs, active: 0, utilization: 0 });
  performance.now = readMonotonicClock;
  Date.now = readWallClock;
}

/** Moves the clocks, but fires no timer. */
export function advanceClocks(ms: number): void {
  nowMs += ms;
}

export function fireDueTimers(): void {
  // A callback may cancel a later timer.
  for (const timer of [...timers].filter(({ dueMs }) => dueMs <= nowMs)) if (timers.has(timer)) timer.fire();
}

function readMonotonicClock(): number {
  return nowMs;
}

function readWallClock(): number {
  return startWallMs + Math.floor(nowMs);
}

class ManualTimer {
  dueMs: number;
  readonly #callback: () => void;
  readonly #intervalMs: number | undefined;

  constructor(callback: () => void, delayMs: number, kind: 'once' | 'repeating') {
    this.dueMs = nowMs + delayMs;
    this.#callback = callback;
    this.#intervalMs = kind === 'repeating' ? delayMs : undefined;
    timers.add(this);
  }

  fire(): void {
    if (this.#intervalMs === undefined) this.close();
    else this.dueMs += this.#intervalMs;
    this.#callback();
  }

  ref(): this {
    return this;
  }

  unref(): this {
    return this;
  }

  close(): void {
    timers.delete(this);
  }
}
