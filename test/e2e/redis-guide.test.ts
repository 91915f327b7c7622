/** The first example of docs/guides/redis-clients.md. Only the ports are replaced. */

import assert from 'node:assert/strict';
import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { test } from 'node:test';
import { pathToFileURL } from 'node:url';
import type { Redis } from 'ioredis';

import { startCluster } from '../../src/testing/test-cluster.ts';
import { until } from '../support/wait.ts';
import { patientTiming } from './wait-timeout.ts';

test("the guide's Sentinel client reads its write after the master is killed", async () => {
  await using cluster = await startCluster({ settings: { timing: patientTiming } });
  const portOf = (node: string): number => Number(new URL(cluster.url(node)).port);
  const guide = await readFile(new URL('../../docs/guides/redis-clients.md', import.meta.url), 'utf8');
  const [, example = ''] = /```js\n(.*?)```/s.exec(guide) ?? [];
  const ports = '9001, 9002, 9003';
  assert.ok(example.includes(ports));
  const code = example
    .replace("'ioredis'", JSON.stringify(import.meta.resolve('ioredis')))
    .replace(ports, cluster.nodes.map(portOf).join());
  const file = join(cluster.folder, 'connect.mjs');
  await writeFile(file, `${code}\nexport { redis };`);
  const { redis } = (await import(pathToFileURL(file).href)) as { readonly redis: Redis };
  try {
    // The client reports each failed attempt to reconnect.
    redis.on('error', () => undefined);
    await cluster.kill(
      cluster.nodes.find((node) => portOf(node) === redis.stream.remotePort) ?? assert.fail(),
    );
    const isRead = async (): Promise<boolean> => (await redis.get('greeting').catch(String)) === 'hello';
    await until(isRead);
  } finally {
    redis.disconnect();
  }
});
