/** Failover and handover of streams, against scripted nodes in virtual time. */

import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';

import { connect } from './client.ts';

interface Stream {
  readonly host: string;
  readonly id: string;
  readonly send: (event?: object) => void;
  readonly end: () => void;
  isOpen: boolean;
}

/** A client of the nodes `a`, `b` and `c`, which starts at `a`. */
function createWorld(t: TestContext, release: 'current' | '0.5.0' = 'current') {
  const states: Record<string, 'cut-off' | 'frozen' | 'healthy'> = {};
  const streams: Stream[] = [];
  const reads: string[] = [];
  const timers = new Set<{ readonly atMs: number; readonly callback: () => void }>();
  let nowMs = 0;
  const fetch = async (url: string, { signal }: RequestInit): Promise<Response> => {
    const { host, pathname } = new URL(url);
    if (states[host] === 'frozen')
      await new Promise((_, reject) => signal?.addEventListener('abort', reject));
    const isCutOff = states[host] === 'cut-off';
    if (pathname === '/ready') return new Response('', { status: isCutOff ? 503 : 200 });
    if (pathname.startsWith('/kv/')) {
      reads.push(pathname.slice(4));
      return new Response('', { status: 404, headers: { 'X-Replicas-Answered': '2' } });
    }
    const { stream, body } = createStream(host, String(streams.length));
    streams.push(stream);
    if (pathname === '/keys/watch') stream.send({});
    const headers = {
      'X-Keep-Alive-Ms': '3000',
      'X-Stream-Id': stream.id,
      ...(isCutOff && { 'X-Cut-Off': 'true' }),
    };
    return new Response(body, release === 'current' ? { headers } : {});
  };
  const after = (delayMs: number, callback: () => void): (() => void) => {
    const timer = { atMs: nowMs + delayMs, callback };
    timers.add(timer);
    return () => void timers.delete(timer);
  };
  const db = connect(['http://a', 'http://b', 'http://c'], {
    environment: { fetch, after, now: () => nowMs, random: () => 0 },
  });
  const open = (): Stream[] => streams.filter(({ isOpen }) => isOpen);
  const pass = async (durationMs: number, stepMs = 100): Promise<void> => {
    for (const endMs = nowMs + durationMs; nowMs < endMs; await new Promise(setImmediate)) {
      nowMs += stepMs;
      for (const timer of [...timers]) if (timer.atMs <= nowMs && timers.delete(timer)) timer.callback();
      for (const { host, send } of open()) if (states[host] !== 'frozen') send();
    }
  };
  const watch = async (key: string): Promise<void> => {
    const values = db.watch(key, { everyMs: 1, signal: t.signal });
    await values.next();
    void values.next();
    await pass(500);
  };
  const follow = async (): Promise<void> => {
    await db.subscribe('news', () => undefined, { signal: t.signal });
    await watch('old');
  };
  return { states, streams, reads, pass, watch, follow, hosts: () => open().map(({ host }) => host) };
}

function createStream(host: string, id: string): { stream: Stream; body: ReadableStream } {
  let source: ReadableStreamDefaultController | undefined;
  const stream: Stream = {
    host,
    id,
    isOpen: true,
    send: (event) =>
      source?.enqueue(Buffer.from(event === undefined ? ':\n\n' : `data: ${JSON.stringify(event)}\n\n`)),
    end: () => {
      stream.isOpen = false;
      source?.close();
    },
  };
  const body = new ReadableStream({
    start: (controller) => void (source = controller),
    cancel: () => void (stream.isOpen = false),
  });
  return { stream, body };
}

for (const [release, silenceMs] of [
  ['current', 6_000],
  ['0.5.0', 40_000],
] as const) {
  test(`streams leave a frozen node after ${silenceMs} ms of silence: ${release} release`, async (t) => {
    const { states, follow, pass, hosts } = createWorld(t, release);
    await follow();
    states['a'] = 'frozen';
    await pass(silenceMs - 100);
    assert.deepEqual(hosts(), ['a', 'a']);
    await pass(1_500);
    assert.deepEqual(hosts(), ['b', 'b']);
  });
}

test('a client that has stalled keeps its streams', async (t) => {
  const { follow, pass, hosts } = createWorld(t);
  await follow();
  await pass(60_000, 60_000);
  assert.deepEqual(hosts(), ['a', 'a']);
});

test('a new stream skips the nodes that are cut off', async (t) => {
  const { states, follow, hosts } = createWorld(t);
  states['a'] = states['b'] = 'cut-off';
  await follow();
  assert.deepEqual(hosts(), ['c', 'c']);
});

test('streams stay on a node that is cut off only until some node is ready', async (t) => {
  const { states, streams, follow, pass, hosts } = createWorld(t);
  states['a'] = states['b'] = states['c'] = 'cut-off';
  await follow();
  await pass(10_000);
  assert.deepEqual([hosts(), streams.length], [['a', 'a'], 2]);
  states['c'] = 'healthy';
  await pass(4_000);
  assert.deepEqual(hosts(), ['c', 'c']);
});

const handovers: readonly (readonly [string, (old: Stream, next: Stream) => unknown, number])[] = [
  ['is confirmed', (old, { id }) => old.send({ replaced_by: id }), 0],
  ['follows a late change', (old, { id }) => [{ key: 'old' }, { replaced_by: id }].map(old.send), 1],
  ['is not confirmed', () => undefined, 1],
  ['names another stream', (old) => old.send({ replaced_by: 'abandoned' }), 1],
  ['breaks', (old) => old.end(), 1],
];
for (const [what, happen, rereads] of handovers) {
  test(`a new watch costs two reads, and another watch ${rereads}, if the handover ${what}`, async (t) => {
    const { streams, reads, watch, pass, hosts } = createWorld(t);
    await watch('old');
    reads.length = 0;
    await watch('new');
    happen(streams[0] ?? assert.fail(), streams[1] ?? assert.fail());
    await pass(2_000);
    assert.deepEqual(reads.toSorted(), ['new', 'new', ...Array<string>(rereads).fill('old')]);
    assert.equal(hosts().length, 1);
  });
}

test('all watches reread after a gap, a lost stream, or a new stream of release 0.5.0', async (t) => {
  const { streams, reads, watch, pass } = createWorld(t, '0.5.0');
  await watch('old');
  for (const happen of [() => watch('new'), () => streams[1]?.send({}), () => streams[1]?.end()]) {
    reads.length = 0;
    await happen();
    await pass(500);
    assert.deepEqual(new Set(reads), new Set(['old', 'new']));
  }
});
