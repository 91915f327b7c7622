/**
 * The shared environment of one simulation run: virtual time, randomness and observers.
 *
 * Two drivers can run it. `runWorld` (simulation.ts) is one synchronous call and requires Node.js. `InteractiveRun` (interactive-run.ts) yields to the
 * real event loop after each event, so it also works in a browser. A seed gives the same history with both.
 */

import type { ReportViolation } from '../checkers/violation.ts';
import type { Narrator } from '../narrator.ts';
import type { OtherRelease } from '../other-release.ts';
import { Coverage } from '../coverage.ts';
import type { DrainMicrotasks } from './drain.ts';
import { Scheduler } from './scheduler.ts';
import { SimRandom } from './sim-random.ts';
import { TraceHash } from './trace-hash.ts';
import type { TraceLog } from './trace-log.ts';

export interface World {
  readonly seed: number;
  readonly scheduler: Scheduler;
  /** The root random generator. Each component calls `fork` on it to get its own random stream. */
  readonly random: SimRandom;
  readonly coverage: Coverage;
  /** Prints a readable account of the events that affect one key; undefined unless requested. */
  readonly narrator: Narrator | undefined;
  /** Writes a JSON trace of all events; undefined unless requested. */
  readonly traceLog: TraceLog | undefined;
  /** A different release of mini-dynamo that some nodes run, for mixed-version tests; usually undefined. */
  readonly otherRelease: OtherRelease | undefined;
  /** If set, the rules on clock bounds, floors and strays are checked while the nodes run. */
  readonly onViolation: ReportViolation | undefined;
  /** Reports an action on the cluster, such as a fault, to the narrator and the trace. */
  note(text: string): void;
  /** Resolves after this much virtual time. */
  sleep(micros: number): Promise<void>;
  /**
   * Resolves after all effects of the current event, and before the next event. This keeps a run deterministic even if the caller then
   * waits for user input.
   */
  waitForEventEnd(): Promise<void>;
}

/** The limit on a run's virtual time: one hour, which is more than any scenario needs while its machines are awake. */
export const virtualMicrosMax = 3_600 * 1_000_000;

export class SimulatedWorld implements World {
  readonly seed: number;
  readonly scheduler: Scheduler;
  readonly random: SimRandom;
  readonly coverage: Coverage;
  readonly narrator: Narrator | undefined;
  readonly traceLog: TraceLog | undefined;
  readonly otherRelease: OtherRelease | undefined;
  readonly onViolation: ReportViolation | undefined;
  readonly #waiters: (() => void)[] = [];

  constructor(options: {
    readonly seed: number;
    readonly drain: DrainMicrotasks;
    readonly narrator?: Narrator | undefined;
    readonly traceLog?: TraceLog | undefined;
    readonly coverage?: Coverage | undefined;
    readonly otherRelease?: OtherRelease | undefined;
    readonly onViolation?: ReportViolation | undefined;
  }) {
    const { seed, drain, narrator, traceLog } = options;
    this.seed = seed;
    this.random = new SimRandom(seed);
    this.scheduler = new Scheduler({ random: this.random.fork('ties'), drain, trace: new TraceHash() });
    this.coverage = options.coverage ?? new Coverage();
    this.narrator = narrator;
    this.traceLog = traceLog;
    this.otherRelease = options.otherRelease;
    this.onViolation = options.onViolation;
    narrator?.begin(this.scheduler);
    traceLog?.begin(this.scheduler);
  }

  note(text: string): void {
    this.narrator?.log(text);
    this.traceLog?.add('note', undefined, { text });
  }

  sleep(micros: number): Promise<void> {
    return new Promise((resolve) => {
      this.scheduler.after(micros, resolve);
    });
  }

  waitForEventEnd(): Promise<void> {
    return new Promise((resolve) => {
      this.#waiters.push(resolve);
    });
  }

  /** Whether any caller is waiting in `waitForEventEnd`. */
  get hasWaiters(): boolean {
    return this.#waiters.length > 0;
  }

  /** Resumes the first caller waiting in `waitForEventEnd`. The driver calls this between events. */
  resumeNextWaiter(): void {
    this.#waiters.shift()?.();
  }
}
