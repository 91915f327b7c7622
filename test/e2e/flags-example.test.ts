/** `examples/flags.mts` and `examples/leader-election.mts`, unmodified, while a node is killed. */

import assert from 'node:assert/strict';
import { test } from 'node:test';

import type * as Flags from '../../examples/flags.mts';
import { campaign } from '../../examples/leader-election.mts';
import { StoreError } from '../../src/client/client.ts';
import { startCluster } from '../../src/testing/test-cluster.ts';
import { until } from '../support/wait.ts';
import { waitTimeoutMs } from './wait-timeout.ts';

async function retry<Result>(call: () => Promise<Result>): Promise<Result> {
  for (const deadline = performance.now() + waitTimeoutMs; ;) {
    try {
      return await call();
    } catch (error) {
      if (!(error instanceof StoreError) || performance.now() > deadline) throw error;
    }
  }
}

test('flags, limits, billing, seats and the leader outlast a killed node', async (t) => {
  await using cluster = await startCluster({ settings: { groups: ['{}'] } });
  const { fetch } = globalThis;
  let watchUrl = '';
  t.mock.method(globalThis, 'fetch', (url: string, init?: RequestInit) => {
    if (url.endsWith('/keys/watch')) watchUrl = url;
    return fetch(url, init);
  });
  const log = t.mock.method(console, 'log', () => undefined).mock;
  process.env['STORE'] = cluster.nodes.map((node) => cluster.url(node)).join();
  await import('../support/package/from-sources.mjs');
  const service = (await import(new URL('../../examples/flags.mts', import.meta.url).href)) as typeof Flags;
  const evaluate = (customer: string, id: string, names: readonly string[]): Promise<string[] | undefined> =>
    retry(() => service.evaluate(customer, id, names));

  const [first, second] = [new AbortController(), new AbortController()];
  t.after(() => (first.abort(), second.abort()));
  await retry(() => service.setFlag('old', true));
  const running: Promise<void>[] = [];
  await new Promise<void>(
    (onReady, reject) => void running.push(service.followFlags(second.signal, onReady).catch(reject)),
  );
  assert.deepEqual(await evaluate('ada', 'before', ['old', 'new']), ['old']);
  const runs: string[] = [];
  running.push(service.runAsLeader(async () => void runs.push('first'), first.signal));
  await until(() => runs.length > 0 && watchUrl !== '');
  running.push(service.runAsLeader(async () => void runs.push('second'), second.signal));

  const watchedNodes = cluster.nodes.filter((node) => watchUrl.startsWith(`${cluster.url(node)}/`));
  assert.equal(watchedNodes.length, 1);
  const ids = Array.from({ length: 10 }, (_, index) => `during/${index}`);
  await Promise.all([...ids.map((id) => evaluate('ada', id, ['old'])), cluster.kill(...watchedNodes)]);
  await evaluate('ada', 'before', ['old', 'new']);
  assert.deepEqual(await retry(service.readUsage), new Map([['ada', 12]]));
  const usage = await cluster.client(undefined, { keysAs: 'text' }).get('{usage}ada');
  assert.ok(usage?.expiresAtMs !== undefined);

  await until(async () => {
    await retry(() => service.setFlag('new', true));
    return log.calls.some(({ arguments: [text] }) => text === 'new is on');
  });
  let probes = 0;
  await until(async () => (await evaluate(`probe${probes++}`, '1', ['new']))?.length === 1);
  const names = Array.from({ length: 60 }, () => 'old');
  assert.deepEqual(
    [await evaluate('bob', '1', names), await evaluate('bob', '2', names)],
    [names, undefined],
  );
  const seats = await Promise.all(Array.from({ length: 12 }, () => service.joinBeta('new')));
  assert.equal(seats.filter(Boolean).length, 10);

  first.abort();
  await until(() => runs.at(-1) === 'second');
  second.abort();
  await Promise.all(running);
});

test('the leader election announces each leader to the others', async (t) => {
  await using cluster = await startCluster();
  const db = cluster.client();
  const [ada, bob] = [new AbortController(), new AbortController()];
  t.after(() => (ada.abort(), bob.abort()));
  const leaders = cluster
    .client()
    .watch<{ name: string }>('leader/name', { everyMs: 10, signal: bob.signal });
  const untilLeads = async (name: string): Promise<void> => {
    while ((await leaders.next()).value?.value.name !== name);
  };
  const led = new Set<string>();
  const running = [campaign(db, 'ada', async () => void led.add('ada'), ada.signal)];
  await untilLeads('ada');
  await cluster.kill('n3');
  running.push(campaign(db, 'bob', async () => void led.add('bob'), bob.signal));
  ada.abort();
  await untilLeads('bob');
  await until(() => led.has('bob'));
  bob.abort();
  await Promise.all(running);
});
