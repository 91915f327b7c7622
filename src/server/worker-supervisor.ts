/**
 * Supervises the workers of a node: starts them together, restarts any worker that exits, and stops them together.
 *
 * If a worker exits before it has ever served requests, the configuration or the machine is at fault. A restart would fail too, so all
 * workers are stopped. A worker that exits later is always restarted, with exponential backoff. The other workers keep serving meanwhile,
 * and each exit is logged as an error. A worker that has left the cluster is not restarted, and the node exits when its last worker has
 * left.
 */

import { exitCodes } from '../program/command-failure.ts';
import { programLimits } from '../program/program-limits.ts';
import { createDeferred } from '../core/async/deferred.ts';
import type { CancelTimer, Clock } from '../ports/clock.ts';
import type { Observer } from '../ports/observer.ts';

/** A handle to a worker process. The process reports its status through `WorkerEvents`. */
export interface WorkerProcess {
  readonly pid: number;
  /** Asks the worker to stop cleanly. */
  stop(): void;
  /** Asks the worker to reload, as on SIGHUP. */
  reload(): void;
  kill(): void;
}

export interface WorkerEvents {
  /** Called when the worker starts accepting requests. */
  onServing(): void;
  /** Called once, when the worker has exited. No events follow. */
  onEnd(end: WorkerEnd): void;
}

export interface WorkerEnd {
  /** The exit code; null if the worker was killed by a signal. */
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

/** The outcome of starting the workers. `failed` names the worker that exited during startup; by then all other workers have exited too. */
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

  /** Resolves with the exit status of each worker, once all have exited and none will be restarted. */
  get ended(): Promise<readonly WorkerEnd[]> {
    return this.#allExited.promise;
  }

  /** Starts all workers. Resolves once all are serving, or once all have exited because one failed to start. */
  start(): Promise<WorkersStart> {
    for (const slot of this.#slots) this.#launch(slot);
    return this.#started.promise;
  }

  /** Asks all workers to stop, and disables restarts. Resolves to the exit status of each worker. */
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

  /** Kills all workers and disables restarts. */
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
    if (slot.hasServed) observer.log('info', 'worker.restarted', `worker ${slot.worker} is serving again`);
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
    if (end.code === exitCodes.workerRemoved) {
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
      `worker ${slot.worker} ${describeEnd(end)}; restarting it in ${pauseMs} ms`,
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

/** Describes how a process exited, such as "exited with code 1". */
export function describeEnd({ code, signal }: WorkerEnd): string {
  if (signal !== null) return `was killed by ${signal}`;
  return code === null ? 'could not be spawned' : `exited with code ${code}`;
}

/**
 * The delay before a worker is restarted. The delay is very short at first. It doubles, up to a limit, for each consecutive run of the
 * worker that lasted less than `workerStableMs`.
 */
export function restartPauseMs(failures: number): number {
  const { workerRestartMsMin, workerRestartMsMax } = programLimits;
  return Math.min(workerRestartMsMin * 2 ** Math.min(Math.max(failures, 0), 30), workerRestartMsMax);
}
