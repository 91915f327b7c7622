/**
 * Measures what the catch-all key group `""` does to the rates of commands and scripts, by comparing three nodes that have it with three
 * that have the default key groups.
 * Both clusters run all the time, and `redis-benchmark` drives them alternately, through one node.
 *
 *   node benchmark/catch-all-group.ts [--rounds 3]
 */

import { execFile } from 'node:child_process';
import { parseArgs, promisify } from 'node:util';

import { Redis } from 'ioredis';

import { ProcessRegistry } from './server-process.ts';
import { describeCpus } from './suite/machine.ts';
import { computeSpread } from './suite/spread.ts';
import { groups, startStore } from './suite/store-cluster.ts';

/** Resolves to the figure of one run, or to undefined if the cluster refuses the load. */
type Load = (port: number) => Promise<number | undefined>;

const { values } = parseArgs({ options: { rounds: { type: 'string', default: '3' } } });
const script = "for i = 1, 3 do redis.call('INCR', KEYS[i]) end";
const loads: Readonly<Record<string, Load>> = {
  '`SET`s per second': measureRate(10_000, ['SET', 'value:__rand_int__', 'x'.repeat(100)]),
  '`GET`s per second': measureRate(20_000, ['GET', 'value:__rand_int__']),
  '`INCR`s per second': measureRate(10_000, ['INCR', 'count:__rand_int__']),
  'three-key scripts per second': measureRate(3_000, [
    'EVAL',
    script,
    '3',
    ...['a', 'b', 'c'].map((name) => `${name}:__rand_int__`),
  ]),
  'transaction of 5,000 keys, ms': measureTransaction(5_000),
  'transaction of 30,000 keys, ms': measureTransaction(30_000),
};

const registry = new ProcessRegistry();
try {
  const ports: number[] = [];
  for (const settings of [{ groups }, { groups: ['{}', ''] }])
    ports.push(Number((await registry.start(() => startStore(3, settings))).urls[0]?.port));
  const { cpu, cores } = describeCpus();
  console.log(
    `Median of ${values.rounds} on ${cores} cores of ${cpu}:\n\n| | default groups | catch-all group |\n|---|---|---|`,
  );
  for (const [name, load] of Object.entries(loads)) {
    const figures = ports.map((): (number | undefined)[] => []);
    for (let round = 0; round <= Number(values.rounds); round++)
      for (const [index, port] of ports.entries()) figures[index]?.push(await load(port));
    // The first round warms the servers up.
    const cells = figures.map(
      (runs) =>
        computeSpread(runs.slice(1))?.median.toLocaleString('en', { maximumSignificantDigits: 2 }) ??
        'refused',
    );
    console.log(`| ${name} | ${cells.join(' | ')} |`);
  }
} finally {
  await registry.stop();
}

function measureRate(requests: number, command: readonly string[]): Load {
  return async (port) => {
    const options = ['-p', port, '-c', 32, '-r', 2_000, '-n', requests, '-q'].map(String);
    const { stdout } = await promisify(execFile)('redis-benchmark', [...options, ...command]);
    return Number(/([\d.]+) requests per second/.exec(stdout)?.[1]);
  };
}

function measureTransaction(keyCount: number): Load {
  return async (port) => {
    const redis = new Redis(port, '127.0.0.1');
    const transaction = redis.multi(
      Array.from({ length: keyCount }, (_, index) => ['incr', `wide:${index}`]),
    );
    const startMs = performance.now();
    try {
      await transaction.exec();
      return performance.now() - startMs;
    } catch (error) {
      if (/LIMIT_EXCEEDED|TRYAGAIN/.test(String(error))) return undefined;
      throw error;
    } finally {
      redis.disconnect();
    }
  };
}
