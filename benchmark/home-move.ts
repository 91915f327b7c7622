/**
 * Measures how long writes pause while a prefix changes its home region. One client per node of both regions increments its own counter.
 * Fails if a counter has lost an acknowledged increment.
 *
 *   npx node benchmark/home-move.ts [--moves 6]
 */

import assert from 'node:assert/strict';
import { setTimeout as sleep } from 'node:timers/promises';
import { parseArgs } from 'node:util';

import type { ClusterNode } from '../src/config/cluster-node.ts';
import { mainPath } from '../src/program/process-flags.ts';
import { redisClient } from './suite/store-cluster.ts';
import { startRegions, type RegionName } from './suite/two-regions.ts';

const prefix = 'order:';
const retryMs = 20;
/** The load runs this long before each move. */
const warmUpMs = 5_000;

/** Increments a counter until `signal` aborts and an increment has succeeded. Returns the longest time between two successes. */
async function measurePauseMs(node: ClusterNode, signal: AbortSignal): Promise<number> {
  const client = redisClient(node, {});
  let [count, pauseMs, succeededAtMs] = [0, 0, performance.now()];
  try {
    for (;;) {
      const reply = await client.incr(`${prefix}${node.id}`).catch(() => undefined);
      if (reply === undefined) {
        await sleep(retryMs);
        continue;
      }
      assert.ok(reply > count, `the counter of ${node.id} went from ${count} to ${reply}`);
      pauseMs = Math.max(pauseMs, performance.now() - succeededAtMs);
      [count, succeededAtMs] = [reply, performance.now()];
      if (signal.aborted) return pauseMs;
    }
  } finally {
    client.disconnect();
  }
}

const { values } = parseArgs({ options: { moves: { type: 'string', default: '6' } } });
const regions = await startRegions(mainPath(), prefix, 'us');
try {
  const nodes = [...regions.eu.cluster.nodes, ...regions.us.cluster.nodes];
  console.log('| move | longest pause in seconds |\n|---|---|');
  for (let move = 0; move < Number(values.moves); move++) {
    const [from, to]: readonly [RegionName, RegionName] = move % 2 === 0 ? ['us', 'eu'] : ['eu', 'us'];
    const load = new AbortController();
    const pauses = Promise.all(nodes.map((node) => measurePauseMs(node, load.signal)));
    const moving = sleep(warmUpMs).then(() => regions.moveKeys(from, to));
    const [pausesMs] = await Promise.all([pauses, moving.finally(() => load.abort())]);
    console.log(`| ${from} to ${to} | ${(Math.max(...pausesMs) / 1_000).toFixed(1)} |`);
  }
} finally {
  await regions.stop();
}
