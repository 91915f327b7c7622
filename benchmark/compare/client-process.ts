/**
 * One run of an application that uses the TypeScript client. It has a process of its own, so that the memory and CPU time are the client's.
 * It takes a `ClientJob` as its argument, and prints its `Figures`, both as JSON.
 */

import assert from 'node:assert/strict';
import { randomInt } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';

import type { connect, ConnectOptions, KeyOutcome, StoreError } from '../../src/client/client.ts';
import { threeKeyScript } from '../suite/mix.ts';
import type { Figures } from './figures.ts';

export interface ClientJob {
  /** The URL of the client's module. */
  readonly library: string;
  readonly addresses: readonly string[];
  readonly options: Pick<ConnectOptions, 'queuedCallsMax'>;
  readonly call: 'put' | 'get' | 'put or get' | 'putMany' | 'getMany' | 'script';
  readonly pace: 'closed' | 'spike';
  readonly durationMs: number;
}

/** The rates of arrivals during and after a spike, as multiples of the capacity. */
const [spikeFactor, calmFactor] = [4, 0.5];
const inTimeMs = 1_000;
const recoveryMsMax = 120_000;

const job = JSON.parse(process.argv[2] ?? '') as ClientJob;
const db = ((await import(job.library)) as { connect: typeof connect }).connect(job.addresses, job.options);
const value = 'v'.repeat(200);
const drawKey = (prefix = 'item'): string => `${prefix}:${randomInt(2_000)}`;
const bulkKeys = Array.from({ length: 100 }, (_, index) => `item:${index}`);
const calls: Record<ClientJob['call'], () => Promise<unknown>> = {
  put: () => db.put(drawKey(), value),
  get: () => db.get(drawKey()),
  'put or get': () => (randomInt(2) === 0 ? calls.put() : calls.get()),
  putMany: () => db.putMany(bulkKeys.map((key) => [key, value])).then(throwFirstError),
  getMany: () => db.getMany(bulkKeys).then(throwFirstError),
  script: () => db.command('EVAL', threeKeyScript, 3, drawKey('a'), drawKey('b'), drawKey('c')),
};
const call = calls[job.call];
console.log(JSON.stringify(await (job.pace === 'spike' ? measureSpike() : measureCost())));

async function measureCost(): Promise<Figures> {
  const loop = { callers: job.call.endsWith('Many') ? 1 : 32, durationMs: job.durationMs };
  await runClosedLoop(loop);
  const before = process.cpuUsage();
  const { count, perSecond } = await runClosedLoop(loop);
  const { user, system } = process.cpuUsage(before);
  return { 'per second': perSecond, "client's CPU µs": (user + system) / count };
}

/**
 * Warms up, measures the capacity, and then lets calls arrive at random, however many are unfinished. Latency counts from when a call was
 * due. The backlog is gone once neither the unfinished calls nor the overdue ones amount to a quarter of a second.
 */
async function measureSpike(): Promise<Figures> {
  // These callers must fit in the client's queue, or its refusals would lower the capacity.
  await runClosedLoop({ callers: 128, durationMs: job.durationMs });
  const { perSecond: capacity } = await runClosedLoop({ callers: 128, durationMs: job.durationMs / 4 });
  let [dueMs, pendingCount, inTimeCount] = [performance.now(), 0, 0];
  const endMs = dueMs + job.durationMs;
  const failures = { refused: 0, unknown: 0, 'other errors': 0 };
  const arrive = async (atMs: number): Promise<void> => {
    pendingCount++;
    try {
      await call();
      if (performance.now() < Math.min(atMs + inTimeMs, endMs)) inTimeCount++;
    } catch (error) {
      const { code, outcome } = error as StoreError;
      if (outcome === 'unknown') failures.unknown++;
      else failures[code === 'OVERLOADED' ? 'refused' : 'other errors']++;
    }
    pendingCount--;
  };
  while (dueMs < endMs || pendingCount > capacity / 4 || performance.now() - dueMs > 250) {
    assert.ok(performance.now() < endMs + recoveryMsMax, `the backlog does not end: ${pendingCount} calls`);
    // Like a server that reads its sockets, a process that is behind takes a bounded number of arrivals in each turn.
    const untilMs = Math.min(performance.now(), dueMs + 1_000);
    while (dueMs <= untilMs) {
      void arrive(dueMs);
      dueMs -=
        (1_000 * Math.log(1 - Math.random())) / (capacity * (dueMs < endMs ? spikeFactor : calmFactor));
    }
    await sleep(1);
  }
  const backlogMs = Math.max(0, performance.now() - endMs);
  while (pendingCount > 0) await sleep(10);
  return {
    'capacity, per second': capacity,
    'answered within 1 s, % of capacity': (100 * inTimeCount) / ((capacity * job.durationMs) / 1_000),
    "client's peak RSS, MB": (process.resourceUsage().maxRSS * 1_024) / 1e6,
    'backlog gone after, s': backlogMs / 1_000,
    ...failures,
  };
}

/** Counts the calls that succeed. Throws if none does. */
async function runClosedLoop({
  callers,
  durationMs,
}: Readonly<Record<'callers' | 'durationMs', number>>): Promise<Record<'count' | 'perSecond', number>> {
  const startMs = performance.now();
  let count = 0;
  let lastError: unknown;
  const repeat = async (): Promise<void> => {
    while (performance.now() < startMs + durationMs) {
      try {
        await call();
        count++;
      } catch (error) {
        lastError = error;
        await sleep(10);
      }
    }
  };
  await Promise.all(Array.from({ length: callers }, repeat));
  if (count === 0) throw new Error('no call has succeeded', { cause: lastError });
  return { count, perSecond: (1_000 * count) / (performance.now() - startMs) };
}

function throwFirstError(outcomes: readonly KeyOutcome<unknown, unknown>[]): void {
  for (const { error } of outcomes) assert.ifError(error);
}
