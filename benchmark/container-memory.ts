/**
 * Checks that bursts of large requests kill no node in a container. Each of three nodes gets a real memory cgroup, and Node's default heap.
 * The bursts follow each other without a restart, so each one meets the garbage of the previous one.
 *
 * Exits with 1 if a node dies, does not recover, leaks from a budget, or misreports its limit. Needs Linux, root and `npm run build`.
 *
 *   node benchmark/container-memory.ts
 *   node benchmark/container-memory.ts --parent /sys/fs/cgroup --limit 2048 --only GET --seconds 45
 */

import assert from 'node:assert/strict';
import { setMaxListeners } from 'node:events';
import { parseArgs } from 'node:util';

import { waitUntil } from '../src/program/wait-until.ts';
import { TemporaryCluster } from '../src/testing/temporary-cluster.ts';
import { areBudgetsEmpty } from './limits/empty-budgets.ts';
import { bursts, largeValue, mediumValue, sendBurst } from './limits/bursts.ts';
import { findOwnCgroup, LimitedNode } from './limits/limited-node.ts';

const { values: options } = parseArgs({
  options: {
    parent: { type: 'string' },
    limit: { type: 'string', default: '512' },
    seconds: { type: 'string', default: '20' },
    only: { type: 'string', default: '' },
  },
});
const mebibyte = 2 ** 20;
const parent =
  options.parent ?? findOwnCgroup() ?? assert.fail('under cgroup v2, pass --parent, such as /sys/fs/cgroup');
const limit = { parent, bytes: Number(options.limit) * mebibyte };
const interruption = new AbortController();
for (const name of ['SIGINT', 'SIGTERM']) process.once(name, () => interruption.abort());

const cluster = await TemporaryCluster.create({ nodes: 3 });
const nodes: LimitedNode[] = [];
try {
  for (const id of cluster.ids) nodes.push(new LimitedNode(cluster, id, limit));
  await cluster.waitUntilSettled();
  const { port } = cluster.node('n1').address;
  const url = `http://127.0.0.1:${port}`;
  const metrics = await (await fetch(`${url}/metrics`)).text();
  assert.ok(metrics.includes(`\nmini_dynamo_memory_limit_bytes ${limit.bytes}\n`), 'the metric of the limit');
  assert.equal(
    nodes[0]?.log.includes('memory.limit-low'),
    limit.bytes < 512 * mebibyte,
    'the warning at the start',
  );
  const store = async ({ key, bytes }: { key: string; bytes: Buffer<ArrayBuffer> }): Promise<boolean> =>
    (await fetch(`${url}/kv/${key}?timeout=30000`, { method: 'PUT', body: bytes }).catch(() => undefined))
      ?.ok === true;
  const storeLargeValue = async (): Promise<boolean> =>
    (await store(mediumValue)) && (await store(largeValue));
  assert.ok(await storeLargeValue(), 'a large write before the bursts');

  console.log('| burst | connections | pipelines served | drained in, s | peak RSS of each node, MiB |');
  console.log('|---|--:|--:|--:|---|');
  for (const burst of bursts.filter(({ name }) => new RegExp(options.only).test(name))) {
    const end = new AbortController();
    setTimeout(() => end.abort(), Number(options.seconds) * 1_000).unref();
    const signal = AbortSignal.any([end.signal, interruption.signal]);
    setMaxListeners(0, signal);
    if (burst.freezesReplica === true) nodes.at(-1)?.child.kill('SIGSTOP');
    const successCount = await sendBurst(port, burst, signal);
    nodes.at(-1)?.child.kill('SIGCONT');
    interruption.signal.throwIfAborted();
    const endedAtMs = performance.now();
    const isDrained =
      nodes.every((node) => node.isRunning) &&
      (await waitUntil(() => areBudgetsEmpty(port), { timeoutMs: 300_000 }));
    const drainSeconds = Math.round((performance.now() - endedAtMs) / 1_000);
    const hasRecovered = isDrained && (await waitUntil(storeLargeValue, { timeoutMs: 60_000 }));
    const peaks = nodes.map((node) => node.takePeakBytes());
    const cells = peaks.map((bytes) => (bytes === undefined ? 'died' : Math.round(bytes / mebibyte)));
    console.log(
      `| ${burst.name} | ${burst.connections} | ${successCount} | ${drainSeconds} | ${cells.join(', ')} |`,
    );
    const deadNode = nodes[peaks.indexOf(undefined)];
    assert.ok(deadNode === undefined, `a node has died. Its log ends with:\n${deadNode?.log.slice(-1_000)}`);
    assert.ok(isDrained, 'empty budgets after the burst');
    assert.ok(hasRecovered, 'a large write after the burst');
  }
} finally {
  await Promise.all(nodes.map((node) => node.remove()));
  await cluster.remove();
}
