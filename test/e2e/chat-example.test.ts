/** `examples/chat.mts`, unmodified, through a partition. */

import assert from 'node:assert/strict';
import { test } from 'node:test';

import { StoreError, type Subscription } from '../../src/client/client.ts';
import { startCluster } from '../../src/testing/test-cluster.ts';
import { until } from '../support/wait.ts';
import { waitTimeoutMs } from './wait-timeout.ts';

interface Message {
  readonly number: number;
  readonly user: string;
  readonly text: string;
}

interface Chat {
  join(room: string, user: string): Promise<void>;
  onNotice(listener: (text: string) => void): Promise<Subscription>;
  send(room: string, message: Record<'id' | 'user' | 'text', string>): Promise<number>;
  receive(room: string, signal: AbortSignal): AsyncIterable<Message>;
}

async function retry<Result>(call: () => Promise<Result>): Promise<Result> {
  for (const deadline = performance.now() + waitTimeoutMs; ;) {
    try {
      return await call();
    } catch (error) {
      if (!(error instanceof StoreError) || performance.now() > deadline) throw error;
    }
  }
}

test('each of 200 users receives every acknowledged message, once and in order, through a partition', async (t) => {
  await using cluster = await startCluster({ settings: { groups: ['{}'] } });
  const { fetch } = globalThis;
  let watchUrl = '';
  t.mock.method(globalThis, 'fetch', (url: string, init: RequestInit) => {
    if (init?.method === 'POST' && url.endsWith('/keys/watch')) watchUrl = url;
    return fetch(url, init);
  });
  process.env['STORE'] = cluster.nodes.map((node) => cluster.url(node)).join();
  await import('../support/package/from-sources.mjs');
  const chat = (await import(new URL('../../examples/chat.mts', import.meta.url).href)) as Chat;
  let notice = '';
  const notices = await chat.onNotice((text) => (notice = text));
  t.after(() => notices.end());

  const users = Array.from({ length: 200 }, (_, index) => ({
    user: `user${index}`,
    room: `room${index % 4}`,
    inbox: [] as Message[],
  }));
  await Promise.all(users.map(({ room, user }) => retry(() => chat.join(room, user))));
  const leaving = new AbortController();
  t.after(() => leaving.abort());
  const receiving = users.map(async ({ room, inbox }) => {
    for await (const message of chat.receive(room, leaving.signal)) inbox.push(message);
  });
  const acknowledged: (readonly [room: string, Message])[] = [];
  const allSay = async (text: string): Promise<void> => {
    await Promise.all(
      users.map(async ({ room, user }) => {
        const number = await retry(() => chat.send(room, { id: `${user}/${text}`, user, text }));
        acknowledged.push([room, { number, user, text }]);
      }),
    );
    for (const { room, inbox } of users) {
      const expected = acknowledged.flatMap(([to, message]) => (to === room ? [message] : []));
      await until(() => inbox.length >= expected.length);
      assert.deepEqual(
        inbox,
        expected.toSorted((left, right) => left.number - right.number),
      );
    }
  };
  const cutOffWatchedNode = async (): Promise<void> => {
    await until(() => acknowledged.length >= 20 && watchUrl !== '');
    await cluster.partition(cluster.nodes.filter((node) => watchUrl.startsWith(`${cluster.url(node)}/`)));
  };

  await Promise.all([allSay('as it begins'), cutOffWatchedNode()]);
  await allSay('while it lasts');
  await until(() => retry(() => chat.join('hall', 'ada')).then(() => notice === 'ada has joined hall'));
  await Promise.all([allSay('as it ends'), cluster.heal()]);
  await assert.rejects(
    retry(() => chat.send('room0', { id: 'x', user: 'eve', text: '' })),
    /eve is not in room0/,
  );
  leaving.abort();
  await Promise.all(receiving);
});
