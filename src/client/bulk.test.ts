import assert from 'node:assert/strict';
import { test } from 'node:test';
import { connect, StoreError, type Client } from './client.ts';

/** A client of one in-memory node, which rejects keys with the prefix `no`. */
function startStore(): { readonly db: Client; readonly most: () => number } {
  const values = new Map<string, string>();
  let inFlight = 0;
  let most = 0;
  const db = connect('http://a', {
    timeoutMs: 0,
    environment: {
      fetch: async (url, { method, body }) => {
        most = Math.max(most, ++inFlight);
        await new Promise(setImmediate);
        inFlight--;
        const key = url.slice('http://a/kv/'.length);
        if (key.startsWith('no')) {
          return Response.json({ code: 'QUORUM_NOT_MET', outcome: 'unknown' }, { status: 503 });
        }
        const headers = { ETag: '"7-0-n1.a"', 'X-Replicas-Answered': '2', 'Content-Type': 'text/plain' };
        if (method === 'PUT') values.set(key, body as string);
        else return new Response(values.get(key) ?? '', { status: values.has(key) ? 200 : 404, headers });
        return new Response(null, { status: 204, headers });
      },
      now: () => 0,
      after: () => () => undefined,
      random: () => 0,
    },
  });
  return { db, most: () => most };
}

test('many keys are written and read in order, a bounded number at a time', async () => {
  const { db, most } = startStore();
  const entries = new Map(Array.from({ length: 500 }, (_, index) => [`k${index}`, `v${index}`]));
  const written = await db.putMany(entries);
  assert.deepEqual(written[499], { key: 'k499', result: { version: '7-0-n1.a', acknowledged: 2 } });
  const found = await db.getMany<string>([...entries.keys(), 'none']);
  assert.deepEqual(
    found.map(({ key, result }) => [key, result?.value]),
    [...entries, ['none', undefined]],
  );
  assert.ok(most() > 1 && most() <= 32, String(most()));
  assert.deepEqual(await db.getMany([]), []);
});

test('each key has its own outcome, and one failure does not block the other keys', async () => {
  const { db } = startStore();
  const written = await db.putMany([
    ['a', '1'],
    ['no', '2'],
    ['b', new Map()],
    ['c', '3'],
  ]);
  const [a, no, b, c] = written;
  assert.ok(a?.result !== undefined && c?.result !== undefined);
  assert.ok(no?.error instanceof StoreError && no.error.outcome === 'unknown');
  assert.ok(b?.error instanceof TypeError);
  const found = await db.getMany(['a', 'no', 'c']);
  assert.deepEqual(
    found.map(({ result, error }) => result?.value ?? (error as StoreError).code),
    ['1', 'QUORUM_NOT_MET', '3'],
  );
});

test('a duplicate key is rejected before anything is written', async () => {
  const { db } = startStore();
  const twice = [
    ['a', 1],
    [Uint8Array.of(97), 2],
  ] as const;
  await assert.rejects(db.putMany(twice), /twice/);
  assert.equal(await db.get('a'), undefined);
});

test('calls that share a signal add one listener to it, and leave none', async () => {
  const { db } = startStore();
  const { signal } = new AbortController();
  let [listeners, most] = [0, 0];
  const [add, remove] = [signal.addEventListener.bind(signal), signal.removeEventListener.bind(signal)];
  signal.addEventListener = (...listener: Parameters<typeof add>): void => {
    most = Math.max(most, ++listeners);
    add(...listener);
  };
  signal.removeEventListener = (...listener: Parameters<typeof remove>): void => {
    listeners--;
    remove(...listener);
  };
  await db.getMany(
    Array.from({ length: 40 }, (_, index) => `k${index}`),
    { signal },
  );
  assert.deepEqual([listeners, most], [0, 1]);
});
