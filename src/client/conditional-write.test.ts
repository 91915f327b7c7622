import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { test } from 'node:test';

import {
  connectObserved,
  connectThrough,
  startClientHarness,
} from '../../test/support/frontends/client-harness.ts';
import {
  assertAppliedOnce,
  assertSizeLimit,
  startRedirector,
} from '../../test/support/frontends/resent-writes.ts';
import type { ClientEnvironment } from './client.ts';

const valueBytesMax = 200_000;
const refusal = { code: 'BAD_REQUEST', message: 'unknown query parameter "method"', outcome: 'not-applied' };
const fetchFromOlderNode: ClientEnvironment['fetch'] = async (url, init) =>
  url.includes('method=') ? Response.json(refusal, { status: 400 }) : await fetch(url, init);

for (const [name, send] of Object.entries({ current: fetch, older: fetchFromOlderNode })) {
  test(`conditional writes apply once behind a proxy that resends, and have the size limit of PUT: ${name} node`, async (t) => {
    const { url } = await startClientHarness(t, { valueBytesMax });
    await assertAppliedOnce(url, send);
    await assertSizeLimit(url, valueBytesMax, send);
  });
}

test('a conditional write of any size is one POST, and plain writes are PUT and DELETE', async (t) => {
  const { url } = await startClientHarness(t, { valueBytesMax });
  const requests: string[] = [];
  const db = connectObserved(url, (request) => requests.push(request));
  await db.put('k', 1);
  await db.delete('k');
  const { version } = await db.put('k', 1, { ifAbsent: true });
  await db.put('k', new Uint8Array(valueBytesMax), { ifVersion: version });
  assert.deepEqual(requests, ['PUT /kv/k', 'DELETE /kv/k', 'POST /kv/k', 'POST /kv/k']);
});

test("an update whose reply an older node loses is unknown, although that node refuses the retry's first form", async (t) => {
  const { url, db } = await startClientHarness(t);
  await db.put('balance', 100);
  const losing = connectThrough(url, async (target, init) => {
    const response = await fetchFromOlderNode(target, init);
    if (response.status === 204) throw new TypeError('fetch failed');
    return response;
  });
  await assert.rejects(
    losing.update<number>('balance', (balance = 0) => balance - 10),
    { outcome: 'unknown' },
  );
  assert.equal((await db.get('balance'))?.value, 90);
});

test('conditional writes apply once after a redirect, whose target gets no credentials', async (t) => {
  for (const status of [301, 307]) {
    const { url } = await startClientHarness(t);
    await assertAppliedOnce(await startRedirector(t, url, status));
  }
  const { url } = await startClientHarness(t);
  const sent: (string | null)[][] = [];
  const observe: ClientEnvironment['fetch'] = (target, init) => {
    sent.push(['authorization', 'cookie'].map((name) => new Headers(init.headers).get(name)));
    return fetch(target, init);
  };
  const options = { user: 'a', headers: { Cookie: 'b' } };
  await connectThrough(await startRedirector(t, url, 302), observe, options).put('k', 1, { ifAbsent: true });
  assert.deepEqual(sent, [
    ['Basic YTo=', 'b'],
    [null, null],
  ]);
});

test('in a Bun that resends POST, a conditional write does not reuse a connection', () => {
  const program = `
    process.versions.bun = process.argv[1];
    globalThis.fetch = async (_, { keepalive }) => (console.log(String(keepalive)), new Response(null));
    const { connect } = await import(${JSON.stringify(new URL('client.ts', import.meta.url))});
    await connect('http://a', { routeToReplicas: false }).put('k', 1, { ifAbsent: true });`;
  const run = (version: string): string =>
    execFileSync(process.execPath, ['--input-type=module', '--eval', program, version], { encoding: 'utf8' });
  assert.deepEqual(['1.3.11', '1.10.0'].map(run), ['false\n', 'undefined\n']);
});

test('a conditional write of 6 MB to an older node fits in a heap of 128 MiB [slow]', () => {
  const program = `
    globalThis.fetch = async (url, { body }) => {
      if (url.includes('method=')) return Response.json(${JSON.stringify(refusal)}, { status: 400 });
      console.log(JSON.parse(body).changes[0].value_base64.length);
      return new Response(null, { status: 204 });
    };
    const { connect } = await import(${JSON.stringify(new URL('client.ts', import.meta.url))});
    const db = connect('http://a', { routeToReplicas: false, timeoutMs: 600_000 });
    await db.put('photo', new Uint8Array(6_000_000), { ifAbsent: true });`;
  const args = ['--max-old-space-size=128', '--input-type=module', '--eval', program];
  assert.equal(Number(execFileSync(process.execPath, args, { encoding: 'utf8' })), 8_000_000);
});
