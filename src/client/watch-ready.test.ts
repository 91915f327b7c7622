/** Tests of the option `onReady` of `watchMany`. */

import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import { setImmediate as nextTick } from 'node:timers/promises';

import { connectThrough, startClientHarness } from '../../test/support/frontends/client-harness.ts';
import { until } from '../../test/support/wait.ts';
import type { Client } from './client.ts';

/** Starts a watch with a slow loop, and returns the list of what the application sees. */
function record(t: TestContext, db: Client, target: Parameters<Client['watchMany']>[0]): string[] {
  const events: string[] = [];
  const ending = new AbortController();
  t.after(() => ending.abort());
  const options = { everyMs: 1, signal: ending.signal, onReady: () => void events.push('ready') };
  void (async () => {
    for await (const { key, result, error } of db.watchMany<number>(target, options)) {
      await nextTick();
      events.push(`${String(key)}=${error === undefined ? (result?.value ?? 'none') : 'error'}`);
    }
  })();
  return events;
}

test('onReady is called once, after the loop has processed the first values, also if there are none', async (t) => {
  const { db } = await startClientHarness(t);
  await db.put('a/1', 1);
  const targets = [{ prefix: 'a/' }, ['a/1', 'b/1'], { prefix: 'b/' }, []];
  const watches = targets.map((target) => record(t, db, target));
  await until(() => watches.every((events) => events.includes('ready')));
  await db.put('b/1', 2);
  await until(() => watches.filter((events) => events.includes('b/1=2')).length === 2);
  assert.deepEqual(watches, [
    ['a/1=1', 'ready'],
    ['a/1=1', 'b/1=none', 'ready', 'b/1=2'],
    ['ready', 'b/1=2'],
    ['ready'],
  ]);
});

test('onReady waits for a listing or a read that fails in an outage, but not for a permanent failure', async (t) => {
  const { db, url } = await startClientHarness(t);
  await db.put('a/1', 1);
  const cases = [
    ['/keys?', 'INTERNAL', ['a/=error', 'a/1=1', 'ready']],
    ['/kv/', 'INTERNAL', ['a/1=error', 'a/1=1', 'ready']],
    ['/kv/', 'PERMISSION_DENIED', ['a/1=error', 'ready']],
  ] as const;
  for (const [path, code, expected] of cases) {
    let failuresLeft = code === 'INTERNAL' ? 3 : Infinity;
    const send = async (address: string, init: RequestInit): Promise<Response> =>
      // With a status below 500, the client does not retry the call by itself.
      address.includes(path) && failuresLeft-- > 0
        ? Response.json({ code }, { status: 400 })
        : await fetch(address, init);
    const events = record(t, connectThrough(url, send, { routeToReplicas: false }), { prefix: 'a/' });
    await until(() => events.includes('ready'));
    assert.deepEqual(events.slice(0, expected.length), expected);
  }
});

test('onReady is not called once the loop has been left or aborted', async (t) => {
  const { db } = await startClientHarness(t);
  const onReady = t.mock.fn();
  const left = db.watchMany(['a'], { onReady });
  await left.next();
  await left.return();
  const ending = new AbortController();
  for await (const _ of db.watchMany(['a'], { onReady, signal: ending.signal })) ending.abort();
  assert.equal(onReady.mock.callCount(), 0);
});
