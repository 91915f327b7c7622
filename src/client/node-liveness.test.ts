/** Probes with the platform's own `fetch`. test/e2e/workerd.test.ts has them in workerd. */

import assert from 'node:assert/strict';
import { test } from 'node:test';

import { connect } from './client.ts';

test('a write skips a dead node even if fetch gives no cause, and a node that has replied is not probed again', async (t) => {
  const asked: string[] = [];
  t.mock.method(Math, 'random', () => 0);
  t.mock.method(globalThis, 'fetch', async (url: string, { method }: RequestInit) => {
    asked.push(`${method} ${url.slice('http://'.length)}`);
    if (url.includes('dead')) throw new Error('Network connection lost.');
    if (url.includes('proxy')) return new Response('Bad Gateway', { status: 502 });
    const isProbe = method === 'GET';
    return isProbe
      ? Response.json({ code: 'DISK_FULL' }, { status: 503 })
      : new Response(null, { status: 204 });
  });
  const nodes = ['http://dead', 'http://proxy', 'http://unwell'];
  await connect(nodes).delete('a');
  await connect(nodes).delete('b');
  const failing = ['GET dead/health', 'GET proxy/health'];
  assert.deepEqual(asked, [
    ...failing,
    'GET unwell/health',
    'DELETE unwell/kv/a',
    ...failing,
    'DELETE unwell/kv/b',
  ]);
});
