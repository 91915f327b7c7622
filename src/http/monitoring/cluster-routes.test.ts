import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { NodeId } from '../../core/config.ts';
import { startClusterHarness, startHarness } from '../../../test/support/frontends/test-harness.ts';
import { unreachableWarnings, statsSchema, type MemberStats, type PeerHttpClient } from './cluster-routes.ts';
import { reportSampleStatus } from '../../../test/support/frontends/sample-status.ts';

interface ClusterPage {
  readonly quorum: object;
  readonly siblings: readonly unknown[];
  readonly read: boolean;
  readonly write: boolean;
  readonly members: readonly { readonly id: string; readonly state: string }[];
  readonly remarks: readonly string[];
}

const stats: MemberStats = {
  id: 'n2',
  operations: 7,
  running_ms: 9_000,
  keys: 5,
  hints: {},
  level: 'yes',
  floor: '3 min 4 s',
  witness: 'yes',
  remarks: ['n2: its disk is full'],
  symptoms: [],
  recent: { every_ms: 1_000, samples_max: 0, requests: [], answer_ms: [] },
};

test("a node's summary has the warnings of status, except those about tombstone floors", async (t) => {
  const { request, node } = await startHarness(t);
  reportSampleStatus(node);
  const own = statsSchema.parse(JSON.parse(String((await request('GET', '/debug/figures')).body)));
  assert.deepEqual(
    {
      ...own,
      running_ms: 0,
      floor: '',
      remarks: [],
      symptoms: own.symptoms.map((text) => /queued|differs/.exec(text)?.[0]),
      recent: { ...own.recent, requests: [], answer_ms: [] },
    },
    {
      id: 'n1',
      program: '0.2.0',
      operations: 0,
      running_ms: 0,
      keys: 0,
      hints: { n2: 4 },
      level: 'no (1)',
      floor: '',
      witness: 'no (lost)',
      remarks: [],
      symptoms: ['queued', 'differs'],
      recent: { every_ms: 5_000, samples_max: 60, requests: [], answer_ms: [] },
    },
  );
  assert.match(
    own.remarks.join('\n'),
    /^n1: may be missing acknowledged writes in 2 partitions until repair completes \(lost\)\nn1: differs from n2: /m,
  );
  assert.doesNotMatch(own.remarks.join('\n'), /floor/);
});

test('the cluster summary lists the members in order, each with its own statistics', async (t) => {
  const peerClient: PeerHttpClient = {
    urlOf: (id) => `http://${id}.test:9001`,
    getStats: async () => stats,
    fetchJson: async () => undefined,
  };
  const { node, request } = await startClusterHarness(t, { peerClient });
  reportSampleStatus(node);
  const [peer] = node.peers();
  assert.ok(peer !== undefined);
  const ask = async (): Promise<ClusterPage> =>
    JSON.parse(String((await request('GET', '/debug/cluster')).body)) as ClusterPage;

  const well = await ask();
  const { remarks: _, symptoms: __, ...shown } = stats;
  assert.deepEqual(well.members[1], { ...shown, state: 'up', url: 'http://n2.test:9001' });
  assert.deepEqual(
    { read: well.read, write: well.write, quorum: well.quorum, siblings: well.siblings },
    {
      read: true,
      write: true,
      quorum: { n: 3, r: 2, w: 2 },
      siblings: [],
    },
  );
  assert.equal(well.remarks.at(-1), 'n2: its disk is full');

  const n10 = { ...peer, id: 'n10' as NodeId, up: false, silentMs: 250_000 };
  node.peers = () => [n10, { ...peer, suspect: true }];
  node.readiness = () => ({ ready: false, read: true, write: false, message: 'too few nodes for writes' });
  const ill = await ask();
  const states = ill.members.map(({ id, state }) => `${id} ${state}`);
  assert.deepEqual(states, ['n1 up', 'n2 slow', 'n10 down']);
  assert.deepEqual(ill.remarks.slice(0, 2), [
    'n1: too few nodes for writes',
    'n10 is down, last seen 4 min ago. Next: start n10.',
  ]);

  peerClient.getStats = () => Promise.reject(new Error('it ended'));
  assert.ok((await ask()).remarks.includes('n2 is up, but this node cannot fetch its statistics.'));
});

test('the warning about a node that is down names the nodes that store its hints', () => {
  const away = { id: 'n3' as NodeId, state: 'down' as const, silentMs: 5_000 };
  const members = [
    { id: 'n1' as NodeId, stats: { ...stats, hints: { n3: 12 } } },
    { id: 'n2' as NodeId, stats: { ...stats, hints: { n3: 1, n4: 9 } } },
    { id: 'n3' as NodeId, stats: undefined },
  ];
  assert.deepEqual(unreachableWarnings(away, members), [
    'n3 is down. n1 keeps 12 hints for it. n2 keeps 1 hint for it. Next: start n3.',
  ]);
  assert.match(unreachableWarnings({ ...away, silentMs: 3_900_000 }, [])[0] ?? '', /last seen 1 h 5 min ago/);
  assert.match(unreachableWarnings({ ...away, silentMs: undefined }, [])[0] ?? '', /^n3 is down\. Next/);
});
