/**
 * The clock of one node under virtual time. It may start with an offset, drift, and jump forwards or backwards.
 *
 * The hardware clock survives a restart of the process. Timers do not: they never fire after their process has exited. Timers use the
 * drifting monotonic clock, as on a real machine.
 */

import type { CancelTimer, Clock } from '../../ports/clock.ts';
import type { ProcessScope } from './process-scope.ts';
import type { Scheduler } from './scheduler.ts';
import type { SimRandom } from './sim-random.ts';

/** Wall time at the start of every run: 1 January 2030, UTC. */
export const simulationStartWallMs = 1_893_456_000_000;

/** A timer fires late by up to this much, as real timers do. */
const timerLatenessMicrosMax = 1_000;
/** Maximum delay before a `setImmediate` callback runs, unless it must wait for earlier callbacks. */
const immediateMicrosMax = 40;

/** The clock hardware of a machine. */
export class SimClockHardware {
  readonly #scheduler: Scheduler;
  #offsetMs: number;
  readonly #driftPerMillion: number;
  /** The reading of the monotonic clock at the start of the run. */
  readonly uptimeMs: number;
  /** Whether timers and ticks are late by a random amount. Measurements of latency turn this off. */
  hasJitter = true;
  /** The time that the timers and the monotonic clock have missed while the machine slept (`machine-sleep.ts`). */
  readonly missedMicros = { timers: 0, monotonic: 0 };

  constructor(options: {
    readonly scheduler: Scheduler;
    /** How far the wall clock is ahead of true time at the start. */
    readonly offsetMs?: number;
    /** Clock drift, in microseconds gained per second. */
    readonly driftPerMillion?: number;
    readonly uptimeMs?: number;
  }) {
    this.#scheduler = options.scheduler;
    this.uptimeMs = options.uptimeMs ?? 0;
    this.#offsetMs = options.offsetMs ?? 0;
    this.#driftPerMillion = options.driftPerMillion ?? 0;
  }

  /** Moves the wall clock forwards, or backwards if `deltaMs` is negative. */
  jump(deltaMs: number): void {
    this.#offsetMs += deltaMs;
  }

  /** Sets how far the wall clock is ahead of this machine's monotonic clock. */
  setOffset(offsetMs: number): void {
    this.#offsetMs = offsetMs;
  }

  /** Microseconds since the start of the run according to this machine's drifting clock. */
  localMicros(): number {
    const now = this.#scheduler.nowMicros;
    return now + Math.floor((now * this.#driftPerMillion) / 1_000_000);
  }

  wallMs(): number {
    return simulationStartWallMs + this.#offsetMs + Math.floor(this.localMicros() / 1000);
  }

  /** Converts a duration on this machine's drifting clock to true time. */
  toTrueMicros(localMicros: number): number {
    return Math.ceil((localMicros * 1_000_000) / (1_000_000 + this.#driftPerMillion));
  }
}

/** The clock as seen by one process of a node, from its start to its exit. */
export class SimClock implements Clock {
  readonly #hardware: SimClockHardware;
  readonly #scheduler: Scheduler;
  readonly #random: SimRandom;
  readonly #scope: ProcessScope;
  /** When the most recent `setImmediate` callback is due. The next callback is scheduled later, to preserve their order. */
  #lastImmediateMicros = 0;
  /** The cancel functions of timers that have neither fired nor been cancelled. */
  readonly #timers = new Set<CancelTimer>();

  constructor(options: {
    readonly hardware: SimClockHardware;
    readonly scheduler: Scheduler;
    readonly random: SimRandom;
    readonly scope: ProcessScope;
  }) {
    this.#hardware = options.hardware;
    this.#scheduler = options.scheduler;
    this.#random = options.random;
    this.#scope = options.scope;
    // The timers of a killed process never fire. Cancel them, or they would stay in the scheduler until their due time, which may be a day
    // away.
    this.#scope.onKilled(() => {
      for (const cancel of this.#timers) cancel();
      this.#timers.clear();
    });
  }

  /** The number of timers that have neither fired nor been cancelled. */
  get timerCount(): number {
    return this.#timers.size;
  }

  wallNow(): number {
    return this.#hardware.wallMs();
  }

  monotonicNow(): number {
    const hardware = this.#hardware;
    return hardware.uptimeMs + (hardware.localMicros() - hardware.missedMicros.monotonic) / 1000;
  }

  startTimer(delayMs: number, callback: () => void): CancelTimer {
    const latenessMicros = this.#drawJitterMicros(timerLatenessMicrosMax);
    // The conversion for clock drift rounds its result, so add one microsecond to keep the timer from firing early.
    const delayMicros = this.#hardware.toTrueMicros(Math.max(0, delayMs) * 1000 + 1) + latenessMicros;
    const { missedMicros } = this.#hardware;
    const dueMicros = this.#scheduler.nowMicros + delayMicros;
    const missedBeforeMicros = missedMicros.timers;
    const onDue = (): void => {
      this.#scope.enter(() => {
        // A timer that became due while the process was paused can still be cancelled by an earlier queued callback.
        if (!this.#timers.has(cancel)) return;
        const atMicros = dueMicros + this.#hardware.toTrueMicros(missedMicros.timers - missedBeforeMicros);
        if (atMicros > this.#scheduler.nowMicros) cancelEvent = this.#scheduler.at(atMicros, onDue);
        else if (this.#timers.delete(cancel)) callback();
      });
    };
    let cancelEvent = this.#scheduler.after(delayMicros, onDue);
    const cancel = (): void => cancelEvent();
    this.#timers.add(cancel);
    return () => {
      if (this.#timers.delete(cancel)) cancel();
    };
  }

  setImmediate(callback: () => void): void {
    const dueMicros = this.#scheduler.nowMicros + 1 + this.#drawJitterMicros(immediateMicrosMax);
    this.#lastImmediateMicros = Math.max(dueMicros, this.#lastImmediateMicros + 1);
    this.#scheduler.at(this.#lastImmediateMicros, () => this.#scope.enter(callback));
  }

  #drawJitterMicros(bound: number): number {
    return this.#hardware.hasJitter ? this.#random.below(bound) : 0;
  }
}
