import assert from 'node:assert/strict';
import { test } from 'node:test';

import { idleClock } from '../../test/support/sim/idle-clock.ts';
import { connect, type Client } from './client.ts';

/** A client whose node serves these streams in order, and then stops replying. */
function createClient(streams: readonly string[]): {
  readonly db: Client;
  readonly asked: () => number;
  readonly now: () => number;
  readonly thrown: (() => void)[];
} {
  let asked = 0;
  const clock = idleClock();
  const thrown: (() => void)[] = [];
  const db = connect('http://a', {
    environment: {
      fetch: async (_, { signal }) => {
        const text = streams[asked++];
        if (text !== undefined) return new Response(text);
        return await new Promise((_resolve, reject) =>
          signal?.addEventListener('abort', () => reject(new Error('aborted'))),
        );
      },
      now: clock.now,
      after: (delayMs, callback) => {
        if (delayMs > 0) return clock.after(delayMs, callback);
        thrown.push(callback);
        return () => undefined;
      },
      random: () => 0,
    },
  });
  return { db, asked: () => asked, now: clock.now, thrown };
}

const event = 'data: {"channel":"news","message":"hello"}\n\n';

test('an aborted signal prevents a subscription, and a later abort rejects the call with its reason', async () => {
  const { db, asked } = createClient([]);
  const listener = (): void => assert.fail('nothing is published');
  const reason = new RangeError('enough');
  await assert.rejects(db.subscribe('news', listener, { signal: AbortSignal.abort(reason) }), reason);
  assert.equal(asked(), 0);
  const ending = new AbortController();
  const subscribing = db.subscribe('news', listener, { signal: ending.signal });
  ending.abort(reason);
  await assert.rejects(subscribing, reason);
});

test('an error in onReconnect is uncaught, and does not end the subscription', async () => {
  const { db, asked, thrown } = createClient([': subscribed\n\n', event]);
  const heard: string[] = [];
  const onReconnect = (): void => {
    throw new RangeError('of the application');
  };
  const subscription = await db.subscribe('news', ({ text }) => heard.push(text), { onReconnect });
  while (asked() < 3) await new Promise(setImmediate);
  subscription.end();
  assert.equal(await subscription.ended, undefined);
  assert.deepEqual(heard, ['hello']);
  assert.throws(() => thrown[0]?.(), RangeError);
});

test('a stream that always closes at once is reopened once a second', async () => {
  const { db, asked, now } = createClient(Array.from({ length: 1_000 }, () => ': subscribed\n\n'));
  const subscription = await db.subscribe('news', () => assert.fail('nothing is published'));
  while (now() < 10_000 && asked() < 1_000) await new Promise(setImmediate);
  subscription.end();
  await subscription.ended;
  assert.ok(asked() <= 12, `${asked()} connections in ten seconds`);
});

test('using ends a subscription, and await using also waits for its end', async () => {
  const { db } = createClient(['', '']);
  const ends: Promise<unknown>[] = [];
  let hasEnded = false;
  {
    using subscription = await db.subscribe('news', () => undefined);
    ends.push(subscription.ended);
  }
  {
    await using subscription = await db.subscribe('news', () => undefined);
    ends.push(subscription.ended.then(() => void (hasEnded = true)));
  }
  assert.ok(hasEnded);
  assert.deepEqual(await Promise.all(ends), [undefined, undefined]);
});
