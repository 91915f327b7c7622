/**
 * Runs a load against a server, in a closed or an open loop.
 *
 * In a closed loop, every connection keeps a fixed number of operations in flight, and starts a new operation when one completes. When the
 * server stalls, fewer operations start, so the percentiles understate the stall (Tene's "coordinated omission"). They are therefore not
 * presented as the latency that users see.
 *
 * In an open loop, operations are scheduled regardless of the server's progress, with exponentially distributed gaps that model independent
 * users. Latency is measured from the *scheduled* start, so it includes any wait for a free connection.
 *
 * Timers have only millisecond resolution, so between operations the open loop blocks instead, for at most 0.1 ms at a time. It also
 * records how far it falls behind schedule.
 */

import type { RecordableHistogram } from 'node:perf_hooks';

import { recordLatency, createLatencyHistogram } from '../latencies.ts';
import { Connection } from './connection.ts';
import type { LoadReport, LoadSpec, Pace } from './load-spec.ts';
import { OperationFlow } from './operation-flow.ts';
import { Payload } from './payload.ts';

const napMs = 0.1;
/** The grace period for operations in flight at the end of the run. */
const drainMsDefault = 10_000;

type Driver = (flow: OperationFlow, connections: readonly Connection[]) => Promise<Paced>;

interface Paced {
  readonly startedMs: number;
  readonly lateness: RecordableHistogram | undefined;
  readonly backlogMax: number;
  /** The number of scheduled operations, sent or not, that had no reply when the run ended. */
  readonly unanswered: number;
}

export async function runLoad(spec: LoadSpec): Promise<LoadReport> {
  const payload = new Payload(spec.valueBytes);
  const { pace } = spec;
  const connections = Array.from({ length: spec.connections }, (_, index) => {
    const url = new URL(spec.urls[index % spec.urls.length] ?? '');
    return new Connection({ dialog: spec.dialog, url, payload });
  });
  const flow = new OperationFlow(spec);
  const driver: Driver = pace.kind === 'closed' ? closedLoop(spec) : openLoop(spec, pace);
  try {
    const problems = await Promise.all(connections.map((connection) => connection.open()));
    const problem = problems.find((text) => text !== undefined);
    if (problem !== undefined) throw new Error(`cannot connect: ${problem}`);
    const { startedMs, lateness, backlogMax, unanswered } = await driver(flow, connections);
    const { lastEndMs, ...counted } = flow.report();
    const problemCounts = unanswered === 0 ? counted.problems : { ...counted.problems, unanswered };
    return {
      ...counted,
      problems: problemCounts,
      durationMs: Math.max(1, lastEndMs - startedMs),
      ...bytesOf(connections),
      lateness,
      backlogMax,
    };
  } finally {
    for (const connection of connections) connection.close();
  }
}

function closedLoop(spec: LoadSpec): Driver {
  return async (flow, connections) => {
    const countFromMs = performance.now() + spec.warmUpMs;
    const endMs = countFromMs + spec.durationMs;
    const slots = connections.length * spec.pipeline;
    let isCounting = false;
    await Promise.all(
      connections.flatMap((connection) =>
        Array.from(
          { length: spec.pipeline },
          () =>
            new Promise<void>((resolve) => {
              // Always start at least one operation, even if the machine stalled for the whole of a short run.
              let hasBegun = false;
              const next = (): void => {
                const nowMs = performance.now();
                if (hasBegun && nowMs >= endMs) {
                  // Keep counting past the end until there is one result per slot, in case operations take longer than the run.
                  if (flow.operations >= slots) flow.stopCounting();
                  resolve();
                  return;
                }
                if (!isCounting && nowMs >= countFromMs) {
                  isCounting = true;
                  flow.startCounting();
                }
                hasBegun = true;
                flow.run(connection, nowMs, next);
              };
              next();
            }),
        ),
      ),
    );
    return { startedMs: countFromMs, lateness: undefined, backlogMax: 0, unanswered: 0 };
  };
}

function openLoop(spec: LoadSpec, { perSecond }: Pace & { readonly kind: 'open' }): Driver {
  return (flow, connections) =>
    new Promise((resolve) => {
      const sleepCell = new Int32Array(new SharedArrayBuffer(4));
      const lateness = createLatencyHistogram();
      const free = connections.flatMap((connection) =>
        Array.from({ length: spec.pipeline }, () => connection),
      );
      const slots = free.length;
      const waiting = new Backlog();
      const startMs = performance.now();
      const countFromMs = startMs + spec.warmUpMs;
      const endMs = countFromMs + spec.durationMs;
      const drainedMs = endMs + (spec.drainMs ?? drainMsDefault);
      let dueMs = startMs;
      let isCounting = false;
      let backlogMax = 0;

      const begin = (meantMs: number): void => {
        const connection = free.pop();
        if (connection === undefined) waiting.add(meantMs);
        else send(meantMs, connection);
      };
      const send = (meantMs: number, connection: Connection): void => {
        flow.run(connection, meantMs, () => {
          const next = performance.now() > drainedMs ? undefined : waiting.take();
          if (next === undefined) free.push(connection);
          else send(next, connection);
        });
      };
      const turn = (): void => {
        const nowMs = performance.now();
        if (!isCounting && nowMs >= countFromMs) {
          isCounting = true;
          flow.startCounting();
        }
        while (dueMs <= nowMs && dueMs < endMs) {
          if (isCounting) recordLatency(lateness, nowMs - dueMs);
          begin(dueMs);
          dueMs += (-Math.log(1 - Math.random()) * 1_000) / perSecond;
        }
        backlogMax = Math.max(backlogMax, waiting.count);
        const isDrained = dueMs >= endMs && free.length === slots;
        if (isDrained || nowMs > drainedMs) {
          flow.stopCounting();
          const unanswered = slots - free.length + waiting.count;
          resolve({ startedMs: countFromMs, lateness, backlogMax, unanswered });
          return;
        }
        const waitMs = Math.min(napMs, dueMs - performance.now());
        if (waitMs > 0) Atomics.wait(sleepCell, 0, 0, waitMs);
        setImmediate(turn);
      };
      turn();
    });
}

/** A FIFO queue of the scheduled times of operations that are waiting for a free connection. */
class Backlog {
  #timesMs: number[] = [];
  #first = 0;

  get count(): number {
    return this.#timesMs.length - this.#first;
  }

  add(meantMs: number): void {
    this.#timesMs.push(meantMs);
  }

  take(): number | undefined {
    const meantMs = this.#timesMs[this.#first];
    if (meantMs === undefined) return undefined;
    this.#first += 1;
    if (this.#first * 2 > this.#timesMs.length) {
      this.#timesMs = this.#timesMs.slice(this.#first);
      this.#first = 0;
    }
    return meantMs;
  }
}

function bytesOf(connections: readonly Connection[]): Pick<LoadReport, 'sentBytes' | 'receivedBytes'> {
  let sentBytes = 0;
  let receivedBytes = 0;
  for (const { bytes } of connections) {
    sentBytes += bytes.sent;
    receivedBytes += bytes.received;
  }
  return { sentBytes, receivedBytes };
}
