/** Times `restore --as-of` of one small database, on a cluster whose log is mostly other data. */

import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { setTimeout as sleep } from 'node:timers/promises';
import { promisify } from 'node:util';

import { Redis } from 'ioredis';

import { readResidentBytes } from '../suite/process-stats.ts';
import { filledBy, type Load, type Target } from './loads.ts';
import { hostOf } from './sweep-load.ts';

const database = 3;
const recoveredKeysMax = 5_000;
const [otherKeys, otherValue] = [50_000, 'v'.repeat(4_000)];
/** Exceeds the clocks' skew, so that the instant lies between the two sets of writes. */
const pauseMs = 1_000;

/** After the instant, about 1 GB is written to database 0, under the keys that `nameKey` gives. */
export function recovery(nameKey: (number: number) => string): Load {
  const instants = new WeakMap<Target, string>();
  const writeOtherKeys = filledBy(250_000, (redis, numbers) =>
    Promise.all(numbers.map((number) => redis.set(nameKey(number % otherKeys), otherValue))),
  );
  return {
    prepare: async (target) => {
      await withDatabase(target, (redis) => Promise.all(listKeys(target).map((key) => redis.set(key, key))));
      await sleep(pauseMs);
      instants.set(target, new Date().toISOString());
      await sleep(pauseMs);
      await writeOtherKeys(target);
    },
    measure: async (target) => {
      const keys = listKeys(target);
      await withDatabase(target, (redis) => Promise.all(keys.map((key) => redis.del(key))));
      await sleep(pauseMs);
      const figures = await timeRestore(target, instants.get(target) ?? assert.fail());
      assert.equal(await withDatabase(target, (redis) => redis.exists(keys)), keys.length);
      return figures;
    },
  };
}

async function timeRestore(target: Target, instant: string): Promise<Record<string, number>> {
  const words = ['restore', '--as-of', instant, '--db', String(database), '--addr', hostOf(target)];
  const startMs = performance.now();
  const running = promisify(execFile)(process.execPath, [target.variant.program, ...words]);
  let peakBytes = 0;
  const sampler = setInterval(() => {
    peakBytes = Math.max(peakBytes, readResidentBytes([running.child.pid ?? 0]) ?? 0);
  }, 100);
  await running.finally(() => clearInterval(sampler));
  return { seconds: (performance.now() - startMs) / 1_000, "command's MiB": peakBytes / 2 ** 20 };
}

function listKeys({ keysMax }: Target): string[] {
  return Array.from({ length: Math.min(recoveredKeysMax, keysMax) }, (_, index) => `cart:${index}`);
}

async function withDatabase<Result>(target: Target, use: (redis: Redis) => Promise<Result>): Promise<Result> {
  const redis = new Redis(`redis://${hostOf(target)}/${database}`);
  return await use(redis).finally(() => redis.disconnect());
}
