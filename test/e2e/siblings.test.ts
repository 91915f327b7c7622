/** Keys that keep siblings, on real processes: two nodes take a write each, and a third shows and merges both. */

import assert from 'node:assert/strict';
import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { Redis } from 'ioredis';

import { keyPath, requestNode, type NodeReply } from '../../src/program/api-client/node-client.ts';
import { logPathOf } from '../../src/server/local-cluster/node-log.ts';
import { TemporaryCluster } from '../../src/testing/temporary-cluster.ts';
import { waitUntil } from '../../src/program/wait-until.ts';
import { until } from '../support/wait.ts';
import { patientTiming, waitTimeoutMs } from './wait-timeout.ts';
import { runCommand, type CommandResult } from './run-command.ts';
import { serveNode } from './serve-process.ts';

type Answer = Extract<NodeReply, { readonly kind: 'answered' }>;

test('writes through two nodes stay as siblings until a write that has seen both replaces them', async (context) => {
  const siblings = ['cart/', { prefix: 'profile/', redis: 'newest' }];
  const cluster = await TemporaryCluster.create({ nodes: 3, settings: { siblings, timing: patientTiming } });
  const { port } = cluster.node('n3').address;
  const redis = new Redis({ host: '127.0.0.1', port, lazyConnect: true });
  context.after(async () => {
    redis.disconnect();
    await cluster.remove();
  });
  await cluster.start();

  const ask = async (
    id: string,
    method: string,
    { body, seen }: { readonly body?: string; readonly seen?: Answer } = {},
  ): Promise<Answer> => {
    const reply = await requestNode(cluster.node(id).address, {
      method,
      path: keyPath(Buffer.from('cart/ada')),
      timeoutMs: 10_000,
      headers: seen === undefined ? {} : { 'x-causal-context': String(seen.headers['x-causal-context']) },
      ...(body === undefined ? {} : { body: Buffer.from(body) }),
    });
    assert.ok(reply.kind === 'answered');
    return reply;
  };

  const writes = await Promise.all([ask('n1', 'PUT', { body: 'milk' }), ask('n2', 'PUT', { body: 'bread' })]);
  assert.deepEqual(
    writes.map(({ status }) => status),
    [204, 204],
  );
  const both = await ask('n3', 'GET');
  assert.equal(both.status, 300);
  const shown = JSON.parse(both.body.toString()) as {
    readonly siblings: readonly { readonly value: string }[];
  };
  assert.deepEqual(shown.siblings.map(({ value }) => value).toSorted(), ['bread', 'milk']);
  await assert.rejects(redis.get('cart/ada'), /^ReplyError: SIBLINGS this key has 2 values/);

  const merged = await ask('n3', 'PUT', { body: 'bread, milk', seen: both });
  assert.equal(merged.status, 204);
  const one = await ask('n1', 'GET');
  assert.deepEqual([one.status, one.body.toString()], [200, 'bread, milk']);
  assert.equal(await redis.get('cart/ada'), 'bread, milk');
  assert.equal((await ask('n2', 'DELETE', { seen: one })).status, 204);
  assert.equal((await ask('n1', 'GET')).status, 404);

  const replies = await redis.pipeline().set('profile/1', 'a').set('profile/1', 'b').get('profile/1').exec();
  assert.deepEqual(
    replies?.map(([, reply]) => reply),
    ['OK', 'OK', 'b'],
  );
  assert.equal(await redis.del('profile/1', 'profile/2'), 1);
  redis.disconnect();

  // `get` prints the command that replaces all shown siblings by one value.
  const run = (...words: string[]): Promise<CommandResult> =>
    runCommand([...words, '--config', cluster.local.configPath]);
  await Promise.all([
    run('put', 'cart/eve', 'tea', '--node', 'n1'),
    run('put', 'cart/eve', 'rice', '--node', 'n2'),
  ]);
  const several = await run('get', 'cart/eve');
  assert.equal(several.code, 3);
  assert.ok(['tea', 'rice'].every((value) => several.stdout.includes(value)));
  const seen = /--context (\S+)/.exec(several.stderr)?.[1] ?? '';
  assert.ok(several.stderr.includes(` --config ${cluster.local.configPath}`), several.stderr);
  assert.equal((await run('put', 'cart/eve', 'tea and rice', '--context', seen)).code, 0);
  assert.equal((await run('get', 'cart/eve')).stdout, 'tea and rice');

  // A node with another list is refused, and both logs say who differs in what.
  await cluster.kill('n3');
  const config = join(cluster.folder, 'other.json');
  const file = JSON.parse(await readFile(cluster.local.configPath, 'utf8')) as object;
  await writeFile(config, JSON.stringify({ ...file, siblings: ['cart/'] }));
  const n3 = await serveNode(cluster, 'n3', '--config', config);
  const log = logPathOf(cluster.dataDirectory('n1'));
  const reason =
    /SETTINGS_DIFFER: n3 keeps siblings for keys under "cart\/", but n1 for keys under "cart\/", "profile\/" \(Redis: newest\)/;
  const isTold = await waitUntil(async () => reason.test(await readFile(log, 'utf8')), {
    timeoutMs: waitTimeoutMs,
  });
  assert.ok(isTold);

  // A command changes the list while clients continue, and then that node is admitted and adopts the list.
  const load = writeOn(cluster, ['n1', 'n2']);
  const changed = await run('settings', '--siblings', '["cart/","notes/"]');
  const agreed = 'according to the cluster-wide setting, which overrides the nodes files.';
  assert.equal(changed.stdout.trim(), `Keys under cart/, notes/ keep siblings, ${agreed}`, changed.stderr);
  assert.match(changed.stderr, /^Keys under profile\/ have one value again/);
  await Promise.all([run('put', 'notes/1', 'a', '--node', 'n1'), run('put', 'notes/1', 'b', '--node', 'n2')]);
  const isIn = async (): Promise<boolean> => {
    const { code, stdout } = await run('get', 'notes/1', '--node', 'n3');
    return code === 3 && stdout.includes('a') && stdout.includes('b');
  };
  await until(isIn, 'n3 shows both values');
  assert.match((await run('members')).stdout, /^Keys under cart\/, notes\/ keep siblings/m);
  assert.equal((await run('settings', '--siblings', '')).stdout.trim(), `No keys keep siblings, ${agreed}`);
  const size = /^Keys under page: are limited to 476 MiB in total/m;
  assert.match((await run('settings', '--caches', 'page:=500MB')).stdout, size);
  assert.match((await run('settings')).stdout, size);
  const left = await run('get', 'notes/1', '--node', 'n3');
  assert.ok(left.code === 0 && ['a', 'b'].includes(left.stdout), left.stdout);
  const { written, failed } = await load.end();
  assert.deepEqual(failed, []);
  assert.ok(written > 20, `${written} writes`);
  await n3.end('SIGKILL');
});

/** Between two keys of a writer, which leaves the nodes time for the change. */
const pauseMs = 100;

/** Writes keys of each kind one after the other, and reads each back. */
function writeOn(
  cluster: TemporaryCluster,
  ids: readonly string[],
): { readonly end: () => Promise<{ readonly written: number; readonly failed: readonly string[] }> } {
  let [isEnding, written] = [false, 0];
  const failed: string[] = [];
  const write = async (id: string): Promise<void> => {
    for (let round = 0; !isEnding; round++) {
      for (const prefix of ['cart', 'notes', 'profile', 'plain']) {
        const path = keyPath(Buffer.from(`${prefix}/${id}-${round}`));
        const request = { path, timeoutMs: 10_000 };
        const put = await requestNode(cluster.node(id).address, {
          ...request,
          method: 'PUT',
          body: Buffer.from(path),
        });
        const got = await requestNode(cluster.node(id).address, { ...request, method: 'GET' });
        const isRead = got.kind === 'answered' && got.status === 200 && got.body.toString() === path;
        if (put.kind !== 'answered' || put.status !== 204 || !isRead) {
          failed.push(`${path}: ${JSON.stringify([put, got]).slice(0, 300)}`);
        }
        written++;
        await sleep(pauseMs);
      }
    }
  };
  const writing = Promise.all(ids.map(write));
  return {
    end: async () => {
      isEnding = true;
      await writing;
      return { written, failed };
    },
  };
}
