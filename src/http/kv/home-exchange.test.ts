/** Tests requests to a region that is not the home region of their keys. */

import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';

import { RemoteHome } from '../../../test/support/frontends/remote-home.ts';
import { startHarness, type Harness } from '../../../test/support/frontends/test-harness.ts';
import type { SiblingPrefix } from '../../core/siblings/sibling-keys.ts';
import { startTestNode } from '../../../test/support/node/test-node.ts';

interface Regions {
  readonly us: Harness;
  readonly eu: Harness;
  readonly way: RemoteHome;
}

async function startRegions(t: TestContext, siblings: readonly SiblingPrefix[] = []): Promise<Regions> {
  const [follower, home] = [await startTestNode(t, { siblings }), await startTestNode(t, { siblings })];
  const way = new RemoteHome(follower, home);
  return { us: await startHarness(t, { node: follower }), eu: await startHarness(t, { node: home }), way };
}

test("a write gets the home region's reply, and reads stay local unless they ask for the home region", async (t) => {
  const { us, eu } = await startRegions(t);
  const written = await us.request('PUT', '/kv/a%20b', {
    body: 'far',
    headers: { 'Content-Type': 'text/x' },
  });
  assert.equal(written.status, 204);
  const read = await eu.request('GET', '/kv/a%20b');
  assert.deepEqual(
    [read.body.toString(), read.headers['etag'], read.headers['content-type']],
    ['far', written.headers['etag'], 'text/x'],
  );
  assert.equal((await us.request('GET', '/kv/a%20b')).body.toString(), 'far');
  await eu.request('PUT', '/kv/a%20b', { body: 'newer' });
  assert.equal((await us.request('GET', '/kv/a%20b')).body.toString(), 'far');
  assert.equal((await us.request('GET', '/kv/a%20b?read=home')).body.toString(), 'newer');
  assert.equal((await us.request('GET', '/kv/a%20b?%72ead=%68ome')).body.toString(), 'newer');
  assert.equal((await eu.request('GET', '/kv/a%20b?read=home')).body.toString(), 'newer');
  assert.equal((await us.request('GET', '/kv/a%20b?read=near')).status, 400);
});

test('counters, conditions, items, deletes and transactions are forwarded to the home region', async (t) => {
  const { us, eu } = await startRegions(t);
  const json = { 'Content-Type': 'application/json' };
  assert.equal((await us.request('POST', '/kv/n?add=5')).body.toString(), '5');
  assert.equal((await us.request('POST', '/kv/n?add=5')).body.toString(), '10');
  assert.equal(
    (await us.request('PUT', '/kv/n', { body: 'x', headers: { 'If-None-Match': '*' } })).status,
    412,
  );
  const changes = [
    { key: 'n', delete: true },
    { key: 'm', value: 'v' },
  ];
  const asked = { body: JSON.stringify({ changes }), headers: json };
  assert.equal((await us.request('POST', '/keys', asked)).status, 204);
  assert.equal((await eu.request('GET', '/kv/n')).status, 404);
  assert.equal((await eu.request('GET', '/kv/m')).body.toString(), 'v');
  const unmet = { changes: [{ key: 'm', value: 'w', if_absent: true }] };
  const refused = await us.request('POST', '/keys', { body: JSON.stringify(unmet), headers: json });
  assert.deepEqual(
    [refused.status, refused.body.toString().trim()],
    [412, 'the condition on key "m" does not hold, so nothing was changed'],
  );
  assert.equal((await us.request('DELETE', '/kv/m')).status, 204);
  assert.equal((await eu.request('GET', '/kv/m')).status, 404);
});

test('a value of any size is forwarded, whether it arrives in one chunk or many', async (t) => {
  const { us, eu, way } = await startRegions(t);
  const body = Buffer.alloc(1 << 20, 'long');
  assert.equal((await us.request('PUT', '/kv/long', { body })).status, 204);
  assert.ok((await eu.request('GET', '/kv/long')).body.equals(body));
  assert.ok((await us.request('GET', '/kv/long?read=home')).body.equals(body));
  const { length } = way.sent;
  assert.equal((await us.request('PUT', '/kv/long', { body: Buffer.alloc((1 << 20) + 1) })).status, 413);
  assert.equal(way.sent.length, length, 'what is too long is refused here');
});

test('a failed forwarded write reports whether it may have been applied', async (t) => {
  const { us, way } = await startRegions(t);
  const put = async (headers: Record<string, string>): Promise<readonly unknown[]> => {
    const { status, body, headers: told } = await us.request('PUT', '/kv/a', { body: 'x', headers });
    const { code, outcome } = JSON.parse(body.toString()) as Readonly<Record<string, unknown>>;
    return [status, code, outcome, told['x-retry-of']];
  };
  way.cannedReply = { kind: 'refused', code: 'HOME_AWAY', message: 'cut off' };
  assert.deepEqual(await put({}), [503, 'HOME_AWAY', 'not-applied', undefined]);
  const retryOf = '"1797951738978-0-n1.jn1xkt"';
  // The earlier attempt was never checked.
  assert.deepEqual(await put({ 'X-Retry-Of': retryOf }), [503, 'HOME_AWAY', 'unknown', retryOf]);
  way.cannedReply = { kind: 'answered', content: Buffer.from('?') };
  const [, , outcome] = await put({ Accept: 'application/json' });
  assert.equal(outcome, 'unknown', 'nobody understands the answer');
  way.cannedReply = { kind: 'unknown', message: 'lost' };
  assert.deepEqual(await put({}), [503, 'QUORUM_NOT_MET', 'unknown', undefined]);
  // This attempt may have been applied under an id that nobody knows, so the reply must not invite a retry.
  assert.deepEqual(await put({ 'X-Retry-Of': retryOf }), [503, 'QUORUM_NOT_MET', 'unknown', undefined]);
});

test('a request from another region is not forwarded again', async (t) => {
  const { us, eu, way } = await startRegions(t);
  // The home region has moved, and each region believes that the other region is the home region.
  Object.assign(eu.node.members.regions.home, { hasRemoteHomes: true, remoteHomeOf: () => 'us' });
  assert.equal((await us.request('PUT', '/kv/a', { body: 'x' })).status, 204);
  assert.equal(way.sent.length, 1);
});

test('siblings are written in the home region, with the context of a local read [slow]', async (t) => {
  const { us, eu } = await startRegions(t, [{ prefix: 'cart/', redis: 'refuse' }]);
  for (const body of ['one', 'two'])
    assert.equal((await us.request('PUT', '/kv/cart/1', { body })).status, 204);
  const both = await us.request('GET', '/kv/cart/1');
  assert.equal(both.status, 300);
  const headers = { 'X-Causal-Context': both.headers['x-causal-context'] ?? '' };
  assert.equal((await us.request('PUT', '/kv/cart/1', { body: 'merged', headers })).status, 204);
  assert.equal((await eu.request('GET', '/kv/cart/1')).body.toString(), 'merged');
  assert.equal((await us.request('DELETE', '/kv/cart/1')).status, 204);
});

test('a write that fails in its home region is recorded locally with the same outcome', async (t) => {
  const { us, eu } = await startRegions(t);
  eu.node.write = async () => ({ kind: 'refused', code: 'DISK_FULL', message: 'the disk is full' });
  assert.equal((await us.request('PUT', '/kv/a', { body: 'x' })).status, 507);
  const page = (await us.request('GET', '/debug/requests')).body.toString();
  assert.match(page, /"failed":\[[^\]]*"code":"DISK_FULL","result":"not-applied"/);
});
