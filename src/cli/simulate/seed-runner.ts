/**
 * Controls one thread that runs and checks seeds: it takes a block of seeds and returns a report for each.
 *
 * A seed that runs out of memory and crashes its thread, or that times out, counts as a violated guarantee. The next block gets a
 * new thread.
 */

import { extname } from 'node:path';
import { Worker } from 'node:worker_threads';

import { errorMessageOf } from '../../core/errors.ts';
import type { ScenarioReport } from '../../sim/scenarios/scenario.ts';
import type { SwarmPlan } from '../../sim/plans/swarm-plan.ts';

/** A block of consecutive seeds. */
export interface SeedTask {
  readonly from: number;
  readonly count: number;
  /** Overrides the fault plan that would be generated from each seed. */
  readonly plan: SwarmPlan | undefined;
  /** Runs every seed divisible by this number twice and compares the traces; 0 for none. */
  readonly twiceOneIn: number;
}

/** The result of one seed. */
export interface SeedReport extends ScenarioReport {
  readonly seed: number;
  /** Set if the run was stopped at its time limit. */
  readonly isTimedOut?: boolean;
  /** Empty if the run did not finish. */
  readonly traceHash: string;
  readonly secondTraceHash: string | undefined;
  readonly virtualMicros: number;
  readonly counts: readonly (readonly [name: string, count: number])[];
}

export type SeedMessage =
  | { readonly kind: 'judged'; readonly report: SeedReport }
  | { readonly kind: 'done' };

/** The slowest seeds take a few seconds of CPU time, so a run that takes this long has hung, even on a busy machine. */
const seedTimeoutMs = 600_000;

// A `.ts` file in a checkout, a `.js` file in the package.
const workerFile = new URL(`./seed-worker${extname(import.meta.filename)}`, import.meta.url);

export class SeedRunner {
  readonly #seedTimeoutMs: number;
  #worker: Worker | undefined;

  constructor(options: { readonly seedTimeoutMs?: number } = {}) {
    this.#seedTimeoutMs = options.seedTimeoutMs ?? seedTimeoutMs;
  }

  /**
   * Runs and checks a block of seeds, and resolves when all its seeds are reported. Takes one block at a time. If the thread exits
   * early, the rest of the block is skipped.
   */
  run(task: SeedTask, onReport: (report: SeedReport) => void): Promise<void> {
    const worker = (this.#worker ??= new Worker(workerFile));
    return new Promise((resolve) => {
      let current = task.from;
      let timer: NodeJS.Timeout | undefined;
      const settle = (): void => {
        clearTimeout(timer);
        worker.off('message', onMessage).off('error', onError).off('exit', onExit);
        resolve();
      };
      const failed = (message: string, details: Pick<SeedReport, 'isTimedOut'> = {}): void => {
        settle();
        this.#worker = undefined;
        void worker.terminate();
        onReport({ ...endedEarly(current, message), ...details });
      };
      const watch = (): void => {
        clearTimeout(timer);
        timer = setTimeout(() => {
          failed(`the run did not end within ${this.#seedTimeoutMs / 1000} s`, { isTimedOut: true });
        }, this.#seedTimeoutMs);
      };
      const onMessage = (message: SeedMessage): void => {
        if (message.kind === 'done') return settle();
        current = message.report.seed + 1;
        watch();
        onReport(message.report);
      };
      const onError = (error: unknown): void => failed(`the run ended its thread: ${errorMessageOf(error)}`);
      const onExit = (code: number): void => failed(`the run ended its thread with code ${code}`);
      worker.on('message', onMessage).on('error', onError).on('exit', onExit);
      watch();
      // oxlint-disable-next-line unicorn/require-post-message-target-origin -- a thread is no window
      worker.postMessage(task);
    });
  }

  /** Terminates the thread, even in the middle of a run. */
  async stop(): Promise<void> {
    const worker = this.#worker;
    this.#worker = undefined;
    await worker?.terminate();
  }
}

function endedEarly(seed: number, message: string): SeedReport {
  return {
    seed,
    broken: [{ guarantee: 'the-run-ends-well', key: undefined, message }],
    operations: 0,
    acknowledged: 0,
    faults: 0,
    traceHash: '',
    secondTraceHash: undefined,
    virtualMicros: 0,
    counts: [],
  };
}
