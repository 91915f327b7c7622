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

test('conditional writes apply once behind a proxy that resends, and have the size limit of PUT', async (t) => {
  const { url } = await startClientHarness(t, { valueBytesMax });
  await assertAppliedOnce(url);
  await assertSizeLimit(url, valueBytesMax);
});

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

test('a conditional write that a node refuses as a bad request is sent once, whatever the message', async () => {
  let sentCount = 0;
  const refusal = { code: 'BAD_REQUEST', message: 'parameter "method"', outcome: 'not-applied' };
  const db = connectThrough('http://a', () => {
    sentCount++;
    return Promise.resolve(Response.json(refusal, { status: 400 }));
  });
  await assert.rejects(db.put('k', 1, { ifAbsent: true }), { code: 'BAD_REQUEST' });
  assert.equal(sentCount, 1);
});

test('a conditional write that is redirected to a page is not taken for a success', async (t) => {
  const { url } = await startClientHarness(t);
  const redirector = await startRedirector(t, `${url}/health#`, 302);
  const db = connectThrough(redirector, fetch);
  await assert.rejects(db.put('k', 1, { ifAbsent: true }), { outcome: 'not-applied', message: /a redirect/ });
});

test('in a Bun that resends POST, a conditional write does not reuse a connection', () => {
  const program = `
    process.versions.bun = process.argv[1];
    globalThis.fetch = async (_, { keepalive }) => (console.log(String(keepalive)), new Response(null, { status: 204 }));
    const { connect } = await import(${JSON.stringify(new URL('client.ts', import.meta.url))});
    await connect('http://a', { routeToReplicas: false }).put('k', 1, { ifAbsent: true });`;
  const run = (version: string): string =>
    execFileSync(process.execPath, ['--input-type=module', '--eval', program, version], { encoding: 'utf8' });
  assert.deepEqual(['1.3.11', '1.10.0'].map(run), ['false\n', 'undefined\n']);
});
