import assert from 'node:assert/strict';
import { test } from 'node:test';

import type { Finding } from '../../api/traffic-schemas.ts';
import type { ClusterPage } from '../../api/response-schemas.ts';
import { judgeLiveness, statusAdvice, type MemberState } from './status-advice.ts';

const ids = ['n1', 'n2', 'n3'];
const inSync = {
  enabled: true,
  level: true,
  evidence: { complete: true, cause: null, incomplete_partitions: 0 },
  owners: [],
};

/** A member that reaches all other members except `unheard`. */
function member(id: string, changes: Partial<MemberState> = {}, unheard = ''): MemberState {
  const peers = ids
    .filter((other) => other !== id)
    .map((other) => ({ id: other, up: !unheard.includes(other), encrypted: false }));
  return { id, node: id, isUp: true, peers: { id, tls: null, peers }, antiEntropy: inSync, ...changes };
}

function adviceFor(...members: readonly MemberState[]): string {
  return statusAdvice(members, (...words) => `mini-dynamo ${words.join(' ')}`, 0).join('\n');
}

const silent = { id: 'n3', node: 'n3', isUp: false };
const rebuilding = { ...inSync, evidence: { complete: false, cause: 'lost', incomplete_partitions: 3 } };

test('a healthy cluster gets no advice', () => {
  assert.equal(adviceFor(...ids.map((id) => member(id))), '');
});

test('a disk without room is named although its node is healthy, unless it is merely small or has no known size', () => {
  const advise = (freeBytes: number | null, sizeBytes: number | null): string =>
    adviceFor(member('n1', { resources: { disk_free_bytes: freeBytes, disk_size_bytes: sizeBytes } }));
  assert.match(advise(0, 128e6), /^The disk of n1 is nearly full/);
  assert.match(advise(50e6, 1e12), /^The disk of n1 is nearly full/);
  assert.deepEqual(
    [advise(50e9, 1e12), advise(30e6, 32e6), advise(0, 0), advise(null, null)],
    ['', '', '', ''],
  );
});

test('a node that answers its peers, but no new connection, may be out of file descriptors', () => {
  const hanging: MemberState = { ...silent, isHanging: true, failure: 'timeout' };
  assert.match(adviceFor(member('n1'), member('n2'), hanging), /^Other nodes can reach n3.*file descriptors/);
});

test('a down member gets one piece of advice, to start or remove it, and no advice to repair', () => {
  const advice = adviceFor(member('n1', { antiEntropy: rebuilding }, 'n3'), member('n2', {}, 'n3'), silent);
  assert.match(advice, /^Start n3\. .*: mini-dynamo remove n3$/);
  assert.match(adviceFor(member('n1', {}, 'n3')), /^Start n3\./);
});

test('the advice never suggests removing a running member', () => {
  assert.match(
    adviceFor(member('n1', {}, 'n3'), member('n2'), member('n3')),
    /^n3 is running, but is unreachable from n1: [^\n]*$/,
  );
  assert.match(
    adviceFor(member('n1'), member('n2'), silent),
    /^Other nodes can reach n3, but this command cannot: [^\n]*$/,
  );
  assert.match(adviceFor(silent), /^Start the nodes, or check the network/);
});

test('a node that reaches no other node may be cut off itself, even if it reaches its own workers', () => {
  const expected = /^n1 reaches no other node, so it may be cut off itself.*\nIf n\d has stopped, start it/;
  assert.match(adviceFor(member('n1', {}, 'n2 n3'), silent), expected);
  assert.match(adviceFor(member('n1', {}, 'n3'), member('n2', { node: 'n1' }, 'n3'), silent), expected);
});

test('a member that accepts connections is not told to start', () => {
  const advice = adviceFor(member('n1', {}, 'n3'), { ...silent, isHanging: true });
  assert.match(advice, /^n3 accepts connections, but does not answer: its process is paused[^\n]*$/);
});

test('one timeout is no reason to start, restart or remove a node', () => {
  const witness = (silentMs: number): MemberState => {
    const peers = ['n2', 'n3'].map((id) => ({ id, up: id === 'n2', encrypted: false, silent_ms: silentMs }));
    return member('n1', { peers: { id: 'n1', tls: null, peers } });
  };
  for (const isHanging of [true, false]) {
    const late = { ...silent, failure: 'timeout', isHanging } as const;
    for (const advice of [adviceFor(late), adviceFor(witness(3_000), late)]) {
      assert.match(advice, /^n3 did not answer in time.*Run status again/);
      assert.doesNotMatch(advice, /start|remove/i);
    }
    assert.match(adviceFor(witness(10_000), late), isHanging ? /restart n3\.$/ : /remove n3$/);
  }
  assert.match(adviceFor(witness(3_000), { ...silent, failure: 'refused' }), /^Start n3/);
});

test('a replica that lags under load needs no repair, unless anti-entropy fails or is off', () => {
  const replica = { id: 'n3', level: false, last_compared_ms: 5, unfinished: 0, ahead: 2, last_error: '' };
  const advise = (changes: object): string =>
    adviceFor(member('n1', { antiEntropy: { ...inSync, owners: [replica], ...changes } }));
  assert.equal(advise({}), '');
  assert.match(advise({ enabled: false }), /repair$/);
  assert.match(advise({ owners: [{ ...replica, unfinished: 1 }] }), /repair$/);
});

test('a known cause replaces the advice on its symptoms, but not on lost data', () => {
  const causes = [{ kind: 'paused-node', node: 'n3', summary: '', remedy: 'Raise the limit.' }];
  const owners = [{ id: 'n3', level: false, last_compared_ms: 5, unfinished: 1, ahead: 2, last_error: '' }];
  const advise = (state: MemberState): string => statusAdvice([state], (word) => word, 0, causes).join(' ');
  assert.equal(
    advise(member('n1', { antiEntropy: { ...inSync, owners }, load: { queued: 4 } }, 'n3')),
    'Raise the limit.',
  );
  assert.match(advise(member('n1', { antiEntropy: rebuilding })), /^Raise the limit\. .*repair$/);
});

test('each cause that blocks the tombstone floor, a restart or writes gets its own advice', () => {
  const tls = { mode: 'required', certificate_expires_ms: 1_000 };
  const cases: readonly (readonly [Partial<MemberState>, RegExp])[] = [
    [{ ring: { removed: ['n4', 'n4-2'] } }, /^n4 was removed.*: mini-dynamo remove n4$/],
    [{ healthCode: 'DISK_FULL' }, /disk space on n1/],
    [{ healthCode: 'DISK_SLOW' }, /replace the disk/],
    [{ healthCode: 'CLOCK_BEHIND' }, /clock of n1/],
    [{ healthCode: 'CLOCK_AHEAD' }, /clock of n1.*after a crash, wait/],
    [{ antiEntropy: rebuilding }, /mini-dynamo repair$/],
    [{ antiEntropy: { ...rebuilding, enabled: false } }, /^Anti-entropy is off at n1.*mini-dynamo repair$/],
    [
      { antiEntropy: { ...inSync, foreign: { records: 2, hints: 0, last_error: '' } } },
      /mini-dynamo members$/,
    ],
    [{ hints: { count: 1, last_error: 'refused' } }, /mini-dynamo health$/],
    [{ regions: { others: [{ name: 'us', problem: 'silent' }] } }, /region us.*mini-dynamo regions$/],
    [{ safeToStop: { spare: false, possible: false, waiting_for: [] } }, /add machines until there are 3/],
    [{ peers: { id: 'n1', tls, peers: [] } }, /Renew the certificates/],
    [{ load: { queued: 4 } }, /add nodes, or workers/],
    [
      { floor: { partitions: [{ partition: 1, floor_ms: 0, reason: 'other' }] } },
      /Run status again.*floor-is-blocked/,
    ],
    [{ safeToStop: { spare: false, possible: true, waiting_for: [] } }, /Run status again.*#rolling-restart/],
  ];
  for (const [changes, expected] of cases) assert.match(adviceFor(member('n1', changes)), expected);
});

test('a proposed key group ends with a command for the same cluster', () => {
  const proposal = { kind: 'contended-prefix', summary: '', remedy: 'Add it.', groups: '{},q:' };
  assert.deepEqual(
    statusAdvice([member('n1')], (...words) => `${words.join(' ')} --config c`, 0, [proposal]),
    ['Add it. To add the group, run: settings --groups {},q: --config c'],
  );
});

test('the advice on a node that has exited points to its log', () => {
  const advise = (changes: Partial<MemberState>): string =>
    adviceFor(member('n1', {}, 'n3'), { ...silent, failure: 'refused', ...changes }, member('n2', {}, 'n3'));
  assert.match(advise({ isLocal: true }), /^Start n3 with "mini-dynamo start n3"\. .*"mini-dynamo logs n3"/);
  assert.match(advise({}), /^Start n3\. .*"journalctl --unit mini-dynamo" on the machine of n3/);
  assert.match(advise({ failure: 'timeout' }), /^Start n3, or check its machine and network\./);
});

test('a running node that closes connections lacks descriptors, not certificates', () => {
  const advice = adviceFor(member('n1'), member('n2'), { ...silent, failure: 'closed' });
  assert.match(advice, /^n3 is running.*file descriptors[^\n]*$/);
  assert.doesNotMatch(advice, /certificates/);
});

test('the peers of a node that is cut off are not blamed', () => {
  const advice = adviceFor(member('n1', {}, 'n2 n3'), member('n2', {}, 'n1'), member('n3', {}, 'n1'));
  assert.match(advice, /^n1 reaches no other node.*\nn1 is running, but is unreachable from n2, n3[^\n]*$/);
});

test('the network is not blamed for an empty disk that is refused because its removal is planned', () => {
  const cluster = { changing: false, members: [{ id: 'n3', node: 'n3', wish: { go: 'remove' as const } }] };
  const advise = (cause: string): string =>
    adviceFor(
      member('n1', { cluster }, 'n3'),
      member('n2', {}, 'n3'),
      member('n3', { antiEntropy: { ...rebuilding, evidence: { ...rebuilding.evidence, cause } } }, 'n1 n2'),
    );
  assert.match(advise('fresh'), /^n3 has an empty disk, [^\n]*: mini-dynamo cancel$/);
  assert.match(advise('damaged'), /check its network/);
});

test('the finding on a sick node or a link replaces the advice on reaching it', () => {
  const advise = (finding: Partial<Finding>, ...members: readonly MemberState[]): string =>
    statusAdvice(members, (...words) => words.join(' '), 0, [
      { kind: '', node: 'n3', summary: '', remedy: 'Fix it.', ...finding },
    ]).join('\n');
  const others = [member('n1', { antiEntropy: rebuilding }, 'n3'), member('n2', {}, 'n3')];
  const exited = { ...silent, failure: 'refused', isLocal: true } as const;
  assert.equal(advise({ kind: 'flapping-node' }, ...others, { ...silent, failure: 'timeout' }), 'Fix it.');
  assert.match(advise({ kind: 'flapping-node' }, ...others, exited), /^Start n3/);
  assert.equal(advise({ kind: 'crash-loop' }, ...others, exited), 'Fix it. See "logs n3".');
  assert.equal(advise({ kind: 'broken-link', peer: 'n1' }, member('n1', {}, 'n3')), 'Fix it.');
});

test('a late reply is slow, never down', () => {
  const judge = (changes: Partial<MemberState>, ...others: readonly MemberState[]): string =>
    judgeLiveness({ ...silent, failure: 'timeout', ...changes }, others, []);
  assert.equal(judge({}, member('n1')), 'slow');
  assert.equal(judge({ isHanging: true }), 'slow');
  assert.equal(judge({ isUp: true }, member('n1', {}, 'n3')), 'slow');
  assert.equal(judge({ isHanging: true }, member('n1', {}, 'n3')), 'silent');
  assert.equal(judge({}, member('n1', {}, 'n3')), 'down');
  assert.equal(judge({ failure: 'refused' }), 'down');
});

/** The advice of a cluster of `size` nodes, of which those in `lost` are down. */
function adviseOnLoss(size: number, lost: readonly string[], changes: Partial<MemberState> = {}): string {
  const all = Array.from({ length: size }, (_, index) => `n${index + 1}`);
  const ring = { partitions_per_node: Object.fromEntries(all.map((id) => [id, 8])), ...changes.ring };
  return adviceFor(
    ...all.map((id) => {
      if (lost.includes(id)) return { id, node: id, isUp: false };
      const peers = all
        .filter((other) => other !== id)
        .map((other) => ({ id: other, up: !lost.includes(other), encrypted: false }));
      return { id, node: id, isUp: true, peers: { id, tls: null, peers }, ...changes, ring };
    }),
  );
}

test('the advice on lost nodes is a command that the cluster accepts in its state', () => {
  assert.match(adviseOnLoss(3, ['n3']), /: mini-dynamo remove n3$/);
  assert.match(
    adviseOnLoss(5, ['n4', 'n5']),
    /^Start n4.*\nStart n5.*\nIf n4, n5 are .*: mini-dynamo remove n4 n5$/,
  );
  assert.match(
    adviseOnLoss(3, ['n2', 'n3']),
    /not merely cut off.*split the cluster.* remove n2 n3 --without-majority --accept-loss$/,
  );
  assert.match(adviseOnLoss(2, ['n2']), / remove n2 --without-majority --accept-loss$/);
  assert.match(
    adviseOnLoss(3, ['n3'], { cluster: { changing: true, members: [] } }),
    /: mini-dynamo cancel$/,
  );
  assert.doesNotMatch(adviseOnLoss(3, ['n3'], { ring: { quorum: { n: 3, r: 1, w: 3 } } }), /remove/);
});

test('a rebalance that removes or replaces the lost nodes is not to be cancelled', () => {
  const advise = (lost: readonly string[], wish: ClusterPage['members'][number]['wish']): string => {
    const members = lost.map((id) => ({ id, node: id, wish: id === 'n5' ? wish : null }));
    return adviseOnLoss(5, lost, { cluster: { changing: true, members } });
  };
  for (const wish of [{ go: 'remove' }, { go: 'remove', replaced_by: 'n6' }] as const) {
    assert.match(advise(['n5'], wish), /wait for the membership change.*: mini-dynamo members$/);
    assert.match(advise(['n4', 'n5'], wish), /: mini-dynamo cancel$/);
  }
  assert.match(advise(['n5'], { go: 'leave' }), /: mini-dynamo cancel$/);
});

test('the lost workers of a node get one piece of advice, on their node', () => {
  const cluster = { changing: false, members: ['n2', 'n3'].map((id) => ({ id, node: 'n2' })) };
  assert.match(adviceFor(member('n1', { cluster }, 'n2 n3')), /\nIf n2 has stopped[^\n]* remove n2$/);
});

test('a removed node is not to be removed again once it has returned, or during a rebalance', () => {
  assert.equal(adviceFor(member('n1', { ring: { removed: ['n3'] } })), '');
  const cluster = { changing: true, members: [] };
  assert.equal(adviceFor(member('n1', { ring: { removed: ['n4'] }, cluster })), '');
});

test('nodes with different cluster ids are sent to the runbook, and not to check their network', () => {
  const advice = adviceFor(
    member('n1', { ring: { cluster_id: 'a' } }, 'n2 n3'),
    ...['n2', 'n3'].map((id) => member(id, { ring: { cluster_id: 'b' } }, 'n1')),
  );
  assert.match(advice, /^Nodes with different cluster ids .*#keeping-one-side$/);
});

test("a client's waits hide no advice on the nodes", () => {
  const owners = [{ id: 'n3', level: false, last_compared_ms: 5, unfinished: 1, ahead: 2, last_error: '' }];
  const state = member('n1', { antiEntropy: { ...inSync, owners }, load: { queued: 4 } });
  const waits = { kind: 'serial-waits', client: 'web', summary: '', remedy: 'Split it.' };
  const advise = (...causes: Finding[]): readonly string[] =>
    statusAdvice([state], (word) => word, 0, causes);
  assert.equal(advise().length, 2);
  assert.deepEqual(advise(waits), ['Split it.', ...advise()]);
});

test('a failing task gets its remedy and the place of the log, and hides no other advice', () => {
  const finding: Finding = { kind: 'failing-task', node: 'n3', summary: '', remedy: 'Fix it.' };
  const members = [member('n1', {}, 'n3'), member('n2'), member('n3')];
  const [link, remedy] = statusAdvice(members, () => '', 0, [finding]);
  assert.match(link ?? '', /^n3 is running, but is unreachable from n1/);
  assert.match(remedy ?? '', /^Fix it\. See .* on the machine of n3/);
});
