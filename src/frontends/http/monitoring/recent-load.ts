/**
 * Samples the request rate and average latency over the last few minutes, for the web console.
 *
 * The node's other load metrics are cumulative since startup, so they do not show recent changes.
 */

import type { StatusApi } from '../../../replica/node-api.ts';

/** The sampling interval. `samplesMax` samples cover five minutes, which is enough to show a recent change in load. */
export const sampleIntervalMs = 5_000;
export const samplesMax = 60;

/** The counters of client requests, by outcome. */
const operationCounters = [
  'gets.answered',
  'gets.unavailable',
  'puts.acknowledged',
  'puts.unknown',
  'agreement.rounds',
];

/** The number of client key requests that the node has served since startup. */
export function countOperations(node: Pick<StatusApi, 'counters'>): number {
  const counters = node.counters();
  return operationCounters.reduce((sum, name) => sum + (counters[name] ?? 0), 0);
}

interface Totals {
  readonly atMs: number;
  readonly operationCount: number;
  /** The number of requests whose latency was measured. */
  readonly measuredCount: number;
  readonly sumMs: number;
}

/** The recent samples, oldest first. */
export interface LoadSamples {
  every_ms: number;
  /** The maximum number of samples. */
  samples_max: number;
  /** Requests per second. */
  requests: number[];
  /** Average request latency in milliseconds; null for an interval in which no request was measured. */
  answer_ms: (number | null)[];
}

export class RecentLoad {
  readonly #node: Pick<StatusApi, 'counters' | 'durations'>;
  readonly #now: () => number;
  readonly #timer: NodeJS.Timeout;
  readonly #samples: { readonly requests: number; readonly latencyMs: number | null }[] = [];
  #previousTotals: Totals;

  /** Takes a sample every few seconds, until `stop`. `now` is a monotonic clock. */
  constructor(node: Pick<StatusApi, 'counters' | 'durations'>, now = () => performance.now()) {
    this.#node = node;
    this.#now = now;
    this.#previousTotals = this.#readTotals();
    this.#timer = setInterval(() => this.sample(), sampleIntervalMs);
    this.#timer.unref();
  }

  stop(): void {
    clearInterval(this.#timer);
  }

  sample(): void {
    const [previous, totals] = [this.#previousTotals, this.#readTotals()];
    this.#previousTotals = totals;
    const seconds = (totals.atMs - previous.atMs) / 1_000;
    const measuredCount = totals.measuredCount - previous.measuredCount;
    this.#samples.push({
      requests: roundToPrecision((totals.operationCount - previous.operationCount) / seconds),
      latencyMs:
        measuredCount === 0 ? null : roundToPrecision((totals.sumMs - previous.sumMs) / measuredCount),
    });
    if (this.#samples.length > samplesMax) this.#samples.shift();
  }

  get stats(): LoadSamples {
    return {
      every_ms: sampleIntervalMs,
      samples_max: samplesMax,
      requests: this.#samples.map(({ requests }) => requests),
      answer_ms: this.#samples.map(({ latencyMs }) => latencyMs),
    };
  }

  #readTotals(): Totals {
    const durations = Object.values(this.#node.durations).flatMap((outcomes) => Object.values(outcomes));
    return {
      atMs: this.#now(),
      operationCount: countOperations(this.#node),
      measuredCount: durations.reduce((sum, { cumulativeCounts }) => sum + (cumulativeCounts.at(-1) ?? 0), 0),
      sumMs: durations.reduce((sum, { sumMs }) => sum + sumMs, 0),
    };
  }
}

function roundToPrecision(value: number): number {
  return Number(value.toPrecision(3));
}
