/**
 * Measures what small edits of bitmaps and HyperLogLogs cost: CPU time per request, summed over three nodes. Needs Linux.
 *
 *   node benchmark/string-edits.ts
 */

import assert from 'node:assert/strict';

import { Redis } from 'ioredis';

import { ProcessRegistry } from './server-process.ts';
import { readCpuSeconds } from './suite/process-stats.ts';
import { startStore } from './suite/store-cluster.ts';

/** A command without its key. */
type Command = [name: string, ...args: (string | number)[]];

interface Edit {
  readonly name: string;
  /** Creates the value. */
  readonly setUp: Command;
  readonly command: (sequence: number) => Command;
}

const createString = (bytes: number): Command => ['setrange', bytes - 1, 'x'];
const setBit = (name: string, bytes: number): Edit => ({
  name: `\`SETBIT\`, ${name}`,
  setUp: createString(bytes),
  command: (sequence) => ['setbit', (sequence * 7_919) % (bytes * 8), 1],
});
const setRange = (name: string, bytes: number): Edit => ({
  name: `\`SETRANGE\`, ${name}`,
  setUp: createString(bytes),
  command: (sequence) => ['setrange', sequence % (bytes - 8), sequence],
});
const addElement = (name: string, elements: number): Edit => ({
  name: `\`PFADD\`, ${name}`,
  setUp: ['pfadd', ...Array.from({ length: elements }, (_, index) => index)],
  command: (sequence) => ['pfadd', `visitor-${sequence}`],
});
const edits = [
  setRange('12 kB', 12_304),
  addElement('dense, 12 kB', 3_000),
  setRange('2 kB', 2_000),
  addElement('sparse, 2 kB', 700),
  setBit('8 kB', 8_192),
  setBit('1.2 MB', 1_200_000),
];

const registry = new ProcessRegistry();
const { urls, pids } = await registry.start(() => startStore(3));
const redis = new Redis(Number(urls[0]?.port), '127.0.0.1');
try {
  // The first pass warms the servers up.
  for (const edit of edits) await measureRow(edit);
  console.log('| command, size of the value | one command | 700 in one `MULTI` |\n|---|---|---|');
  for (const edit of edits) console.log(await measureRow(edit));
} finally {
  redis.disconnect();
  await registry.stop();
}

async function measureRow({ name, setUp, command }: Edit): Promise<string> {
  const keys = Array.from({ length: 31 }, (_, index) => `${name} ${index}`);
  const onKey = (index: number, [verb, ...args]: Command): Command => [verb, keys[index] ?? '', ...args];
  for (const index of keys.keys()) await redis.call(...onKey(index, setUp));
  const single = await measure(200, (sequence) => redis.call(...onKey(0, command(sequence))));
  const batched = await measure(keys.length - 1, async (index) => {
    const replies = await redis
      .multi(Array.from({ length: 700 }, (_, sequence) => onKey(index + 1, command(sequence))))
      .exec();
    assert.ok(replies?.every(([error]) => error === null));
  });
  await redis.del(keys);
  return `| ${name} | ${single} | ${batched} |`;
}

async function measure(count: number, send: (index: number) => Promise<unknown>): Promise<string> {
  const startSeconds = readCpuSeconds(pids) ?? NaN;
  for (let index = 0; index < count; index++) await send(index);
  return `${((((readCpuSeconds(pids) ?? NaN) - startSeconds) * 1_000) / count).toFixed(1)} ms`;
}
