/**
 * Samples the request rate and average latency over the last few minutes, for the web console.
 *
 * The node's other load metrics are cumulative since startup, so they do not show recent changes.
 */

import type { StatusApi } from '../../../replica/node-api.ts';

/** The sampling interval. `samplesMax` samples cover five minutes, which is enough to show a recent change in load. */
export const sampleMs = 5_000;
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
export function operationsOf(node: Pick<StatusApi, 'counters'>): number {
  const counters = node.counters();
  return operationCounters.reduce((sum, name) => sum + (counters[name] ?? 0), 0);
}

interface Totals {
  readonly atMs: number;
  readonly operations: number;
  /** The number of requests whose latency was measured. */
  readonly measured: number;
  readonly sumMs: number;
}

/** The recent samples, oldest first. */
export interface RecentFigures {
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
  readonly #samples: { readonly requests: number; readonly answerMs: number | null }[] = [];
  #before: Totals;

  /** Takes a sample every few seconds, until `stop`. `now` is a monotonic clock. */
  constructor(node: Pick<StatusApi, 'counters' | 'durations'>, now = () => performance.now()) {
    this.#node = node;
    this.#now = now;
    this.#before = this.#totals();
    this.#timer = setInterval(() => this.sample(), sampleMs);
    this.#timer.unref();
  }

  stop(): void {
    clearInterval(this.#timer);
  }

  sample(): void {
    const [before, totals] = [this.#before, this.#totals()];
    this.#before = totals;
    const seconds = (totals.atMs - before.atMs) / 1_000;
    const measured = totals.measured - before.measured;
    this.#samples.push({
      requests: rounded((totals.operations - before.operations) / seconds),
      answerMs: measured === 0 ? null : rounded((totals.sumMs - before.sumMs) / measured),
    });
    if (this.#samples.length > samplesMax) this.#samples.shift();
  }

  get figures(): RecentFigures {
    return {
      every_ms: sampleMs,
      samples_max: samplesMax,
      requests: this.#samples.map(({ requests }) => requests),
      answer_ms: this.#samples.map(({ answerMs }) => answerMs),
    };
  }

  #totals(): Totals {
    const durations = Object.values(this.#node.durations).flatMap((outcomes) => Object.values(outcomes));
    return {
      atMs: this.#now(),
      operations: operationsOf(this.#node),
      measured: durations.reduce((sum, { cumulative }) => sum + (cumulative.at(-1) ?? 0), 0),
      sumMs: durations.reduce((sum, { sumMs }) => sum + sumMs, 0),
    };
  }
}

function rounded(value: number): number {
  return Number(value.toPrecision(3));
}
