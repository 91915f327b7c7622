/**
 * Keeps the workers of a node running: starts them together, restarts each worker that exits, stops them together.
 *
 * If a worker exits before it ever served, the configuration or the machine is at fault and another start would fail too, so all
 * workers are stopped. A worker that exits later is restarted, however often, with exponential backoff. The other workers serve
 * meanwhile, and each exit is logged as an error. A worker that has left the cluster stays down, and the node exits with its last
 * worker.
 */

import { exitCodes } from '../program/command-failure.ts';
import { programLimits } from '../program/program-limits.ts';
import { createDeferred } from '../core/open-promise.ts';
import type { CancelTimer, Clock } from '../ports/clock.ts';
import type { Observer } from '../ports/observer.ts';

/** A started process. Its `WorkerEvents` are notified when it serves or exits. */
export interface WorkerProcess {
  readonly pid: number;
  /** Asks the worker to stop cleanly. */
  stop(): void;
  /** Asks the worker to reload, as on SIGHUP. */
  reload(): void;
  /** Kills the worker. */
  kill(): void;
}

export interface WorkerEvents {
  /** The worker takes requests. */
  onServing(): void;
  /** The worker is gone. Called once, as the last event. */
  onEnd(end: WorkerEnd): void;
}

export interface WorkerEnd {
  /** Null when a signal killed the worker. */
  readonly code: number | null;
  readonly signal: string | null;
  /** Why the worker could not start, as reported by the worker. */
  readonly reason?: string | undefined;
}

export interface WorkerSupervisorOptions {
  readonly workers: number;
  readonly launch: (worker: number, events: WorkerEvents) => WorkerProcess;
  readonly clock: Clock;
  readonly observer: Observer;
}

/** The outcome of the start. `failed` names the worker that exited before it served; all other workers have exited too. */
export type WorkersStart =
  | { readonly kind: 'serving' }
  | { readonly kind: 'stopped' }
  | { readonly kind: 'failed'; readonly worker: number; readonly end: WorkerEnd };

interface Slot {
  readonly worker: number;
  process: WorkerProcess | undefined;
  hasServed: boolean;
  /** True if the worker is no longer a member of the cluster. */
  isGone: boolean;
  startedAtMs: number;
  failures: number;
  cancelRestart: CancelTimer | undefined;
  lastEnd: WorkerEnd | undefined;
}

export class WorkerSupervisor {
  readonly #options: WorkerSupervisorOptions;
  readonly #slots: readonly Slot[];
  readonly #started = createDeferred<WorkersStart>();
  readonly #allExited = createDeferred<readonly WorkerEnd[]>();
  #isStopping = false;
  #failed: { readonly worker: number; readonly end: WorkerEnd } | undefined;

  constructor(options: WorkerSupervisorOptions) {
    this.#options = options;
    this.#slots = Array.from({ length: options.workers }, (_, index) => ({
      worker: index + 1,
      process: undefined,
      hasServed: false,
      isGone: false,
      startedAtMs: 0,
      failures: 0,
      cancelRestart: undefined,
      lastEnd: undefined,
    }));
  }

  /** The ids of the running processes. */
  get pids(): readonly number[] {
    return this.#slots.flatMap(({ process }) => process?.pid ?? []);
  }

  /** Resolves once all workers have exited for good, with the exit status of each. */
  get ended(): Promise<readonly WorkerEnd[]> {
    return this.#allExited.promise;
  }

  /** Starts all workers. Resolves once all serve, or once all have exited because one failed. */
  start(): Promise<WorkersStart> {
    for (const slot of this.#slots) this.#launch(slot);
    return this.#started.promise;
  }

  /** Asks all workers to stop and restarts none. Resolves to the exit status of each. */
  stop(): Promise<readonly WorkerEnd[]> {
    if (!this.#isStopping) {
      this.#isStopping = true;
      for (const slot of this.#slots) {
        slot.cancelRestart?.();
        slot.process?.stop();
      }
      this.#endWhenAllHave();
    }
    return this.#allExited.promise;
  }

  /** Passes SIGHUP on to the running workers. */
  reload(): void {
    for (const { process } of this.#slots) process?.reload();
  }

  /** Kills all workers and restarts none. */
  kill(): void {
    void this.stop();
    for (const { process } of this.#slots) process?.kill();
  }

  #launch(slot: Slot): void {
    slot.cancelRestart = undefined;
    slot.startedAtMs = this.#options.clock.monotonicNow();
    slot.process = this.#options.launch(slot.worker, {
      onServing: () => this.#onServing(slot),
      onEnd: (end) => this.#onEnd(slot, end),
    });
  }

  #onServing(slot: Slot): void {
    const { observer } = this.#options;
    if (slot.hasServed) observer.log('info', 'worker.restarted', `worker ${slot.worker} serves again`);
    slot.hasServed = true;
    this.#tellIfServing();
  }

  #tellIfServing(): void {
    const isReady = this.#slots.every(({ hasServed, isGone }) => hasServed || isGone);
    if (isReady) this.#started.resolve({ kind: 'serving' });
  }

  #onEnd(slot: Slot, end: WorkerEnd): void {
    slot.process = undefined;
    slot.lastEnd = end;
    if (this.#isStopping) return this.#endWhenAllHave();
    if (end.code === exitCodes.workerGone) {
      slot.isGone = true;
      if (this.#slots.every(({ isGone }) => isGone)) void this.stop();
      else this.#tellIfServing();
      return;
    }
    if (!slot.hasServed) {
      this.#failed = { worker: slot.worker, end };
      void this.stop();
      return;
    }
    this.#restartLater(slot, end);
  }

  #restartLater(slot: Slot, end: WorkerEnd): void {
    const { clock, observer } = this.#options;
    const livedMs = clock.monotonicNow() - slot.startedAtMs;
    slot.failures = livedMs >= programLimits.workerStableMs ? 0 : slot.failures + 1;
    const pauseMs = restartPauseMs(slot.failures - 1);
    observer.log(
      'error',
      'worker.ended',
      `worker ${slot.worker} ${describeEnd(end)}; it is started again in ${pauseMs} ms`,
    );
    slot.cancelRestart = clock.startTimer(pauseMs, () => this.#launch(slot));
  }

  #endWhenAllHave(): void {
    if (this.#slots.some(({ process }) => process !== undefined)) return;
    this.#started.resolve(
      this.#failed === undefined ? { kind: 'stopped' } : { kind: 'failed', ...this.#failed },
    );
    this.#allExited.resolve(this.#slots.flatMap(({ lastEnd }) => lastEnd ?? []));
  }
}

/** Describes how a process exited, to follow its name in a message. */
export function describeEnd({ code, signal }: WorkerEnd): string {
  if (signal !== null) return `was killed by ${signal}`;
  return code === null ? 'could not be spawned' : `exited with code ${code}`;
}

/**
 * The pause before a worker is started again. The pause doubles with each consecutive run that was shorter than `workerStableMs`,
 * up to a limit; the first pause is too short to notice.
 */
export function restartPauseMs(failures: number): number {
  const { workerRestartMsMin, workerRestartMsMax } = programLimits;
  return Math.min(workerRestartMsMin * 2 ** Math.min(Math.max(failures, 0), 30), workerRestartMsMax);
}
