/**
 * Measures what pipelined pushes cost other clients. On each node, three producers push to random lists, and one consumer pops from one of
 * those lists. The producers alternate between single pushes and pipelines.
 */

import { randomInt } from 'node:crypto';
import type { Redis } from 'ioredis';

import { computeSpread, round } from '../../test/support/figures/spread.ts';
import { redisClient, type RunningStore } from './store-cluster.ts';

const listCount = 100;
const pipelineLength = 60;

/** Per second. */
type Rates = Record<'pushes' | 'pops' | 'errors', number>;

/** Resolves to a report. */
export async function comparePops(
  store: RunningStore,
  { rounds, durationMs }: { readonly rounds: number; readonly durationMs: number },
): Promise<string> {
  const pairs: Record<'single' | 'pipelined', Rates>[] = [];
  // Round 0 is the warm-up.
  for (let index = 0; index <= rounds; index++) {
    const single = await measure(store, { prefix: `single${index}:`, pushesAtOnce: 1, durationMs });
    const pipelined = await measure(store, {
      prefix: `pipelined${index}:`,
      pushesAtOnce: pipelineLength,
      durationMs,
    });
    if (index > 0) pairs.push({ single, pipelined });
  }
  const {
    min = 0,
    median = 0,
    max = 0,
  } = computeSpread(pairs.map(({ single, pipelined }) => pipelined.pops / single.pops)) ?? {};
  const lines = (['single', 'pipelined'] as const).map((mode) => {
    const mean = (name: keyof Rates): string =>
      `${round(pairs.reduce((sum, pair) => sum + pair[mode][name], 0) / rounds, 1)} ${name}/s`;
    return `  ${mode}: ${mean('pops')}, ${mean('pushes')}, ${mean('errors')}`;
  });
  return [
    `pops beside pipelined ÷ single pushes: ${round(median, 2)} (${round(min, 2)} to ${round(max, 2)})`,
    ...lines,
  ].join('\n');
}

async function measure(
  { cluster: { nodes } }: RunningStore,
  {
    prefix,
    pushesAtOnce,
    durationMs,
  }: { readonly prefix: string; readonly pushesAtOnce: number; readonly durationMs: number },
): Promise<Rates> {
  const rates: Rates = { pushes: 0, pops: 0, errors: 0 };
  const startMs = performance.now();
  const repeat = async (client: Redis, name: keyof Rates, drawCommands: () => string[][]): Promise<void> => {
    const outcomes: (keyof Rates)[] = [];
    while (performance.now() < startMs + durationMs) {
      for (const [error] of (await client.pipeline(drawCommands()).exec()) ?? [])
        outcomes.push(error === null ? name : 'errors');
    }
    const seconds = (performance.now() - startMs) / 1_000;
    for (const outcome of outcomes) rates[outcome] += 1 / seconds;
    client.disconnect();
  };
  const drawPushes = (): string[][] =>
    Array.from({ length: pushesAtOnce }, () => ['rpush', `${prefix}${randomInt(listCount)}`, 'post']);
  await Promise.all([
    ...[...nodes, ...nodes, ...nodes].map((node) => repeat(redisClient(node, {}), 'pushes', drawPushes)),
    ...nodes.map((node, index) =>
      repeat(redisClient(node, {}), 'pops', () => [['lpop', `${prefix}${index}`]]),
    ),
  ]);
  return rates;
}
