/** `test/e2e/runtimes` shows that these requests are not resent. Here Node poses as Bun and Deno, with nodes that refuse them. */

import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { test } from 'node:test';

/** The requests of a `put` and a `delete`. A `+` marks a new connection. */
function listRequests(bunVersion: string, node: 'current' | 'older' | 'redirecting'): readonly string[] {
  const program = `
    process.versions.bun = '${bunVersion}';
    globalThis.fetch = async (url, { method, keepalive }) => {
      console.log(method + ' ' + url + (keepalive === false ? ' +' : ''));
      if (${node === 'redirecting'}) return new Response('the old value');
      if (${node === 'current'} || !url.includes('method=')) return new Response(null, { status: 204 });
      return Response.json({ code: 'BAD_REQUEST', message: 'unknown parameter "method"' }, { status: 400 });
    };
    const { connect } = await import(${JSON.stringify(new URL('client.ts', import.meta.url))});
    const db = connect('http://a', { routeToReplicas: false });
    await db.put('k', 1, { w: 3 }).catch((error) => console.log(error.outcome));
    await db.delete('k').catch((error) => console.log(error.outcome));`;
  const output = execFileSync(process.execPath, ['--input-type=module', '--eval', program], {
    encoding: 'utf8',
  });
  return output.replaceAll('http://a/kv/', '').trim().split('\n');
}

test('in Bun, a plain write is a POST, which reuses its connection', () => {
  assert.deepEqual(listRequests('1.5.0', 'current'), ['POST k?method=PUT&w=3', 'POST k?method=DELETE']);
});

test('an older node gets the PUT or DELETE on a new connection', () => {
  assert.deepEqual(listRequests('1.5.0', 'older'), [
    'POST k?method=PUT&w=3',
    'PUT k?w=3 +',
    'POST k?method=DELETE',
    'DELETE k +',
  ]);
});

test('a POST that a redirect has turned into a read is not taken for a write', () => {
  assert.deepEqual(listRequests('1.5.0', 'redirecting'), [
    'POST k?method=PUT&w=3',
    'not-applied',
    'POST k?method=DELETE',
    'not-applied',
  ]);
});

test('in a Bun that resends POST too, every write opens a connection', () => {
  assert.deepEqual(listRequests('1.3.11', 'current'), ['PUT k?w=3 +', 'DELETE k +']);
});

test('in Deno, an addition that a node refuses in chunks is sent without a body, and then never fails over', () => {
  const program = `
    globalThis.Deno = {};
    globalThis.fetch = async (url, { method, body }) => {
      if (method === 'GET') return new Response('ok');
      console.log(body instanceof Blob ? 'streamed' : 'plain');
      if (body === undefined) throw new TypeError('client error (Connect): tcp connect error');
      return Response.json({ code: 'BAD_REQUEST', message: 'pass ?add=5, without a body' }, { status: 400 });
    };
    const { connect } = await import(${JSON.stringify(new URL('client.ts', import.meta.url))});
    const db = connect(['http://a', 'http://b'], { routeToReplicas: false });
    await db.add('k').catch((error) => console.log(error.outcome));`;
  const output = execFileSync(process.execPath, ['--input-type=module', '--eval', program], {
    encoding: 'utf8',
  });
  assert.equal(output, 'streamed\nplain\nunknown\n');
});
