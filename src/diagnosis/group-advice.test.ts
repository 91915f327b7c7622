import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as fc from 'fast-check';
import { createAccess } from '../../test/support/access/known-users.ts';
import { startHarness, type Harness } from '../../test/support/frontends/test-harness.ts';
import { startRedisHarness } from '../../test/support/redis/test-harness.ts';
import type { NodeApi } from '../node/node-api.ts';
import { PrefixTraffic } from '../serving/recent/prefix-traffic.ts';
import { createRequestHistory } from '../serving/recent/request-history.ts';
import type { Finding, TrafficPage } from '../api/traffic-schemas.ts';
import { adviseGroups, listCandidates } from './group-advice.ts';
import { startTestCluster, startTestNode } from '../../test/support/node/test-node.ts';
import { withOverrides } from '../sim/with-overrides.ts';
import { createRecord } from '../../test/support/storage/store-contract-records.ts';

/** Each transaction is a list of keys in Latin-1, separated by spaces. */
function keepConflicting(traffic: PrefixTraffic, ...transactions: readonly string[]): void {
  for (const nowMs of [5_000, 10_000]) {
    for (let count = 0; count < 10; count++)
      for (const keys of transactions)
        traffic.recordConflict(keys.split(' ').map((key) => Buffer.from(key, 'latin1')));
    traffic.endInterval(nowMs);
  }
}

const noRequests = { plain: 0, other: 0 };

function advise(node: NodeApi, ...transactions: readonly string[]): Finding | undefined {
  const traffic = new PrefixTraffic();
  keepConflicting(traffic, ...transactions);
  return adviseGroups(node, listCandidates(node, traffic), () => noRequests);
}

async function get(http: Harness, path: string, user?: string): Promise<string> {
  const headers = user === undefined ? {} : { Authorization: `Bearer ${user}-token` };
  return String((await http.request('GET', path, { headers })).body);
}

async function readProposal(http: Harness, user?: string): Promise<readonly string[]> {
  const { findings } = JSON.parse(await get(http, '/debug/traffic', user)) as TrafficPage;
  return findings.flatMap(({ prefixes = [] }) => prefixes);
}

test('the proposal is the narrowest valid prefix that covers the conflicts, and never empty', async (context) => {
  const node = await startTestNode(context);
  for (const [groups, ...transactions] of [
    ['b_api_', 'b_api_job_weights b_api_settings', 'b_api_job_weights b_api_job_clients'],
    ['mq:orders', 'mq:orders mq:orders:ready'],
    ['shop:mails:', '@db2/shop:mails:wait @db2/ @db2/shop:mails:waiting'],
    ['shop:', 'shop:a:x shop:a:y', 'shop:b:x shop:b:y'],
    ['shop:,rq:', 'shop:x shop:y', 'rq:x rq:y'],
    ['jobs', 'jobsWaiting jobsActive'],
    ['a:', 'a:{b:x a:{b:y'],
    ['a:', 'a:\u00ff:x a:\u00ff:y'],
    ['a:', `a:${'b'.repeat(70)}:x a:${'b'.repeat(70)}:y`],
    [undefined, 'stock sold', '@db1/a @db1/b', '@db1/a @db2/b', 'one:key one:key'],
  ] as const)
    assert.equal(advise(node, ...transactions)?.groups, groups);
});

test('a few conflicts are enough only if they are slow', async (context) => {
  const traffic = new PrefixTraffic();
  for (const nowMs of [5_000, 10_000]) {
    for (const [prefix, timesMs] of Object.entries({ fast: [9, 9, 9], slow: [500, 500], single: [4_000] }))
      for (const tookMs of timesMs)
        traffic.recordConflict([Buffer.from(`${prefix}:a`), Buffer.from(`${prefix}:b`)], tookMs);
    traffic.endInterval(nowMs);
  }
  assert.deepEqual(listCandidates(await startTestNode(context), traffic), [
    { prefix: 'slow:', conflicts: 4 },
  ]);
});

test('the advice keeps the existing groups, and states the price and the reversible remedy', async (context) => {
  const [node] = await startTestCluster(context, { groups: ['{}', 'bull:'] });
  const finding = advise(node, 'q:a q:b');
  assert.equal(finding?.command, "mini-dynamo settings --groups '{},bull:,q:'");
  assert.match(
    finding.remedy,
    /one node, through the proxy or Sentinel.*lives on 3 nodes.*cannot be a cache.*restore --merge.*new cluster/,
  );
});

test('no group is proposed that the settings rule out', async (context) => {
  const node = await startTestNode(context);
  const { members } = node;
  const withSettings = (settings: object): object => ({
    members: withOverrides(members, { settings: { ...members.settings, ...settings } }),
  });
  for (const overrides of [
    ...[['q:'], ['q:x:'], [''], Array.from('0123456789abcdef')].map((groups) => withSettings({ groups })),
    withSettings({ siblings: [{ prefix: 'q:cart' }] }),
    { caches: { status: () => ({ caches: [{ prefix: 'q:pages:' }] }) } },
    { members: { settings: members.settings, record: { ...members.record, regions: { others: [] } } } },
  ])
    assert.equal(advise(withOverrides<object>(node, overrides) as NodeApi, 'q:a q:b'), undefined);
});

test('any prefix reaches the command unchanged, as one printable word in quotes', async (context) => {
  const node = await startTestNode(context);
  const unit = fc.constantFrom(...Array.from('a:,;* \'"`$\\[\n\u001b\u202eé😀'));
  const property = fc.property(fc.string({ unit, minLength: 1 }), (prefix) => {
    const { command = '' } = adviseGroups(node, [{ prefix, conflicts: 20 }], () => noRequests) ?? {};
    const list =
      /^mini-dynamo settings --groups '([\w:"[\]\\]+)'$/.exec(command)?.[1] ?? assert.fail(command);
    assert.deepEqual(list.startsWith('[') ? JSON.parse(list) : [list], [prefix]);
  });
  await fc.assert(property, { seed: 1 });
});

test('no group is proposed for mostly plain requests, even if another node serves them', async (context) => {
  const [node, peerNode] = await startTestCluster(context);
  const [history, peerHistory] = [createRequestHistory(node), createRequestHistory(peerNode)];
  const peer = await startHarness(context, { node: peerNode, history: peerHistory });
  const redis = await startRedisHarness(context, { node: peerNode, history: peerHistory });
  let answersFollowUp = true;
  const http = await startHarness(context, {
    node,
    history,
    peerClient: {
      urlOf: () => undefined,
      getStats: () => Promise.resolve(undefined),
      fetchJson: async (id, path): Promise<unknown> =>
        id === 'n2' && (answersFollowUp || !path.includes('?'))
          ? JSON.parse(await get(peer, path))
          : undefined,
    },
  });
  keepConflicting(history.traffic.prefixes, 'user:a user:b', 'q:a q:b');
  assert.deepEqual(await readProposal(http), ['user:', 'q:']);
  for (let index = 0; index < 6; index++) {
    await redis.call('SET', `user:${index}`, '1');
    await redis.call('GET', `user:${index}`);
    await peer.request('PUT', `/kv/user:${index}`, { body: '1' });
    await get(peer, `/kv/@db1/user:${index}`);
  }
  for (let count = 0; count < 24; count++) await redis.call('INCR', 'q:a');
  assert.deepEqual(await readProposal(http), ['q:']);
  answersFollowUp = false;
  assert.deepEqual(await readProposal(http), []);
  answersFollowUp = true;
  history.traffic.endInterval(70_000);
  assert.deepEqual(await readProposal(http), []);
});

test('a prefix and its requests are shown only to users who may read its keys', async (context) => {
  const { access } = createAccess({ ops: { isAdmin: true }, watcher: { isMonitor: true, read: ['q:'] } });
  const history = createRequestHistory(await startTestNode(context));
  const http = await startHarness(context, { access, history });
  keepConflicting(history.traffic.prefixes, 'secret:a secret:b', 'q:a q:b');
  assert.deepEqual(await readProposal(http, 'ops'), ['secret:', 'q:']);
  assert.deepEqual(await readProposal(http, 'watcher'), ['q:']);
  for (const path of ['/debug/traffic', `/debug/traffic/node?prefixes=${btoa('secret')}`])
    assert.doesNotMatch(await get(http, path, 'watcher'), /secret/);
});

test('slow scripts get a group proposed after two intervals, to users who may read their keys', async (context) => {
  const { access } = createAccess({ ops: { isAdmin: true }, watcher: { isMonitor: true, read: ['x'] } });
  const node = await startTestNode(context);
  const history = createRequestHistory(node);
  const { prefixes } = history.traffic;
  const http = await startHarness(context, { node, access, history });
  const keys = Array.from({ length: 16 }, (_, index) => Buffer.from(`q:${index}`));
  const script = { startedAtMs: node.wallNow() - 5_000, reads: [], listKeys: () => keys };
  // A single stalled script does not count.
  for (const [index, count] of [20, 1, 20].entries()) {
    assert.deepEqual(await readProposal(http, 'ops'), []);
    for (let run = 0; run < count; run++) prefixes.recordScript(node, script, 1);
    prefixes.recordWrites(keys.map((key) => ({ key, mutation: { kind: 'put', value: key } })));
    prefixes.endInterval(5_000 * index);
  }
  assert.deepEqual(await readProposal(http, 'ops'), ['q:']);
  assert.doesNotMatch(await get(http, '/debug/traffic/node', 'watcher'), /q:/);
  prefixes.endInterval(70_000);
  assert.deepEqual(await readProposal(http, 'ops'), []);
});

test('commits over HTTP count, if another node wrote their keys meanwhile', async (context) => {
  const node = await startTestNode(context);
  const history = createRequestHistory(node);
  const http = await startHarness(context, { node, history });
  const { mock } = context.mock.method(history.traffic.prefixes, 'recordConflict');
  const body = JSON.stringify({ changes: ['q:a', 'q:b'].map((key) => ({ key, value: '1' })) });
  const commit = async (): Promise<number> => {
    assert.equal((await http.request('POST', '/keys', { body })).status, 204);
    return mock.callCount();
  };
  const writeAsPeer = (): Promise<unknown> =>
    node.records.set(
      createRecord({ key: 'q:a', value: '2', wallMs: (node.wallMs += 100), actor: 'n2.test' }),
    );
  context.mock.method(node, 'isContended', () => true);
  await writeAsPeer();
  node.wallMs += 500;
  assert.deepEqual([await commit(), await commit()], [0, 0]);
  await writeAsPeer();
  assert.equal(await commit(), 1);
});
