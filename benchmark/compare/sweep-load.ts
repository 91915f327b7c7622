/** Measures one row of the sweep (sweep.ts): a few callers repeat an operation, through any of the store's interfaces. */

import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { randomInt } from 'node:crypto';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { promisify } from 'node:util';

import { Redis } from 'ioredis';

import type { Client, connect } from '../../src/client/client.ts';
import { errorMessageOf } from '../../src/core/errors.ts';
import { readCpuSeconds } from '../suite/process-stats.ts';
import type { Load, Target } from './loads.ts';
import { findLibrary } from './variants.ts';

/** What one caller has to work with. */
export interface Caller {
  readonly target: Target;
  readonly index: number;
  readonly redis: Redis;
  /** The variant's own client library, which all callers share. */
  readonly db: Client;
}

export type Operation = (caller: Caller) => Promise<unknown>;

export interface SweepOptions {
  readonly callers?: number;
  readonly prepare?: NonNullable<Load['prepare']>;
  /** What a user of Redis would do instead, if the operation needs an interface that Redis lacks. */
  readonly onRedis?: Operation;
  /** Whether the callers connect to the nodes in turn, instead of all to the first. */
  readonly usesAllNodes?: boolean;
  /** A small request that another connection repeats meanwhile. Its longest wait becomes a figure. */
  readonly bystander?: Operation;
}

const [backoffMsMin, backoffMsMax, retriesMsMax] = [50, 1_000, 120_000];
/** Keeps the bystander's share of the servers' CPU time small. */
const bystanderPauseMs = 20;

const clients = new WeakMap<Target, Client>();

/** Runs the operation at least once for each caller. The first figure is the elapsed time divided by the number of operations. */
export function swept(
  operation: Operation,
  { callers = 1, prepare, onRedis = operation, usesAllNodes = false, bystander }: SweepOptions = {},
): Load {
  return {
    alsoOn: 'redis',
    ...(prepare && { prepare }),
    measure: async (target, { durationMs }) => {
      const run = isRedis(target) ? onRedis : operation;
      const db = clients.get(target) ?? (await connectLibrary(target));
      clients.set(target, db);
      const open = (nodeIndex: number): Redis =>
        new Redis(`redis://${hostOf(target, nodeIndex)}`, { enableReadyCheck: false });
      const connections = Array.from({ length: callers }, (_, index) => open(usesAllNodes ? index : 0));
      const ownConnection = open(0);
      try {
        await Promise.all([...connections, ownConnection].map((redis) => redis.ping()));
        const readCpuMicros = (): number => 1e6 * (readCpuSeconds(target.server.pids) ?? NaN);
        const [startCpuMicros, startMs] = [readCpuMicros(), performance.now()];
        let count = 0;
        const repeat = async (redis: Redis, index: number): Promise<void> => {
          do {
            await run({ target, index, redis, db });
            count++;
          } while (performance.now() < startMs + durationMs);
        };
        const running = Promise.all(connections.map(repeat)).then(() => ({
          µs: (1_000 * (performance.now() - startMs)) / count,
          "servers' CPU µs": (readCpuMicros() - startCpuMicros) / count,
        }));
        if (bystander === undefined) return await running;
        const request = (): Promise<unknown> =>
          bystander({ target, index: callers, redis: ownConnection, db });
        const [figures, longestMs] = await Promise.all([running, timeLongest(request, running)]);
        return { ...figures, "bystander's longest ms": longestMs };
      } finally {
        for (const redis of [...connections, ownConnection]) redis.disconnect();
      }
    },
  };
}

export function isRedis({ variant }: Target): boolean {
  return variant.name === 'redis';
}

export function hostOf({ server: { urls } }: Target, nodeIndex = 0): string {
  return urls[nodeIndex % urls.length]?.host ?? '';
}

/** Repeats an operation after each `BUSY`, with a random exponential backoff. Throws any other error, and the last `BUSY`. */
export function retryingBusy<Args extends readonly unknown[]>(
  operation: (...args: Args) => Promise<unknown>,
): (...args: Args) => Promise<unknown> {
  return async (...args) => {
    const deadlineMs = performance.now() + retriesMsMax;
    for (let backoffMs = backoffMsMin; ; backoffMs = Math.min(2 * backoffMs, backoffMsMax)) {
      try {
        return await operation(...args);
      } catch (error) {
        if (!errorMessageOf(error).startsWith('BUSY ') || performance.now() > deadlineMs) throw error;
        await sleep(randomInt(backoffMs));
      }
    }
  };
}

/** Runs the variant's command line, and resolves to its output. The compile cache spares it what the compiled package need not do either. */
export async function runProgram(target: Target, words: readonly string[], input = ''): Promise<string> {
  const env = { ...process.env, NODE_COMPILE_CACHE: scratchPath(target, 'compile-cache') };
  const running = promisify(execFile)(process.execPath, [target.variant.program, ...words], {
    env,
    maxBuffer: Infinity,
  });
  running.child.stdin?.end(input);
  return (await running).stdout;
}

/** A path that is removed with the target's server. */
export function scratchPath({ server }: Target, name: string): string {
  return join(server.folder ?? assert.fail(), '..', name);
}

/** Repeats `request` until `running` settles, and resolves to the milliseconds that the slowest one took. */
async function timeLongest(request: () => Promise<unknown>, running: Promise<unknown>): Promise<number> {
  const hasSettled = Promise.allSettled([running]).then(() => true);
  let longestMs = 0;
  do {
    const startMs = performance.now();
    await request();
    longestMs = Math.max(longestMs, performance.now() - startMs);
  } while (!(await Promise.race([hasSettled, sleep(bystanderPauseMs, false)])));
  return longestMs;
}

async function connectLibrary({ variant, server }: Target): Promise<Client> {
  const library = (await import(findLibrary(variant))) as { readonly connect: typeof connect };
  return library.connect(server.urls.map(({ origin }) => origin));
}
