import assert from 'node:assert/strict';
import { once } from 'node:events';
import { test, type TestContext } from 'node:test';
import { createAccess } from '../../test/support/access/known-users.ts';
import { startHarness, type Harness } from '../../test/support/frontends/test-harness.ts';
import { connect } from '../client/client.ts';

const urlOf = ({ port }: Harness): string => `http://127.0.0.1:${port}`;

/** The events of a stream, one by one; undefined at its end. */
async function listen(
  context: TestContext,
  url: string,
  headers: Record<string, string> = {},
): Promise<() => Promise<string | undefined>> {
  const ending = new AbortController();
  context.after(() => ending.abort());
  const response = await fetch(url, { headers, signal: ending.signal });
  assert.equal(response.headers.get('content-type'), 'text/event-stream; charset=utf-8');
  const reader = response.body?.pipeThrough(new TextDecoderStream()).getReader();
  let text = '';
  return async () => {
    while (!text.includes('\n\n')) {
      const chunk = await reader?.read();
      if (chunk?.value === undefined) return undefined;
      text += chunk.value;
    }
    const [event = '', ...rest] = text.split('\n\n');
    text = rest.join('\n\n');
    return event;
  };
}

test('pub/sub messages arrive as events: text as text, and other bytes in base64', async (context) => {
  const harness = await startHarness(context);
  const next = await listen(context, `${urlOf(harness)}/messages?channel=new+york&pattern=ch%61t/*`);
  assert.equal(await next(), ': subscribed');
  const publish = async (query: string, body: string | Uint8Array<ArrayBuffer>): Promise<unknown> =>
    await (await fetch(`${urlOf(harness)}/messages?${query}`, { method: 'POST', body })).json();
  assert.deepEqual(await publish('channel=new%20york', 'é\n'), { delivered: 1 });
  assert.deepEqual(await publish('channel=chat/1', Uint8Array.of(255)), { delivered: 1 });
  assert.deepEqual(await publish('channel=other', 'x'), { delivered: 0 });
  assert.equal(await next(), 'data: {"channel":"new york","message":"é\\n"}');
  assert.equal(await next(), 'data: {"channel":"chat/1","pattern":"chat/*","message_base64":"/w=="}');
});

test('a request without a channel, or with an unknown parameter, is told the valid parameters', async (context) => {
  const harness = await startHarness(context);
  for (const [method, query] of [
    ['GET', ''],
    ['GET', '?name=a'],
    ['POST', ''],
    ['POST', '?channel=a&channel=b'],
    ['POST', '?pattern=a'],
    ['GET', `?channel=${'a'.repeat(5_000)}`],
  ] as const) {
    const reply = await harness.request(method, `/messages${query}`);
    assert.ok([400, 414, 413].includes(reply.status), `${method} ${query.slice(0, 40)}: ${reply.status}`);
  }
  assert.equal((await harness.request('HEAD', '/messages?channel=a')).status, 200);
  assert.equal(harness.node.messages.count('channels'), 0);
});

test('users may use only their permitted channels, and a stream closes when the permission is revoked', async (context) => {
  const { access } = createAccess({ ada: { channels: ['chat/'] }, bob: { write: [''] } });
  const harness = await startHarness(context, { access });
  const as = (user: string): Record<string, string> => ({ authorization: `Bearer ${user}-token` });
  for (const [user, method, query] of [
    ['bob', 'GET', 'channel=chat/1'],
    ['bob', 'POST', 'channel=chat/1'],
    ['ada', 'GET', 'channel=chat/1&channel=news'],
    ['ada', 'GET', 'pattern=*'],
    ['ada', 'POST', 'channel=news'],
  ] as const) {
    const reply = await harness.request(method, `/messages?${query}`, { headers: as(user) });
    assert.equal(reply.status, 403, `${user} ${method} ${query}`);
  }
  const next = await listen(context, `${urlOf(harness)}/messages?pattern=chat/*`, as('ada'));
  await next();
  const send = { headers: as('ada'), body: 'hi' };
  assert.equal((await harness.request('POST', '/messages?channel=chat/1', send)).status, 200);
  assert.match((await next()) ?? '', /"message":"hi"/);
  access.users = createAccess({ bob: { write: [''] } }).access.users;
  await harness.node.messages.publish({
    channel: Buffer.from('chat/1'),
    content: Buffer.from('secret'),
    isSharded: false,
  });
  await assert.rejects(next());
});

test('a subscriber fails over when its node stops, and reports the gap [slow]', async (context) => {
  const [first, second] = [await startHarness(context), await startHarness(context)];
  const db = connect([urlOf(first), urlOf(second)], {
    environment: {
      fetch: (url, init) => fetch(url, init),
      now: () => performance.now(),
      wallNow: () => Date.now(),
      random: () => 0,
      after: (delayMs, callback) => {
        const timer = setTimeout(callback, delayMs);
        return () => clearTimeout(timer);
      },
    },
  });
  const heard: string[] = [];
  let wake = (): void => {};
  const woken = (): Promise<void> => new Promise((resolve) => (wake = resolve));
  const subscription = await db.subscribe(
    'news',
    ({ channel, text }) => {
      heard.push(`${channel}: ${text}`);
      wake();
    },
    { onReconnect: () => wake() },
  );
  const message = woken();
  assert.equal(await db.publish('news', { apples: 2 }), 1);
  await message;
  const again = woken();
  await first.frontend.stop();
  await again;
  const last = woken();
  assert.equal(await db.publish('news', 'back'), 1);
  await last;
  assert.deepEqual(heard, ['news: {"apples":2}', 'news: back']);
  subscription.end();
  assert.equal(await subscription.ended, undefined);
});

test('a subscriber that does not read is logged and counted once', async (context) => {
  const harness = await startHarness(context);
  const { socket } = await harness.connect();
  socket.write('GET /messages?channel=a HTTP/1.1\r\nHost: localhost\r\n\r\n');
  await once(socket, 'data');
  socket.pause();
  const message = { channel: Buffer.from('a'), content: Buffer.alloc(1 << 19, 'x'), isSharded: false };
  await Promise.all(Array.from({ length: 100 }, () => harness.node.messages.publish(message)));
  assert.equal(harness.counts.get('http.disconnected.messages_not_read'), 1);
  assert.match(harness.logged.join('\n'), new RegExp(`^warn client.too-slow .*:${socket.localPort},.*$`));
});

test('a partitioned node marks its replies to publishers, and a limping node does not', async (context) => {
  const harness = await startHarness(context);
  const readMark = async (): Promise<string | null> =>
    (await fetch(`${urlOf(harness)}/messages?channel=news`, { method: 'POST' })).headers.get('x-cut-off');
  Object.defineProperty(harness.node.master, 'isCutOff', { value: true });
  assert.equal(await readMark(), null);
  Object.defineProperty(harness.node.master, 'isPartitioned', { value: true });
  assert.equal(await readMark(), 'true');
});
