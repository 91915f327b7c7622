import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import { baseLevel, latestLevel } from '../../core/cluster/cluster-level.ts';
import { parseClusterRecord, serializeClusterRecord } from '../../core/cluster/cluster-record-json.ts';
import { StoreError } from '../../core/errors.ts';
import type { HttpFrontendConfig } from '../http-server.ts';
import { supportedLevelHeader } from './joining-members.ts';
import { startHarness, type Harness } from '../../../test/support/frontends/test-harness.ts';
import { fastForward, startJoinedNode, startTestCluster } from '../../../test/support/node/test-node.ts';

interface Reply {
  readonly status: number;
  // The tests look into answers of many shapes.
  // oxlint-disable-next-line typescript/no-explicit-any
  readonly body: any;
}

async function request(harness: Harness, method: string, path: string, body?: unknown): Promise<Reply> {
  const reply = await harness.request(method, path, {
    headers: { Accept: 'application/json', [supportedLevelHeader]: String(baseLevel) },
    ...(body === undefined ? {} : { body: JSON.stringify(body) }),
  });
  return { status: reply.status, body: JSON.parse(reply.body.toString()) as unknown };
}

/** Starts a frontend on `n1` of a cluster at the base level, which the `request`s of joining nodes claim to support. */
async function start(t: TestContext, config: Partial<HttpFrontendConfig> = {}, members = ['n1', 'n2', 'n3']) {
  const nodes = await startTestCluster(t, { members, foundingLevel: baseLevel, upgrade: 'manual' });
  const [node] = nodes;
  const stopMember = async (id: string): Promise<void> => {
    await nodes.find((each) => each.id === id)?.stop();
    await fastForward(node, () => node.peers().some((peer) => peer.id === id && !peer.up));
  };
  return { ...(await startHarness(t, { ...config, node })), stopMember };
}

const n4 = { id: 'n4', address: '127.0.0.1:9004' };

test('a member joins, the plan says what moves, and only this plan is applied', async (t) => {
  const harness = await start(t, {
    joinConfig: { settings: { clusterName: 'shop', n: 3 }, needsCertificate: false, needsNodesFile: false },
  });
  const joined = await request(harness, 'POST', '/cluster/members', { members: [n4] });
  assert.deepEqual([joined.status, joined.body.version], [202, 2]);
  assert.deepEqual(joined.body.settings, { clusterName: 'shop', n: 3 });
  assert.equal(parseClusterRecord(JSON.stringify(joined.body.record)).members.at(-1)?.clients, n4.address);

  const plan = await request(harness, 'GET', '/cluster/plan');
  assert.deepEqual(
    [plan.status, plan.body.version, plan.body.moving, plan.body.copies, plan.body.endangered],
    [200, 2, 12, 48, []],
  );
  assert.deepEqual(plan.body.members[3], { id: 'n4', node: 'n4', owns: 0, will_own: 12, wish: null });
  assert.equal(typeof plan.body.bytes, 'number');

  const early = await request(harness, 'POST', '/cluster/apply', { version: 2 });
  assert.match(early.body.message, /assigns partitions to unreachable nodes \(n4\)/);
  await startJoinedNode(harness.node, 'n4');
  // Without heartbeats, the change cannot end.
  harness.node.site.stopTime();
  const old = await request(harness, 'POST', '/cluster/apply', { version: 1 });
  assert.deepEqual([old.status, old.body.code], [409, 'CONDITION_FAILED']);
  assert.match(old.body.message, /review the current plan \(2\)/);
  assert.deepEqual(await request(harness, 'POST', '/cluster/apply', { version: 2 }), {
    status: 202,
    body: { version: 3 },
  });
  const cluster = await request(harness, 'GET', '/cluster');
  assert.deepEqual([cluster.body.version, cluster.body.changing], [3, true]);
  // n4 may not have reported under the new version yet.
  assert.ok([null, 12].includes(cluster.body.members[3].to_fetch));
  assert.deepEqual(cluster.body.members[3], {
    id: 'n4',
    node: 'n4',
    address: n4.address,
    clients: n4.address,
    zone: '',
    weight: 1,
    wish: null,
    owns: 0,
    will_own: 12,
    up: true,
    silent_ms: 0,
    heard_by: ['n1', 'n2', 'n3'],
    to_fetch: cluster.body.members[3].to_fetch,
    gains: 12,
    program: '0.2.0',
    speaks: latestLevel,
  });
  assert.equal(parseClusterRecord(JSON.stringify(cluster.body.record)).version, 3);

  const second = await request(harness, 'POST', '/cluster/wishes', { wishes: [{ id: 'n1', go: 'leave' }] });
  assert.deepEqual([second.status, second.body.code], [409, 'CONDITION_FAILED']);
  assert.match(second.body.message, /a membership change is still moving partitions/);
  assert.equal((await request(harness, 'POST', '/cluster/cancel')).status, 202);
  assert.equal((await request(harness, 'POST', '/cluster/cancel', {})).status, 400);
});

test('an operator raises the compatibility level, and a node that does not support it cannot join', async (t) => {
  const harness = await start(t);
  const before = await request(harness, 'GET', '/cluster');
  const upgraded = await request(harness, 'POST', '/cluster/upgrade');
  assert.deepEqual(
    [before.body.level, upgraded.status, upgraded.body],
    [baseLevel, 202, { version: 2, level: latestLevel }],
  );
  const older = await request(harness, 'POST', '/cluster/members', { members: [n4] });
  assert.equal(older.status, 400);
  assert.match(
    older.body.message,
    /earlier version, which supports up to compatibility level 7, but this cluster is at level 8/,
  );
});

test('settings of all nodes change by one request, and a node that joins gets them', async (t) => {
  const harness = await start(t, {
    joinConfig: { settings: { n: 3, siblings: ['old/'] }, needsCertificate: false, needsNodesFile: false },
  });
  const siblings = ['cart/', { prefix: 'profile/', redis: 'newest' }];
  await request(harness, 'POST', '/cluster/upgrade');
  assert.deepEqual(await request(harness, 'POST', '/cluster/settings', { siblings }), {
    status: 202,
    body: {
      version: 3,
      settings: { siblings, groups: [] },
      settings_agreed: ['siblings'],
      homes: [],
      groups_taking_in: [],
    },
  });
  const { body: cluster } = await request(harness, 'GET', '/cluster');
  assert.deepEqual([cluster.settings, cluster.settings_agreed], [{ siblings, groups: [] }, ['siblings']]);
  const { members } = harness.node;
  const joined = { ...members.record, settings: { siblings: [] } };
  assert.deepEqual(parseClusterRecord(serializeClusterRecord(joined)), joined);
  const join = async (id: string): Promise<unknown> => {
    const headers = { [supportedLevelHeader]: String(latestLevel) };
    const body = JSON.stringify({ members: [{ id, address: `${id}:9001` }] });
    const reply = await harness.request('POST', '/cluster/members', { headers, body });
    return (JSON.parse(reply.body.toString()) as { readonly settings: unknown }).settings;
  };
  assert.deepEqual(await join('n4'), { n: 3, siblings });
  assert.equal((await request(harness, 'POST', '/cluster/settings', { siblings: [] })).status, 202);
  assert.deepEqual(await join('n5'), { n: 3 });
});

test('an invalid body is refused with its field, and other errors with their reason', async (t) => {
  const harness = await start(t);
  const wishes = (...all: readonly unknown[]): unknown => ({ wishes: all });
  const members = (...all: readonly unknown[]): unknown => ({ members: all });
  const refused: readonly (readonly [string, unknown, RegExp])[] = [
    ['members', {}, /^members: missing$/],
    ['members', members({ id: 'n4' }), /^members\.0\.address: missing$/],
    ['members', members({ id: 'n4', address: 'here' }), /^members\.0\.address: must match/],
    ['members', members({ id: 'n4', address: 'here:0' }), /must have a port from 1 to 65535/],
    ['members', members({ id: 'n 4', address: n4.address }), /"n 4" is not a valid node id/],
    ['members', members({ id: 'n4', address: '127.0.0.1:9002' }), /127\.0\.0\.1:9002 is the address of n2/],
    ['members', members({ ...n4, size: 3 }), /^members\.0\.size: unknown field$/],
    ['wishes', wishes({ id: 'n1' }), /^wishes\.0: must have a field besides id$/],
    ['wishes', wishes({ id: 'n1', go: 'away' }), /^wishes\.0\.go: must be one of: leave, remove$/],
    ['wishes', wishes({ id: 'n1', weight: 0 }), /^wishes\.0\.weight: must be > 0$/],
    ['wishes', wishes({ id: 'n9', go: 'leave' }), /^n9 is not a member \(n1, n2, n3\)$/],
    ['wishes', wishes({ id: 'n1', replaced_by: 'n2' }), /n2 can't replace n1/],
    [
      'wishes',
      wishes({ id: 'n1', go: 'leave' }, { id: 'n2', go: 'leave' }),
      /too few members would remain: 1,.*: add new members first$/,
    ],
    ['settings', {}, /must contain at least one setting$/],
    ['settings', { siblings: ['cart/', 'cart/a'] }, /^siblings\.1: must not begin with siblings\[0\]/],
    ['settings', { siblings: [''] }, /^siblings\.0: must be a key prefix/],
    ['settings', { n: 5 }, /n: unknown field/],
    ['apply', { version: '2' }, /^version: must be an integer$/],
    ['cancel', { now: true }, /^now: unknown field$/],
  ];
  for (const [route, body, message] of refused) {
    const answer = await request(harness, 'POST', `/cluster/${route}`, body);
    assert.equal(answer.status, 400, JSON.stringify(answer));
    assert.match(answer.body.message, message);
  }
  assert.equal(harness.node.members.record.version, 1);
});

// Orange-OpenSource/casskop#170
test('two restarting members may swap their addresses', async (t) => {
  const harness = await start(t, {}, ['n1', 'n2', 'n3', 'n4', 'n5']);
  const { node } = harness;
  const move = (id: string, port: number): Promise<Reply> =>
    request(harness, 'POST', '/cluster/members', { members: [{ id, address: `127.0.0.1:${port}` }] });
  await harness.stopMember('n2');
  assert.match((await move('n2', 9003)).body.message, /127\.0\.0\.1:9003 is the address of n3/);
  await harness.stopMember('n3');
  assert.equal((await move('n2', 9003)).status, 202);
  assert.equal((await move('n3', 9002)).status, 202);
  const addresses = node.members.record.members.map(({ address }) => address);
  assert.deepEqual(addresses.slice(0, 3), ['127.0.0.1:9001', '127.0.0.1:9003', '127.0.0.1:9002']);
});

test('without a majority the answer is 503 with the silent members', async (t) => {
  const harness = await start(t);
  harness.node.members.cancel = () =>
    Promise.reject(new StoreError('NO_MAJORITY', 'silent: n2, n3', { retryable: true }));
  const answer = await request(harness, 'POST', '/cluster/cancel');
  assert.deepEqual(answer, {
    status: 503,
    body: { code: 'NO_MAJORITY', message: 'silent: n2, n3', retryable: true },
  });
});

test('an unreachable member can be replaced, but cannot hand over its data', async (t) => {
  const harness = await start(t);
  const { members } = harness.node;
  await request(harness, 'POST', '/cluster/members', { members: [n4] });
  await harness.stopMember('n3');
  const leaving = await request(harness, 'POST', '/cluster/wishes', { wishes: [{ id: 'n3', go: 'leave' }] });
  assert.deepEqual([leaving.status, leaving.body.code], [400, 'BAD_REQUEST']);
  assert.match(leaving.body.message, /^n3 is down and can't hand over/);
  const wishes = [{ id: 'n3', replaced_by: 'n4' }];
  assert.equal((await request(harness, 'POST', '/cluster/wishes', { wishes })).status, 202);
  assert.deepEqual(members.record.members[2]?.wish, { go: 'remove', replacedBy: 'n4' });
});

test('lost members are given up without a vote, if the loss is accepted', async (t) => {
  const harness = await start(t);
  const members = ['n2', 'n3'];
  for (const id of members) await harness.stopMember(id);
  const refused = await request(harness, 'POST', '/cluster/give-up', { members });
  assert.equal(refused.status, 400);
  assert.match(refused.body.message, /^without n2, n3, writes may be lost in partitions 0, 1, .* and 8 more/);
  const accepted = await request(harness, 'POST', '/cluster/give-up', { members, accept_loss: true });
  assert.equal(accepted.status, 202);
  assert.equal(
    (await request(harness, 'POST', '/cluster/give-up', { members: ['n9'], accept_loss: true })).status,
    400,
  );
});

test('the workers of a node join and leave with it, and are replaced by the same number of workers', async (t) => {
  const harness = await start(t);
  const workers = (node: string, count: number, zone?: string): unknown => ({
    members: Array.from({ length: count }, (_, index) => ({
      id: index === 0 ? node : `${node}-${index + 1}`,
      address: `${node}:${9_101 + index}`,
      clients: `${node}:9001`,
      node,
      ...(zone === undefined ? {} : { zone }),
    })),
  });
  const withoutZone = await request(harness, 'POST', '/cluster/members', workers('n4', 2));
  assert.match(withoutZone.body.message, /n4 has several workers, but the members .* have no zones/);
  for (const [node, count] of [
    ['n4', 2],
    ['n5', 2],
    ['n6', 1],
  ] as const) {
    assert.equal(
      (await request(harness, 'POST', '/cluster/members', workers(node, count, node))).status,
      202,
    );
  }
  // Members that are down could only be removed.
  const status = await harness.node.members.status();
  harness.node.members.status = () => Promise.resolve(status.map((each) => ({ ...each, isUp: true })));
  const wish = async (...wishes: readonly unknown[]): Promise<Reply> =>
    await request(harness, 'POST', '/cluster/wishes', { wishes });
  assert.match((await wish({ id: 'n4-2', go: 'leave' })).body.message, /a worker of n4: specify n4/);
  assert.match((await wish({ id: 'n4', replaced_by: 'n6' })).body.message, /n4 has 2 workers and n6 has 1/);
  assert.equal((await wish({ id: 'n4', replaced_by: 'n5' })).status, 202);
  const { body } = await request(harness, 'GET', '/cluster/plan');
  const wished = Object.fromEntries(
    (body.members as { id: string; wish: unknown }[]).map((member) => [member.id, member.wish]),
  );
  assert.deepEqual(
    [wished['n4'], wished['n4-2'], wished['n5']],
    [{ go: 'leave', replaced_by: 'n5' }, { go: 'leave', replaced_by: 'n5-2' }, null],
  );
});

test('a node without a certificate does not join a cluster that needs one', async (t) => {
  const harness = await start(t, {
    joinConfig: { settings: {}, needsCertificate: true, needsNodesFile: false },
  });
  assert.match(
    (await request(harness, 'POST', '/cluster/members', { members: [n4] })).body.message,
    /--peer-cert/,
  );
  const withOne = { members: [n4], has_certificate: true };
  assert.equal((await request(harness, 'POST', '/cluster/members', withOne)).status, 202);
});

test('a key group that would keep a cache from evicting is refused, unless that cache evicts nothing already', async (t) => {
  const harness = await start(t);
  const caches = ['@db3/page:', '{user', '@db0/'].map((prefix) => ({ prefix, bytes: 1_000 }));
  harness.node.caches = {
    settings: { caches, setAtMs: 0 },
    status: () => ({ caches: [], goneKeys: 0, evictedBytes: 0, localEvictedKeys: 0 }),
    set: () => assert.fail('the caches must not change'),
  };
  const change = (body: object): Promise<Reply> => request(harness, 'POST', '/cluster/settings', body);
  for (const body of [
    { groups: ['page:'] },
    { groups: ['{}'] },
    { groups: ['bull:'], caches: { 'bull:a': 9 } },
  ]) {
    const refused = await change(body);
    assert.equal(refused.status, 400);
    assert.match(refused.body.message, /could evict nothing/);
  }
  assert.deepEqual((await change({ groups: ['bull:'] })).body.settings.groups, ['bull:']);
});
