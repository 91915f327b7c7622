import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import type { TimeBounds } from '../../core/clock/time-bounds.ts';
import { createCurrentValue } from '../../node/requests/api/update-request.ts';
import { Hash } from '../../values/collections/hash.ts';
import { startHarness, type Harness, type Reply } from '../../../test/support/frontends/test-harness.ts';
import { encodeValue } from '../../values/redis-value.ts';

type Headers = Readonly<Record<string, string>>;
const json = { Accept: 'application/json' };
const never = '"5-1-n2.x"';

/** The harness, and the version of a key `a` that holds `old`. */
async function startWithValue(t: TestContext): Promise<Harness & { readonly held: string }> {
  const harness = await startHarness(t);
  const reply = await harness.request('PUT', '/kv/a', {
    body: 'old',
    headers: { 'Content-Type': 'text/plain' },
  });
  return { ...harness, held: reply.headers['etag'] ?? '' };
}

function fieldsOf(reply: Reply): Readonly<Record<string, unknown>> {
  return JSON.parse(reply.body.toString()) as Record<string, unknown>;
}

test('a conditional write applies only if its condition holds, and reports the current version', async (t) => {
  const { request, node, held } = await startWithValue(t);
  const start = await node.records.list();
  const bare = held.slice(1, -1);
  const conditions: [key: string, Headers, isMet: boolean][] = [
    ['a', { 'If-Match': held }, true],
    ['a', { 'If-Match': `W/${held}` }, true],
    ['a', { 'If-Match': `"${bare}-gzip"` }, true],
    ['a', { 'If-Match': bare }, true],
    ['a', { 'If-Match': `${never}, ${held}` }, true],
    ['a', { 'If-Match': '*' }, true],
    ['a', { 'If-Match': never }, false],
    ['a', { 'If-None-Match': '*' }, false],
    ['a', { 'If-None-Match': `${never}, W/${held}` }, false],
    ['a', { 'If-None-Match': never }, true],
    ['a', { 'If-Match': held, 'If-None-Match': '*' }, false],
    ['a', { 'If-Match': '*', 'If-None-Match': never }, true],
    ['none', { 'If-Match': '*' }, false],
    ['none', { 'If-Match': held }, false],
    ['none', { 'If-None-Match': '*' }, true],
    ['none', { 'If-None-Match': held }, true],
  ];
  for (const [key, condition, isMet] of conditions) {
    for (const method of ['PUT', 'DELETE']) {
      // The second goes through `node:http`, the first through the direct path.
      for (const lane of [{}, { 'X-Other': '1' }]) {
        await node.records.reset(start);
        const what = `${method} ${key} ${JSON.stringify({ ...condition, ...lane })}`;
        const headers = { ...condition, ...lane, ...json };
        const reply = await request(method, `/kv/${key}`, {
          headers,
          ...(method === 'PUT' ? { body: 'new' } : {}),
        });
        const read = await request('GET', `/kv/${key}`);
        assert.equal(reply.status, isMet ? 204 : 412, what);
        if (isMet) {
          assert.equal(read.status, method === 'PUT' ? 200 : 404, what);
          assert.equal(reply.headers['etag'], read.headers['etag'], what);
          assert.notEqual(reply.headers['etag'], held, what);
          if (method === 'PUT') assert.equal(read.body.toString(), 'new', what);
        } else {
          assert.equal(reply.headers['etag'], key === 'a' ? held : undefined, what);
          assert.equal(read.headers['etag'], reply.headers['etag'], what);
          const { code, outcome } = fieldsOf(reply);
          assert.deepEqual([code, outcome], ['CONDITION_FAILED', 'not-applied'], what);
        }
      }
    }
  }
});

test('a conditional write honours expiry, type and timeout; a plain write uses no consensus', async (t) => {
  const { request, node } = await startHarness(t);
  const headers = { 'If-None-Match': '*', 'Content-Type': 'text/plain' };
  await request('PUT', '/kv/lock?ttl=30000&timeout=700&mode=strict', { headers, body: 'me' });
  assert.equal(node.updates[0]?.timeoutMs, 700);
  assert.ok(node.updates[0]?.client !== undefined);
  assert.equal((await request('PUT', '/kv/lock', { headers, body: 'you' })).status, 412);
  assert.equal((await request('GET', '/kv/lock')).headers['content-type'], 'text/plain');
  node.wallMs += 30_000;
  assert.equal((await request('PUT', '/kv/lock', { headers, body: 'you' })).status, 204);
  const asked = node.updates.length;
  await request('PUT', '/kv/lock', { body: 'x' });
  await request('DELETE', '/kv/lock');
  assert.equal(node.updates.length, asked);
});

test('incompatible options are refused before any replica is contacted', async (t) => {
  const { request, node, held } = await startWithValue(t);
  const match = { 'If-Match': held };
  const refusals: [method: string, target: string, Headers, message: RegExp][] = [
    ['PUT', '/kv/a?w=1', match, /\?w= .* not allowed in an atomic update/],
    ['PUT', '/kv/a?r=1', match, /not allowed in an atomic update/],
    ['DELETE', '/kv/a?mode=sloppy', match, /mode=sloppy .* not allowed in an atomic update/],
    [
      'PUT',
      '/kv/a',
      { ...match, 'X-Causal-Context': held },
      /X-Causal-Context is not allowed in an atomic update/,
    ],
    ['PUT', '/kv/a', { 'If-Match': '' }, /If-Match must be \* or a list of ETags/],
    ['PUT', '/kv/a', { 'If-Match': 'undefined' }, /If-Match must/],
    ['PUT', '/kv/a', { 'If-Match': '"1-2-n1' }, /If-Match must/],
    ['DELETE', '/kv/a', { 'If-None-Match': `*, ${held}` }, /If-None-Match must/],
    ['PUT', '/kv/a', { 'X-Retry-Of': '*' }, /X-Retry-Of must be copied/],
    ['POST', '/kv/a', {}, /\?add=5/],
    ['POST', '/kv/a?ttl=5', {}, /\?add=5/],
    ['POST', '/kv/a?least=0', {}, /\?add=5/],
    ['POST', '/kv/a?add=', {}, /"add" is ""/],
    ['POST', '/kv/a?add=1.5', {}, /expected a 64-bit integer/],
    ['POST', '/kv/a?add=9223372036854775808', {}, /expected a 64-bit integer/],
    ['POST', '/kv/a?add=1&w=2', {}, /"w" is not valid for POST/],
    ['POST', '/kv/a?add=1', { 'X-Causal-Context': held }, /not allowed in an atomic update/],
    ['POST', '/kv/a?add=1', { 'Content-Length': '1' }, /without a body/],
  ];
  for (const [method, target, headers, message] of refusals) {
    const body = method === 'PUT' ? { body: 'x' } : {};
    const reply = await request(method, target, { headers, ...body });
    assert.equal(reply.status, 400, `${method} ${target} ${JSON.stringify(headers)}`);
    assert.match(reply.body.toString(), message);
  }
  assert.equal(node.updates.length, 0);
});

test('numbers of 64 bits are added exactly, and keep their type', async (t) => {
  const { request, node } = await startHarness(t);
  for (const [held, add, status, answer] of [
    [undefined, '5', 200, '5'],
    [undefined, '-5', 200, '-5'],
    ['41', '1', 200, '42'],
    ['9007199254740993', '2', 200, '9007199254740995'],
    ['9223372036854775806', '1', 200, '9223372036854775807'],
    ['9223372036854775807', '1', 400, 'LIMIT_EXCEEDED'],
    ['-9223372036854775808', '-1', 400, 'LIMIT_EXCEEDED'],
    ['5\n', '1', 409, 'NOT_A_NUMBER'],
    ['', '1', 409, 'NOT_A_NUMBER'],
    ['1.5', '1', 409, 'NOT_A_NUMBER'],
  ] as const) {
    await node.records.reset();
    const type = { 'Content-Type': 'text/x-count' };
    if (held !== undefined) await request('PUT', '/kv/n', { body: held, headers: type });
    const reply = await request('POST', `/kv/n?add=${add}`, { headers: json });
    assert.equal(reply.status, status, `${held} + ${add}`);
    if (status !== 200) {
      const { code, outcome } = fieldsOf(reply);
      assert.deepEqual([code, outcome], [answer, 'not-applied']);
      continue;
    }
    assert.equal(reply.body.toString(), answer);
    const read = await request('GET', '/kv/n');
    assert.equal(read.body.toString(), answer);
    assert.equal(read.headers['etag'], reply.headers['etag']);
    assert.equal(read.headers['content-type'], held === undefined ? 'application/json' : 'text/x-count');
  }
});

test('an addition whose sum would be below the minimum changes nothing', async (t) => {
  const { request, node } = await startHarness(t);
  for (const [held, query, left] of [
    ['3', 'add=-3&least=0', '0'],
    ['3', 'add=-4&least=0', undefined],
    ['-9', 'add=2&least=-8', '-7'],
    ['-9', 'add=2&least=0', undefined],
    ['9007199254740993', 'add=-1&least=9007199254740993', undefined],
    [undefined, 'add=-1&least=0', undefined],
    [undefined, 'add=1&least=0', '1'],
  ] as const) {
    await node.records.reset();
    if (held !== undefined) await request('PUT', '/kv/n', { body: held });
    const before = await request('GET', '/kv/n');
    const reply = await request('POST', `/kv/n?${query}`, { headers: json });
    const read = await request('GET', '/kv/n');
    assert.equal(reply.headers['etag'], read.headers['etag'], query);
    if (left !== undefined) {
      assert.deepEqual([reply.status, reply.body.toString(), read.body.toString()], [200, left, left], query);
      continue;
    }
    const { code, outcome, message } = fieldsOf(reply);
    assert.deepEqual([reply.status, code, outcome], [412, 'CONDITION_FAILED', 'not-applied'], query);
    assert.match(String(message), /would leave -?\d+, which is below the minimum -?\d+$/);
    assert.deepEqual([read.headers['etag'], read.body], [before.headers['etag'], before.body]);
  }
});

test('the TTL of a counter counts from its first addition', async (t) => {
  const { request, node } = await startHarness(t);
  const add = async (): Promise<string> => (await request('POST', '/kv/n?add=1&ttl=1000')).body.toString();
  assert.equal(await add(), '1');
  node.wallMs += 600;
  assert.equal(await add(), '2');
  node.wallMs += 400;
  assert.equal(await add(), '1');
  await request('PUT', '/kv/n', { body: '7' });
  assert.equal(await add(), '8');
  node.wallMs += 5_000;
  assert.equal(await add(), '9', 'a key that never expires goes on so');
});

test('a write with an unknown outcome lists its attempts, and a retry with them applies once', async (t) => {
  const { request, node } = await startHarness(t);
  const first = { wallMs: 5, counter: 1, actor: 'n2.x' };
  const second = { ...first, counter: 2 };
  const lost = { kind: 'unknown', code: 'QUORUM_NOT_MET', message: 'm', attempts: [first, second] } as const;
  const requests: [method: string, target: string, Headers, status: number][] = [
    ['PUT', '/kv/a', { 'If-None-Match': '*' }, 204],
    ['DELETE', '/kv/a', { 'If-Match': '*' }, 204],
    ['POST', '/kv/n?add=1', {}, 200],
  ];
  await request('PUT', '/kv/n', { body: '41' });
  for (const [method, target, headers, status] of requests) {
    const body = method === 'PUT' ? { body: 'x' } : {};
    node.updateOverride = async () => lost;
    const open = await request(method, target, { headers, ...body });
    assert.equal(open.status, 503);
    assert.deepEqual(fieldsOf(open), { code: 'QUORUM_NOT_MET', message: 'm', outcome: 'unknown' });
    const retryOf = open.headers['x-retry-of'] ?? '';
    assert.equal(retryOf, '"5-1-n2.x", "5-2-n2.x"');
    const again = { headers: { ...headers, 'X-Retry-Of': retryOf }, ...body };

    // A retry that is refused at admission leaves the outcome of the earlier attempts unknown.
    node.updateOverride = async () => ({ kind: 'refused', code: 'OVERLOADED', message: 'busy' });
    const busy = await request(method, target, again);
    assert.deepEqual([busy.status, fieldsOf(busy)['outcome']], [503, 'unknown']);
    assert.equal(busy.headers['x-retry-of'], retryOf);
    assert.equal(fieldsOf(await request(method, target, { headers, ...body }))['outcome'], 'not-applied');

    const stored =
      method === 'POST'
        ? createCurrentValue(node.records.get('n')?.version ?? assert.fail(), undefined)
        : undefined;
    node.updateOverride = async () => ({ kind: 'repeated', attempt: second, stored });
    const repeated = await request(method, target, again);
    assert.deepEqual(node.updates.at(-1)?.retryOf, [first, second]);
    assert.equal(repeated.status, status);
    assert.equal(repeated.body.toString(), method === 'POST' ? '41' : '');
    assert.equal('x-replicas-answered' in repeated.headers, false, 'nothing was written for this answer');
    if (method !== 'POST') assert.equal(repeated.headers['etag'], '"5-2-n2.x"');
  }
  assert.equal((await request('GET', '/kv/a')).status, 404, 'nothing was done twice');
  node.updateOverride = undefined;
  const reapplied = await request('POST', '/kv/n?add=1', {
    headers: { 'X-Retry-Of': `"${node.wallMs + 1}-1-n2.x"` },
  });
  assert.equal(reapplied.body.toString(), '42');
});

test('an outcome that can no longer be determined lists no attempts', async (t) => {
  const { request, node } = await startHarness(t);
  node.updateOverride = async () => ({
    kind: 'unknown',
    code: 'QUORUM_NOT_MET',
    message: 'forgotten',
    attempts: [],
  });
  const reply = await request('POST', '/kv/n?add=1', { headers: { 'X-Retry-Of': never } });
  assert.deepEqual([reply.status, fieldsOf(reply)['outcome']], [503, 'unknown']);
  assert.equal(reply.headers['x-retry-of'], undefined);
});

test('a retried write does not report the version of a later write', async (t) => {
  const { request, held } = await startWithValue(t);
  for (const [body, isOwn] of [
    ['old', true],
    ['mine', false],
  ] as const) {
    const reply = await request('PUT', '/kv/a', { body, headers: { 'X-Retry-Of': held } });
    assert.equal(reply.status, 204);
    assert.equal(reply.headers['etag'] === held, isOwn, body);
  }
});

test('a read with If-Match is answered only by that version', async (t) => {
  const { request, held } = await startWithValue(t);
  for (const [target, tag, status] of [
    ['/kv/a', `${never}, W/${held}`, 200],
    ['/kv/a', '*', 200],
    ['/kv/a', never, 412],
    ['/kv/none', held, 404],
  ] as const) {
    const reply = await request('GET', target, { headers: { 'If-Match': tag } });
    assert.equal(reply.status, status, tag);
    assert.equal(reply.headers['etag'], status === 404 ? undefined : held);
  }
});

test('collections are read as JSON, or as stored if Accept names their type', async (t) => {
  const { request, node } = await startHarness(t);
  const binary = (text: string): string => Buffer.from(text).toString('latin1');
  const stored = encodeValue(
    new Hash(
      new Map([
        ['2', binary('ü')],
        ['1', binary('x')],
      ]),
    ),
  );
  const { contentType } = stored;
  await node.put({ key: Buffer.from('h'), ...stored });
  const shown = Buffer.from('{"2":"ü","1":"x"}');
  for (const [accept, type, body] of [
    [undefined, 'application/json', shown],
    ['*/*', 'application/json', shown],
    ['text/html, application/json;q=0.9', 'application/json', shown],
    [`text/plain, ${contentType};q=0.5`, contentType, Buffer.from(stored.value)],
  ] as const) {
    const headers = accept === undefined ? {} : { Accept: accept };
    const [get, head] = [
      await request('GET', '/kv/h', { headers }),
      await request('HEAD', '/kv/h', { headers }),
    ];
    assert.deepEqual(get.body, body);
    for (const reply of [get, head]) {
      assert.equal(reply.headers['content-type'], type);
      assert.equal(reply.headers['content-length'], String(body.length));
      assert.equal(reply.headers['vary'], 'Accept');
      assert.equal(reply.headers['etag']?.startsWith('W/'), body === shown);
    }
    const known = { ...headers, 'If-None-Match': get.headers['etag'] ?? '' };
    assert.equal((await request('GET', '/kv/h', { headers: known })).status, 304);
  }
  // The type alone makes no collection.
  await request('PUT', '/kv/s', { body: 'text', headers: { 'Content-Type': contentType } });
  const odd = await request('GET', '/kv/s');
  assert.deepEqual([odd.body.toString(), odd.headers['content-type']], ['text', contentType]);
});

test("the TTL of an atomic update counts from the majority's time, and the TTL of a plain write from the local clock", async (t) => {
  const { request, node } = await startHarness(t);
  const updateKeys = node.updateKeys.bind(node);
  const ahead = (time: TimeBounds): TimeBounds => ({ ...time, latestMs: time.latestMs + 240 });
  node.updateKeys = (update) =>
    updateKeys({ ...update, decide: (values, time, dot) => update.decide(values, ahead(time), dot) });
  await request('PUT', '/kv/lock?ttl=1000', { body: 'holder', headers: { 'If-None-Match': '*' } });
  await request('POST', '/kv/count?add=1&ttl=1000');
  await request('POST', '/keys', {
    body: JSON.stringify({ changes: [{ key: 'one', value: 'v', ttl: 1_000 }] }),
  });
  await request('PUT', '/kv/plain?ttl=1000', { body: 'value' });
  const ttlsMs: number[] = [];
  for (const key of ['lock', 'count', 'one', 'plain'])
    ttlsMs.push(Number((await request('GET', `/kv/${key}`)).headers['x-expires-at']) - node.wallMs);
  assert.deepEqual(ttlsMs, [1_240, 1_240, 1_240, 1_000]);
});
