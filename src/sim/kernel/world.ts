/**
 * The world of one run: virtual time, randomness and listeners.
 *
 * Either of two event loops can drive it. `runWorld` (simulation.ts) is one synchronous call, which needs Node. `PacedRun` (paced-run.ts)
 * yields to the real event loop after each event, so it also runs in a browser. A seed gives the same history in both.
 */

import type { Narrator } from '../narrator.ts';
import type { OtherRelease } from '../other-release.ts';
import { Sometimes } from '../sometimes.ts';
import type { Drain } from './drain.ts';
import { Scheduler } from './scheduler.ts';
import { SimRandom } from './sim-random.ts';
import { TraceHash } from './trace-hash.ts';
import type { TraceLog } from './trace-log.ts';

export interface World {
  readonly seed: number;
  readonly scheduler: Scheduler;
  /** The root random generator. Users call `fork` on it, so that each concern has its own stream. */
  readonly random: SimRandom;
  readonly sometimes: Sometimes;
  /** Narrates the events of one key, if requested. */
  readonly narrator: Narrator | undefined;
  /** Writes a trace of everything, if it was requested. */
  readonly traceLog: TraceLog | undefined;
  /** Another release, which some nodes run beside the current release; usually none. */
  readonly otherRelease: OtherRelease | undefined;
  /** Logs an action on the cluster to the narrator and the trace. */
  note(text: string): void;
  /** Resolves after this much virtual time. */
  sleep(micros: number): Promise<void>;
  /**
   * Resolves after all effects of the running event, and before the next event. This keeps a run deterministic even if the caller pauses
   * for user input before its next action.
   */
  afterEvent(): Promise<void>;
}

/** More virtual time than any scenario needs. */
export const virtualMicrosMax = 3_600 * 1_000_000;

export class SimulatedWorld implements World {
  readonly seed: number;
  readonly scheduler: Scheduler;
  readonly random: SimRandom;
  readonly sometimes: Sometimes;
  readonly narrator: Narrator | undefined;
  readonly traceLog: TraceLog | undefined;
  readonly otherRelease: OtherRelease | undefined;
  readonly #waiting: (() => void)[] = [];

  constructor(options: {
    readonly seed: number;
    readonly drain: Drain;
    readonly narrator?: Narrator | undefined;
    readonly traceLog?: TraceLog | undefined;
    readonly sometimes?: Sometimes | undefined;
    readonly otherRelease?: OtherRelease | undefined;
  }) {
    const { seed, drain, narrator, traceLog } = options;
    this.seed = seed;
    this.random = new SimRandom(seed);
    this.scheduler = new Scheduler({ ties: this.random.fork('ties'), drain, trace: new TraceHash() });
    this.sometimes = options.sometimes ?? new Sometimes();
    this.narrator = narrator;
    this.traceLog = traceLog;
    this.otherRelease = options.otherRelease;
    narrator?.begin(this.scheduler);
    traceLog?.begin(this.scheduler);
  }

  note(text: string): void {
    this.narrator?.tell(text);
    this.traceLog?.add('note', undefined, { text });
  }

  sleep(micros: number): Promise<void> {
    return new Promise((resolve) => {
      this.scheduler.after(micros, resolve);
    });
  }

  afterEvent(): Promise<void> {
    return new Promise((resolve) => {
      this.#waiting.push(resolve);
    });
  }

  /** Whether any caller is waiting in `afterEvent`. */
  get isAwaited(): boolean {
    return this.#waiting.length > 0;
  }

  /** Called by the event loop between two events: resumes the first caller waiting in `afterEvent`. */
  endEvent(): void {
    this.#waiting.shift()?.();
  }
}
