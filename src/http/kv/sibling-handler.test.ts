import assert from 'node:assert/strict';
import { test } from 'node:test';

import { createAccess } from '../../../test/support/access/known-users.ts';
import {
  startHarness,
  until,
  type Reply,
  type RequestOptions,
} from '../../../test/support/frontends/test-harness.ts';
import { connect } from '../../client/client.ts';
import { crc32 } from '../../core/bytes/crc32.ts';
import { encodeRecord } from '../../core/record/record.ts';
import { emptyContext } from '../../core/siblings/causal-context.ts';
import { encodeSiblings, siblingsContentType } from '../../core/siblings/sibling-codec.ts';
import { murmur3 } from '../../core/ring/partitioner.ts';
import { quorumNotMet } from '../../../test/support/node/intercepted-requests.ts';

const siblings = [{ prefix: 'cart/', redis: 'refuse' }] as const;
const path = '/kv/cart/1';

function contextOf(reply: Reply): Readonly<Record<string, string>> {
  return { 'X-Causal-Context': reply.headers['x-causal-context'] ?? '' };
}

test('a write replaces the siblings that its context covers, and keeps the rest', async (context) => {
  const { request, node } = await startHarness(context, { siblings });
  const first = await request('PUT', path, { body: 'milk', headers: { 'Content-Type': 'text/plain' } });
  assert.equal(first.status, 204);
  const read = await request('GET', path);
  assert.deepEqual(
    [read.status, String(read.body), read.headers['content-type'], read.headers['etag']],
    [200, 'milk', 'text/plain', first.headers['etag']],
  );
  const known = await request('GET', path, { headers: { 'If-None-Match': String(read.headers['etag']) } });
  assert.equal(known.status, 304);
  const second = await request('PUT', path, { body: 'bread', headers: contextOf(read) });
  const third = await request('PUT', `${path}?ttl=5000`, {
    body: Buffer.from([0xff]),
    headers: contextOf(read),
  });
  const both = await request('GET', path);
  assert.equal(both.status, 300);
  assert.equal(both.headers['vary'], 'Accept');
  const untag = (reply: Reply): string => String(reply.headers['etag']).replaceAll('"', '');
  const type = { content_type: 'application/octet-stream', stored_type: 'none', written_at: node.wallMs };
  assert.deepEqual(JSON.parse(String(both.body)), {
    siblings: [
      { value: 'bread', ...type, etag: untag(second) },
      { value_base64: '/w==', ...type, etag: untag(third), expires_at: node.wallMs + 5_000 },
    ],
  });
  const head = await request('HEAD', path);
  assert.deepEqual([head.status, head.headers['x-causal-context']], [300, both.headers['x-causal-context']]);
  const merged = await request('PUT', path, { body: 'bread and milk', headers: contextOf(both) });
  assert.equal((await request('HEAD', path)).headers['etag'], merged.headers['etag']);
  // The context of a write covers what it replaced and itself.
  await request('PUT', path, { body: 'all', headers: contextOf(merged) });
  assert.equal(String((await request('GET', path)).body), 'all');
  assert.equal((await request('DELETE', path)).status, 204);
  assert.equal((await request('GET', path)).status, 404);
});

test('long polling works for a key that keeps siblings', async (context) => {
  const { request, node } = await startHarness(context, { siblings });
  const newsOf = async (change: RequestOptions, known?: Reply): Promise<Reply> => {
    const tag = known === undefined ? {} : { 'If-None-Match': String(known.headers['etag']) };
    const reading = request('GET', path, { headers: { ...tag, Prefer: 'wait=4' } });
    await until(() => node.watchers.size > 0);
    await request('PUT', path, change);
    return await reading;
  };
  const first = await newsOf({ body: 'milk' });
  assert.deepEqual([first.status, String(first.body)], [200, 'milk']);
  const second = await newsOf({ body: 'bread', headers: contextOf(first) }, first);
  assert.deepEqual([second.status, String(second.body)], [200, 'bread']);
  assert.equal((await newsOf({ body: 'beside it' }, second)).status, 300);
  assert.equal(node.watchers.size, 0);
});

test('a delete with a context keeps the siblings that its client has not seen', async (context) => {
  const { request } = await startHarness(context, { siblings });
  const seen = await request('PUT', path, { body: 'seen' });
  await request('PUT', path, { body: 'unseen' });
  assert.equal((await request('DELETE', path, { headers: contextOf(seen) })).status, 204);
  assert.equal(String((await request('GET', path)).body), 'unseen');
});

test('siblings are returned as multipart if the client prefers it', async (context) => {
  const { request } = await startHarness(context, { siblings });
  const tags = await Promise.all(
    ['a', 'b'].map(async (body) => {
      const reply = await request('PUT', path, { body, headers: { 'Content-Type': `text/${body}` } });
      return reply.headers['etag'];
    }),
  );
  const accept = 'application/json;q=0.5, multipart/mixed';
  const reply = await request('GET', path, { headers: { Accept: accept } });
  const boundary = /^multipart\/mixed; boundary=([\w-]+)$/.exec(String(reply.headers['content-type']))?.[1];
  const parts = ['a', 'b'].map(
    (value, at) => `--${boundary}\r\nContent-Type: text/${value}\r\nETag: ${tags[at]}\r\n\r\n${value}\r\n`,
  );
  assert.equal(String(reply.body), `${parts.join('')}--${boundary}--\r\n`);
});

test('a request that needs a single value is refused with advice, and nothing is written', async (context) => {
  const { request, node } = await startHarness(context, { siblings });
  const refusals = [
    [
      'PUT',
      path,
      { 'If-None-Match': '*' },
      /^If-None-Match is not supported .* X-Causal-Context from that read/,
    ],
    ['PUT', path, { 'If-Match': '"1-0-n1.a"' }, /^If-Match is not supported/],
    ['DELETE', path, { 'X-Retry-Of': '"1-0-n1.a"' }, /^X-Retry-Of is not supported/],
    ['POST', `${path}?add=1`, {}, /^\?add= is not supported/],
    ['PUT', `${path}?W=1`, {}, /unknown query parameter "W"/],
    ['PUT', path, { 'X-Causal-Context': '"1-0-n1.a", "1-0"' }, /not a causal context of this key/],
    ['DELETE', path, { 'X-Causal-Context': 'AAAA' }, /not a causal context of this key/],
  ] as const;
  for (const [method, target, headers, message] of refusals) {
    const parts = method === 'PUT' ? { headers, body: 'x' } : { headers };
    const reply = await request(method, target, parts);
    assert.equal(reply.status, 400);
    assert.match(String(reply.body), message);
  }
  const other = await request('PUT', '/kv/cart/2', { body: 'x' });
  const misplaced = await request('PUT', path, { body: 'x', headers: contextOf(other) });
  assert.equal(misplaced.status, 400);
  assert.deepEqual(await node.records.keys(), ['cart/2']);
});

test('sibling writes handle a chunked body and a missed quorum, and plain keys are unaffected', async (context) => {
  const { connect, request, node } = await startHarness(context, { siblings });
  const client = await connect();
  client.send(`PUT ${path} HTTP/1.1\r\nHost: test\r\nTransfer-Encoding: chunked\r\n\r\n`);
  client.send('3\r\nabc\r\n3\r\ndef\r\n0\r\n\r\n');
  assert.equal((await client.reply()).status, 204);
  assert.equal(String((await request('GET', path)).body), 'abcdef');
  node.read = () => Promise.resolve(quorumNotMet);
  assert.equal((await request('GET', path)).status, 503);
  node.read = undefined;
  const tag = String((await request('PUT', '/kv/plain', { body: 'x' })).headers['etag']);
  const plain = await request('PUT', '/kv/plain', { body: 'y', headers: { 'X-Causal-Context': tag } });
  assert.deepEqual([plain.status, plain.headers['x-causal-context']], [204, undefined]);
});

test('a plain key rejects an empty context with the header name that released clients search for', async (context) => {
  const { request } = await startHarness(context, { siblings });
  const headers = { 'X-Causal-Context': '', Accept: 'application/json' };
  const reply = await request('PUT', '/kv/plain', { body: 'x', headers });
  const { code, message } = JSON.parse(String(reply.body)) as { code: string; message: string };
  assert.equal(code, 'BAD_REQUEST');
  assert.match(message, /X-Causal-Context/);
});

test('the client distinguishes a plain key from another bad request when it merges a missing key', async (context) => {
  const { port } = await startHarness(context, { siblings });
  const db = connect(`http://127.0.0.1:${port}`, { timeoutMs: Infinity });
  await assert.rejects(
    db.merge('plain', () => 'x'),
    { code: 'NO_SIBLINGS', outcome: 'not-applied' },
  );
  await assert.rejects(
    db.merge('cart/1', () => 'x', { w: 99 }),
    { code: 'BAD_REQUEST' },
  );
});

test('siblings need the permissions of any key', async (context) => {
  const { access } = createAccess({ ada: { write: ['cart/'] }, bob: { read: ['cart/'] }, eve: {} });
  const { request } = await startHarness(context, { siblings, access });
  const ask = async (method: string, name: string): Promise<number> => {
    const headers = { Authorization: `Bearer ${name}-token` };
    return (await request(method, path, method === 'PUT' ? { headers, body: name } : { headers })).status;
  };
  assert.deepEqual([await ask('PUT', 'ada'), await ask('PUT', 'ada')], [204, 204]);
  assert.deepEqual(
    [await ask('GET', 'bob'), await ask('DELETE', 'bob'), await ask('PUT', 'bob')],
    [300, 403, 403],
  );
  assert.deepEqual([await ask('GET', 'eve'), await ask('HEAD', 'eve')], [403, 403]);
});

test('an imported value is not hidden by the next write', async (context) => {
  const { request, node } = await startHarness(context, { siblings });
  await request('PUT', path, { body: 'first' });
  const former = { 'X-Unless-Newer-Than': `"${node.wallMs + 100}-0-old.a"` };
  assert.equal((await request('PUT', path, { body: 'imported', headers: former })).status, 204);
  node.wallMs += 1_000;
  await request('PUT', path, { body: 'last' });
  const { siblings: held } = JSON.parse(String((await request('GET', path)).body)) as {
    readonly siblings: readonly { readonly value: string }[];
  };
  assert.deepEqual(held.map(({ value }) => value).sort(), ['first', 'imported', 'last']);
});

test("a client that read the key's earlier plain value replaces it by its ETag", async (context) => {
  const { request, node } = await startHarness(context, { siblings });
  const { etag = '' } = (await request('PUT', '/kv/plain', { body: 'old' })).headers;
  const [dot] = (await node.records.list()).map(({ version }) => version.dot);
  assert.ok(dot !== undefined);
  await node.records.set(
    encodeRecord({ key: Buffer.from('cart/1'), dot, value: Buffer.from('old') }, crc32, murmur3),
  );
  assert.equal(String((await request('GET', path)).body), 'old');
  const written = await request('PUT', path, { body: 'new', headers: { 'X-Causal-Context': etag } });
  assert.equal(written.status, 204);
  const read = await request('GET', path);
  assert.deepEqual([read.status, String(read.body)], [200, 'new']);
});

test('a backup with a single sibling can be restored to a plain key', async (context) => {
  const { request } = await startHarness(context);
  const stateOf = (...values: readonly string[]): Uint8Array => {
    const siblings = values.map((value, at) => ({
      dot: { wallMs: at + 1, counter: 0, actor: 'n1.a' },
      contentType: 'text/plain',
      expiresAtMs: 0,
      value: Buffer.from(value),
    }));
    return encodeSiblings({ siblings, causalContext: emptyContext });
  };
  const headers = { 'X-Unless-Newer-Than': '"9-0-~siblings"', 'Content-Type': siblingsContentType };
  const several = await request('PUT', path, { headers, body: Buffer.from(stateOf('milk', 'bread')) });
  assert.equal(several.status, 400);
  assert.match(String(several.body), /the value has 2 siblings.*mini-dynamo settings/);
  assert.equal((await request('PUT', path, { headers, body: Buffer.from(stateOf('milk')) })).status, 204);
  const read = await request('GET', path);
  assert.deepEqual([String(read.body), read.headers['content-type']], ['milk', 'text/plain']);
});
