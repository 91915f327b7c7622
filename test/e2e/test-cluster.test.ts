/** `mini-dynamo/testing`, as an application's test uses it. */

import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync } from 'node:fs';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, before, test } from 'node:test';

import { withoutPosix } from '../support/skips.ts';
import { connect, StoreError, unionOfSets } from '../../src/client/client.ts';
import { startCluster, type TestCluster } from '../../src/testing/test-cluster.ts';
import { until } from '../support/wait.ts';
import { waitTimeoutMs } from './wait-timeout.ts';
import { repositoryRoot } from './run-command.ts';

const patient = { timeoutMs: waitTimeoutMs };

let cluster: TestCluster;
before(async () => {
  // Long enough for a busy machine, and short enough to wait for in a partition.
  const timing = { requestTimeoutMs: 8_000 };
  cluster = await startCluster({ settings: { siblings: ['cart/'], timing } });
});
// As `await using` does.
after(() => cluster[Symbol.asyncDispose]());

test('an application sees a node die and a network partition, and the recovery from both', async () => {
  const db = cluster.client(undefined, patient);
  await cluster.kill('n3');
  await db.put('a', '1');
  await cluster.start('n3');
  await cluster.untilLevel();
  assert.equal((await cluster.client('n3', patient).get('a', { r: 1 }))?.value, '1');

  await cluster.partition(['n1']);
  // The client would repeat a strict write, which is refused, until its timeout.
  const alone = cluster.client('n1', patient).put('a', '2', { mode: 'sloppy' });
  await assert.rejects(alone, (error) => error instanceof StoreError && error.outcome === 'unknown');
  await cluster.client('n2', patient).put('b', '1', { mode: 'strict' });
  await cluster.heal();
  await cluster.untilLevel();
  assert.equal((await cluster.client('n1', patient).get('b', { r: 1 }))?.value, '1');
});

test('additions and updates through all nodes are all counted while one of them is killed [slow]', async () => {
  type Tally = Readonly<Record<string, number>>;
  const sum = { told: 0, unsure: 0 };
  const isUnsure = (error: unknown): boolean => {
    if (error instanceof StoreError && error.outcome === 'unknown') return true;
    throw error;
  };
  let killing: Promise<void> | undefined;
  const write = async (name: string): Promise<number> => {
    let own = 0;
    const count = (tally: Tally = {}): Tally => ({ ...tally, [name]: (tally[name] ?? 0) + 1 });
    for (let round = 0; round < 25; round++) {
      if (round === 10) killing ??= cluster.kill('n2');
      // Each client begins at another node, by chance.
      const db = cluster.client(undefined, patient);
      const isAdded = await db.add('sum', 2).then(
        () => true,
        (error) => !isUnsure(error),
      );
      sum[isAdded ? 'told' : 'unsure'] += 2;
      try {
        const { value } = await db.update<Tally>('tally', count);
        assert.equal(value[name], own + 1, `${name} has counted ${own}`);
        own++;
      } catch (error) {
        isUnsure(error);
        // Once a later update is chosen, the earlier one has taken effect or never will.
        const { value } = await db.update<Tally>('tally', (tally = {}) => tally);
        own = value[name] ?? 0;
      }
    }
    return own;
  };
  const names = ['a', 'b', 'c'];
  const counted = await Promise.all(names.map(write));
  await killing;
  await cluster.start('n2');
  await cluster.untilLevel();
  for (const node of ['n1', 'n2', 'n3']) {
    const db = cluster.client(node, patient);
    const tally = await db.get<Tally>('tally', { r: 1 });
    assert.deepEqual(
      names.map((name) => tally?.value[name]),
      counted,
    );
    const { value } = await db.add('sum', 0);
    assert.ok(value >= sum.told && value <= sum.told + sum.unsure, `${value}: ${JSON.stringify(sum)}`);
  }
  assert.ok(sum.unsure <= sum.told / 4, `the death of a node does not explain it: ${JSON.stringify(sum)}`);
});

test('watches, listings and reads of keys that change together see each value once, and never half a transaction [slow]', async () => {
  const [keys, last] = [['step/left', 'step/right'], 12];
  const stopping = new AbortController();
  const watched = keys.map(async (key) => {
    const seen: number[] = [];
    for await (const found of cluster
      .client(undefined, patient)
      .watch<number>(key, { everyMs: 1, signal: stopping.signal })) {
      if (found !== undefined) seen.push(found.value);
      if (found?.value === last) break;
    }
    return seen;
  });
  const look = async (): Promise<void> => {
    const db = cluster.client(undefined, patient);
    while (!stopping.signal.aborted) {
      const left = await db.get<number>('step/left');
      const right = await db.get<number>('step/right');
      assert.ok((right?.value ?? 0) >= (left?.value ?? 0), `${right?.value} behind ${left?.value}`);
      const listed: string[] = [];
      for await (const key of db.keys({ prefix: 'step/' })) listed.push(String(key));
      if (left !== undefined) assert.deepEqual(listed.toSorted(), keys);
    }
  };
  const looking = look();
  for (let value = 1; value <= last; value++) {
    await cluster.client(undefined, patient).updateTogether(keys, () => [value, value]);
  }
  for (const seen of await Promise.all(watched)) {
    assert.equal(seen.at(-1), last);
    assert.deepEqual(
      seen,
      [...new Set(seen)].toSorted((one, other) => one - other),
    );
  }
  stopping.abort();
  await looking;
});

test('clients on both sides of a partition fill one cart, and a merge has all of it [slow]', async () => {
  const add = async (node: string, item: string): Promise<unknown> =>
    await cluster
      .client(node)
      .merge<string[]>('cart/1', (carts) => [...unionOfSets(carts), item], { r: 1, w: 1 });
  await cluster.partition(['n1']);
  await Promise.all([add('n1', 'pears'), add('n2', 'plums')]);
  await cluster.heal();
  const db = cluster.client('n3', patient);
  await assert.rejects(
    db.get('cart/1', { r: 3 }),
    (error) => error instanceof StoreError && error.code === 'SIBLINGS',
  );
  assert.equal((await db.siblings('cart/1')).siblings.length, 2);
  const merged = await db.merge<string[]>('cart/1', unionOfSets);
  assert.deepEqual(merged.value, ['pears', 'plums']);
  assert.deepEqual(await db.get('cart/1'), merged);

  const isPlain = (error: unknown): boolean => error instanceof StoreError && error.code === 'NO_SIBLINGS';
  await assert.rejects(db.merge<string[]>('plain', unionOfSets), isPlain);
  await db.put('plain', []);
  await assert.rejects(db.merge<string[]>('plain', unionOfSets), isPlain);
});

test('dev serves until Ctrl+C, and keeps its data on request [slow]', { skip: withoutPosix }, async () => {
  const folder = await mkdtemp(join(tmpdir(), 'mini-dynamo-dev-'));
  for (const expected of [undefined, 'hello']) {
    const dev = spawn(process.execPath, ['bin/mini-dynamo.mjs', 'dev', '--nodes', '1', '--keep', folder], {
      cwd: repositoryRoot,
      stdio: ['ignore', 'pipe', 'inherit'],
    });
    let said = '';
    for await (const text of dev.stdout.setEncoding('utf8')) {
      said += text as string;
      if (!said.includes('Ctrl+C')) continue;
      const db = connect(/http:\S+/.exec(said)?.[0] ?? '', patient);
      assert.equal((await db.get('greeting'))?.value, expected);
      await db.put('greeting', 'hello');
      dev.kill('SIGINT');
    }
    assert.equal(dev.exitCode ?? (await once(dev, 'close'))[0], 0);
  }
  await rm(folder, { recursive: true });
});

test('nothing is left of a cluster whose test run was killed [slow]', async () => {
  const source = `
    import { startCluster } from './src/testing/test-cluster.ts';
    const cluster = await startCluster({ nodes: 2 });
    console.log(JSON.stringify({ folder: cluster.folder, urls: cluster.nodes.map((node) => cluster.url(node)) }));
    setInterval(() => undefined, 1000);
  `;
  const runner = spawn(process.execPath, ['--input-type=module-typescript', '--eval', source], {
    cwd: repositoryRoot,
    stdio: ['ignore', 'pipe', 'inherit'],
  });
  const [line] = (await runner.stdout.setEncoding('utf8').take(1).toArray()) as string[];
  const { folder, urls } = JSON.parse(line ?? '') as { readonly folder: string; readonly urls: string[] };
  assert.ok(existsSync(join(folder, 'data', 'n1')));
  runner.kill('SIGKILL');
  const isGone = async (): Promise<boolean> => {
    const answers = await Promise.allSettled(urls.map((url) => fetch(`${url}/health`)));
    return answers.every(({ status }) => status === 'rejected') && !existsSync(folder);
  };
  await until(isGone, `${folder} or its nodes are still there`);
});
