/** The kinds of load from which comparisons.ts builds its rows. */

import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { promisify } from 'node:util';

import { Redis } from 'ioredis';

import type { RunningServer } from '../../test/support/servers/server-process.ts';
import { fillKeys, smallValueBytes } from '../suite/bench.ts';
import { storeHttp, storeRedis } from '../suite/contestants.ts';
import type { DialogSpec } from '../suite/dialog.ts';
import type { LoaderPool } from '../suite/loader-pool.ts';
import { measureRun, type RunSpec } from '../suite/measure-run.ts';
import { counts, type Mix } from '../suite/mix.ts';
import type { Run } from '../suite/results.ts';
import { measureJobs } from '../suite/sections/queues.ts';
import { measureWebRequests, type WebLoad } from '../suite/sections/web.ts';
import type { ClientJob } from './client-process.ts';
import type { Figures } from './figures.ts';
import type { ShapeName } from './shapes.ts';
import { findLibrary, type Variant } from './variants.ts';

/** A variant's running cluster. */
export interface Target {
  readonly variant: Variant;
  readonly server: RunningServer;
  readonly loaders: LoaderPool;
  /** Caps the number of keys that a load writes in advance, and draws from. */
  readonly keysMax: number;
}

export interface Load {
  /** The other kind of server that can serve it. */
  readonly alsoOn?: 'bare' | 'kvrocks' | 'redis';
  /** The shape that it runs on instead of its comparison's shapes. `--shape` overrides both. */
  readonly shape?: ShapeName;
  /** Writes its data. Loads that share this function share one call of it. */
  readonly prepare?: (target: Target) => Promise<void>;
  measure(target: Target, run: Readonly<Record<'round' | 'durationMs', number>>): Promise<Figures>;
}

type GeneratorOptions = Partial<RunSpec> & { readonly dialog?: DialogSpec };

export const usualKeys = 20_000;
const usualSpec = {
  connections: 64,
  pipeline: 1,
  warmUpMs: 0,
  valueBytes: smallValueBytes,
  pace: { kind: 'closed' },
} as const;

/** A closed loop of the suite's load generator, by default over 64 Redis connections. */
export function generated(
  mix: Mix,
  { dialog = storeRedis.dialog, keys = usualKeys, ...changes }: GeneratorOptions = {},
): Load {
  return {
    alsoOn: dialog.kind === 'redis' ? 'kvrocks' : 'bare',
    ...(mix.commands === undefined && { prepare: fillUsualKeys }),
    measure: async ({ server, loaders, keysMax }, { round, durationMs }) => {
      const spec = { ...usualSpec, ...changes, mix, durationMs, keys: Math.min(keys, keysMax) };
      return summarize(await measureRun({ ...storeRedis, dialog, server }, spec, { loaders, round }));
    },
  };
}

/** Redis commands, separated by semicolons. Each `#` becomes a random number. */
export function commands(text: string, options?: GeneratorOptions): Load {
  return generated({ ...counts, commands: text.split('; ') }, options);
}

/** Returns a `prepare` that passes the numbers below `count` to `write`, a thousand at a time. */
export function filledBy(
  count: number,
  write: (redis: Redis, numbers: number[]) => Promise<unknown>,
): (target: Target) => Promise<void> {
  return async ({ server, keysMax }) => {
    const redis = new Redis(`redis://${server.urls[0]?.host}`);
    const numbers = Array.from({ length: Math.min(count, keysMax) }, (_, index) => index);
    try {
      while (numbers.length > 0) await write(redis, numbers.splice(0, 1_000));
    } finally {
      redis.disconnect();
    }
  };
}

/** BullMQ, with a queue and a worker for each node. Its default prefix is a key group. */
export function jobs(prefix = 'bull'): Load {
  return { measure: (target, run) => measureJobs(target, { ...run, jobs: 1, prefix }).then(summarize) };
}

/** A web server's requests through ioredis. */
export function web(options: Partial<WebLoad> = {}): Load {
  return {
    alsoOn: 'kvrocks',
    measure: (target, run) => measureWebRequests(target, { ...options, ...run }).then(summarize),
  };
}

/** Calls of the variant's TypeScript client, in a new process for each run. */
export function client(call: ClientJob['call'], pace: ClientJob['pace']): Load {
  return {
    measure: async ({ variant, server }, { durationMs }) => {
      const library = findLibrary(variant);
      const addresses = server.urls.map(({ origin }) => origin);
      const job: ClientJob = { library, addresses, options: variant.client ?? {}, call, pace, durationMs };
      const words = [join(import.meta.dirname, 'client-process.ts'), JSON.stringify(job)];
      return JSON.parse((await promisify(execFile)(process.execPath, words)).stdout) as Figures;
    },
  };
}

async function fillUsualKeys({ variant, server, loaders, keysMax }: Target): Promise<void> {
  const contestant = { ...(variant.name === 'kvrocks' ? storeRedis : storeHttp), server };
  await fillKeys({ loaders }, contestant, { to: Math.min(usualKeys, keysMax), valueBytes: smallValueBytes });
}

function summarize(run: Run): Figures {
  assert.ok(run.operations > 0, `no operation has succeeded: ${JSON.stringify(run.problems)}`);
  return {
    'per second': run.operationsPerSecond,
    "servers' CPU µs": run.serverCpuMsPer1000 ?? NaN,
    'median ms': run.latencyMs.p50,
    ...Object.fromEntries(
      Object.entries(run.problems).map(([problem, count]) => [`failed: ${problem}`, count]),
    ),
  };
}
