/**
 * Logs when client-visible problems start and stop: lost read or write quorums, and failing requests.
 *
 * The node is checked once a second. A problem is logged immediately, but a recovery only after a quiet period. This keeps the log short
 * even if the node flaps, or fails ten thousand requests a second.
 */

import { formatDuration } from '../core/text/format-duration.ts';
import { pluralize } from '../core/text/pluralize.ts';
import type { Clock } from '../ports/clock.ts';
import type { LogFields, Observer } from '../ports/observer.ts';
import type { StatusApi } from '../node/operator/status-api.ts';
import { BackgroundTask, type TaskList } from '../node/base/background-task.ts';
import { programLimits } from '../program/program-limits.ts';

export interface ServiceLogOptions {
  /** Returns the running node, or undefined during an in-process restart. */
  readonly getNode: () => Pick<StatusApi, 'readiness' | 'counters'> | undefined;
  readonly tasks: TaskList;
  readonly clock: Clock;
  readonly observer: Observer;
}

/** Maps each field of the `requests.failing` log line to the failure counters that it sums. */
const failureCounters = {
  reads: ['gets.unavailable'],
  writes: ['puts.unknown'],
  changes: ['changes.unavailable'],
  overload: ['admission.refused.late', 'admission.refused.full'],
} as const;

export class ServiceLog {
  readonly #options: ServiceLogOptions;
  readonly #task: BackgroundTask;
  readonly #startedMs: number;
  /** The readiness that was last logged; undefined if none has been logged yet. */
  #wasLoggedReady: boolean | undefined;
  /** The times of the node's latest transitions to ready and to not ready. */
  #readySinceMs: number | undefined;
  #notReadySinceMs: number;
  /** The number of failures logged so far, by kind. */
  readonly #loggedCounts = new Map<string, number>();
  /** When failed requests were last logged; undefined while no requests are failing. */
  #failuresLoggedAtMs: number | undefined;

  constructor(options: ServiceLogOptions) {
    this.#options = options;
    this.#startedMs = this.#notReadySinceMs = options.clock.monotonicNow();
    const intervalMs = programLimits.serviceCheckMs;
    this.#task = new BackgroundTask({
      ...options,
      name: 'service-log',
      initialDelayMs: intervalMs,
      errorBackoffMs: intervalMs,
      iterate: () => {
        this.check();
        return Promise.resolve(intervalMs);
      },
    });
    this.#task.start();
  }

  stop(): Promise<void> {
    return this.#task.stop();
  }

  check(): void {
    const { getNode, clock } = this.#options;
    const runningNode = getNode();
    if (runningNode === undefined) return;
    const nowMs = clock.monotonicNow();
    const readiness = runningNode.readiness();
    this.#checkReadiness(readiness, nowMs);
    this.#checkFailures(runningNode.counters(), readiness.message, nowMs);
  }

  #checkReadiness(readiness: ReturnType<StatusApi['readiness']>, nowMs: number): void {
    const { ready, read, write, message } = readiness;
    if (!ready) {
      this.#readySinceMs = undefined;
      // Do not warn right after startup: members that start together need a moment to connect to each other.
      const isStarting =
        this.#wasLoggedReady === undefined && nowMs - this.#startedMs < programLimits.serviceStableMs;
      if (this.#wasLoggedReady === false || isStarting) return;
      this.#wasLoggedReady = false;
      this.#notReadySinceMs = nowMs;
      const affected = read ? 'writes' : write ? 'reads' : 'reads and writes';
      this.#log('warn', 'node.not-ready', `${affected} may fail for lack of a quorum: ${message}`);
      return;
    }
    this.#readySinceMs ??= nowMs;
    if (this.#wasLoggedReady === true) return;
    const stableMs = nowMs - this.#readySinceMs;
    if (this.#wasLoggedReady === false && stableMs < programLimits.serviceStableMs) return;
    const outageText = formatDuration(this.#readySinceMs - this.#notReadySinceMs);
    const recoveredMessage = `read and write quorums have been available again for ${formatDuration(stableMs)}, after an outage of ${outageText}`;
    const isFirst = this.#wasLoggedReady === undefined;
    this.#wasLoggedReady = true;
    this.#log('info', 'node.ready', isFirst ? 'read and write quorums are available' : recoveredMessage);
  }

  #checkFailures(counters: ReturnType<StatusApi['counters']>, readinessText: string, nowMs: number): void {
    const sinceLastLogMs = nowMs - (this.#failuresLoggedAtMs ?? -Infinity);
    if (sinceLastLogMs < programLimits.failureLogIntervalMs) return;
    const newFailures = this.#takeNewFailures(counters);
    const total = Object.values(newFailures).reduce((sum, count) => sum + count, 0);
    if (total > 0) {
      const periodText =
        this.#failuresLoggedAtMs === undefined ? '' : ` in the last ${formatDuration(sinceLastLogMs)}`;
      this.#failuresLoggedAtMs = nowMs;
      const fields = { ...newFailures, state: readinessText };
      this.#log(
        'warn',
        'requests.failing',
        `${pluralize(total, 'request has', 'requests have')} failed${periodText}`,
        fields,
      );
    } else if (this.#failuresLoggedAtMs !== undefined) {
      this.#failuresLoggedAtMs = undefined;
      this.#log('info', 'requests.answered', `no request has failed for ${formatDuration(sinceLastLogMs)}`);
    }
  }

  /** The number of failures since the last call, by kind. */
  #takeNewFailures(counters: ReturnType<StatusApi['counters']>): Readonly<Record<string, number>> {
    const newFailures: Record<string, number> = {};
    for (const [kind, names] of Object.entries(failureCounters)) {
      const count = names.reduce((sum, name) => sum + (counters[name] ?? 0), 0);
      const loggedCount = this.#loggedCounts.get(kind) ?? 0;
      this.#loggedCounts.set(kind, count);
      // The counters reset to zero when the node restarts in-process.
      const delta = count < loggedCount ? count : count - loggedCount;
      if (delta > 0) newFailures[kind] = delta;
    }
    return newFailures;
  }

  #log(level: 'info' | 'warn', event: string, message: string, fields?: LogFields): void {
    this.#options.observer.log(level, event, message, fields);
  }
}
