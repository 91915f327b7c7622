import assert from 'node:assert/strict';
import { test } from 'node:test';

import { member } from '../../../test/support/frontends/member-report.ts';
import { listComparableSettings } from '../../config/comparable-settings.ts';
import { parseNodesFile } from '../../config/nodes-file.ts';
import { defaultQuorum, type NodeId, type QuorumSettings } from '../../core/config.ts';
import { createInitialRecord } from '../../core/cluster/cluster-record.ts';
import { serializeClusterRecord } from '../../core/cluster/cluster-record-json.ts';
import { statusAdvice } from './status-advice.ts';
import { listProblems, type MemberReport } from './status-problems.ts';
import { withoutRejectedPeers } from './status-settings.ts';

const warn = (...members: MemberReport[]): readonly string[] => listProblems(members, [], 0).warnings;
const advise = (...members: MemberReport[]): string =>
  statusAdvice(members, (...args) => args.join(' '), 0).join('\n');

test('each setting that differs is named with all sides and their files, and a node without that page with its quorums', () => {
  const withFile = (id: string, path: string, w: string, redisFlush: string): MemberReport =>
    member(id, {
      node: id.slice(0, 2),
      peers: { id, tls: null, peers: [], settings: { path, values: { n: '3', w, redisFlush } } },
    });
  const edited = ['n1', 'n1-2', 'n2'].map((id) => withFile(id, '/etc/nodes.json', '3', 'true'));
  assert.deepEqual(warn(...edited, member('n5', {})), []);
  assert.deepEqual(
    warn(
      ...edited,
      withFile('n3', '/data/joined.json', '2', 'false'),
      member('n4', { ring: { quorum: defaultQuorum } }),
    ),
    [
      'the settings differ: w is 3 on n1, n2; 2 on n3, n4',
      'the settings differ: redisFlush is true on n1, n2; false on n3',
      "to change a node's settings, edit its file and restart it: /etc/nodes.json on n1, n2; /data/joined.json on n3; the nodes file or joined.json on n4",
    ],
  );
});

test('the network is not blamed if nodes reject each other for their n', () => {
  const losing = (id: string, peer: string, n: number, founding: number): MemberReport =>
    member(id, {
      ring: { founding, quorum: { ...defaultQuorum, n } },
      peers: { id, tls: null, peers: [{ id: peer, up: false, encrypted: false }] },
    });
  const members = [losing('n1', 'n2', 3, 1), losing('n2', 'n1', 2, 2)];
  assert.deepEqual(listProblems(members, [], 0).causes, [
    "nodes that differ in n reject each other's connections",
  ]);
  assert.match(advise(...members), /^Give all nodes the same n in their files[^\n]*$/);
  assert.match(
    advise(losing('n1', 'n2', 3, 1), losing('n2', 'n1', 2, 1)),
    /network/,
    'while n is being raised, nodes connect',
  );
});

test('a node that is rejected for its settings is not called unresponsive, unlike one that is down or cut off', () => {
  const findings = ['n2', 'n3'].map((node) => ({ kind: 'unresponsive-node', node, summary: '', remedy: '' }));
  const listUnresponsive = (founding: number): readonly unknown[] =>
    withoutRejectedPeers(findings, [
      member('n1', { ring: { founding: 1, quorum: defaultQuorum } }),
      member('n2', { ring: { founding, quorum: { ...defaultQuorum, n: 2 } } }),
      member('n3', { isUp: false }),
    ]).map(({ node }) => node);
  assert.deepEqual(listUnresponsive(2), ['n3']);
  assert.deepEqual(listUnresponsive(1), ['n2', 'n3']);
});

test('a zone is named if its loss would cost keys their quorum', () => {
  const listRiskyZones = (zones: string, quorum = defaultQuorum): string => {
    const members = zones
      .split(',')
      .map((zone, index) => ({ id: `n${index + 1}` as NodeId, zone, weight: 1, address: '', clients: '' }));
    const record: unknown = JSON.parse(
      serializeClusterRecord(createInitialRecord(members, { partitions: 16, replicas: quorum.n })),
    );
    return warn(member('n1', { ring: { quorum }, cluster: { changing: false, members: [], record } }))
      .flatMap(
        (line) => /^if zone (\w+) is lost, the keys in (\d+) of 16/.exec(line)?.slice(1).join(':') ?? [],
      )
      .join();
  };
  assert.equal(listRiskyZones('a,a,b,b'), 'a:8,b:8');
  assert.equal(listRiskyZones('a,a,b'), 'a:16');
  for (const zones of ['a,a,b,c', ',,', 'a,a,a']) assert.equal(listRiskyZones(zones), '');
  assert.equal(listRiskyZones('a,a,b,b,c', { n: 5, r: 3, w: 3 }), '');
  assert.equal(listRiskyZones('a,a,b,b,c', { n: 5, r: 2, w: 2 }), 'a:16,b:16', 'atomic updates need four');
});

test('quorums with which atomic updates need every replica get one warning, and are never advised', () => {
  const ring = { quorum: { n: 3, r: 1, w: 1 } };
  assert.match(
    warn(member('n1', { ring }), member('n2', { ring })).join('\n'),
    /^n1, n2: .*atomic updates need all 3 replicas.*$/,
  );
  const cluster = { changing: false, members: ['n1', 'n2', 'n3'].map((id) => ({ id, node: id })) };
  const adviseOn = (quorum: QuorumSettings): string =>
    advise(
      member('n1', {
        ring: { quorum },
        cluster,
        safeToStop: { spare: false, possible: false, waiting_for: [] },
      }),
    );
  assert.match(adviseOn({ n: 2, r: 2, w: 2 }), /raise n to 3/);
  assert.match(adviseOn({ n: 3, r: 1, w: 3 }), /set r and w to 2/);
  assert.match(adviseOn(defaultQuorum), /its 3 copies.*: plan$/);
});

test('the defaults that a node of 0.12.0 reports apart are compared like its other settings', () => {
  const nodes = [1, 2, 3, 4, 5].map((number) => ({ id: `n${number}`, addr: `127.0.0.1:${number}` }));
  const report = (
    id: string,
    settings: { readonly values: Record<string, string>; readonly defaults?: Record<string, string> },
  ): MemberReport =>
    member(id, { peers: { id, tls: null, peers: [], settings: { path: '/etc/nodes.json', ...settings } } });
  const upgraded = (id: string, fields: object = {}): MemberReport =>
    report(
      id,
      listComparableSettings(parseNodesFile(JSON.stringify({ nodes, n: 5, ...fields }), 'nodes.json')),
    );
  const former = report('n3', { values: { n: '5' }, defaults: { r: '3', w: '3', quorumMode: '"strict"' } });
  assert.deepEqual(warn(upgraded('n1'), upgraded('n2'), former), []);
  assert.deepEqual(warn(upgraded('n1'), upgraded('n2', { w: 3, quorumMode: 'strict' })), []);
  assert.equal(
    warn(upgraded('n1'), upgraded('n2', { quorumMode: 'sloppy' }), former)[0],
    'the settings differ: quorumMode is "strict" on n1, n3; "sloppy" on n2',
  );
  assert.equal(warn(upgraded('n1', { w: 4 }), former)[0], 'the settings differ: w is 4 on n1; 3 on n3');
});
