/**
 * Measures how long `FLUSHDB` takes on three real nodes: while its client waits, and after the client has timed out.
 *
 *   npx node benchmark/flush.ts                  under a minute
 *   npx node benchmark/flush.ts --keys 200000
 */

import assert from 'node:assert/strict';
import { glob, readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { parseArgs } from 'node:util';

import { startCluster } from '../src/testing/test-cluster.ts';
import { RedisClient } from '../src/tools/redis-migration/redis-client.ts';

const { values } = parseArgs({ options: { keys: { type: 'string', default: '20000' } } });
const keyCount = Number(values.keys);
const keysPerCommand = 500;
const clientTimeoutMs = 200;

await using cluster = await startCluster({ settings: { redisFlush: true } });
const address = { host: '127.0.0.1', port: Number(new URL(cluster.url('n1')).port) };
using writer = await RedisClient.connect({ address, login: undefined });

for (const [round, name] of ['warm-up', 'the client waits', 'the client times out'].entries()) {
  await writeKeys();
  const startMs = performance.now();
  await sendFlush(name === 'the client times out' ? clientTimeoutMs : undefined);
  while ((await countEndedFlushes()) <= round) await sleep(50);
  const seconds = (performance.now() - startMs) / 1_000;
  assert.equal(await writer.callOrThrow('DBSIZE'), 0, 'the flush has left keys');
  console.log(
    `${name}: ${keyCount} keys in ${seconds.toFixed(1)} s, ${Math.round(keyCount / seconds)} per second`,
  );
}

async function writeKeys(): Promise<void> {
  const keys = Array.from({ length: keyCount }, (_, index) => `page:${index}`);
  for (let start = 0; start < keyCount; start += keysPerCommand)
    await writer.callOrThrow(
      'MSET',
      ...keys.slice(start, start + keysPerCommand).flatMap((key) => [key, 'x'.repeat(100)]),
    );
}

async function sendFlush(timeoutMs: number | undefined): Promise<void> {
  using client = await RedisClient.connect({ address, login: undefined });
  const reply = client.callOrThrow('FLUSHDB');
  await (timeoutMs === undefined ? reply : Promise.race([reply, sleep(timeoutMs)]));
}

/** Reads the logs, because polling `DBSIZE` would slow the flush down. */
async function countEndedFlushes(): Promise<number> {
  let log = '';
  for await (const path of glob(join(cluster.folder, '**', 'node.log'))) log += await readFile(path, 'utf8');
  return log.match(/flush\.(?:finished|failed)/g)?.length ?? 0;
}
