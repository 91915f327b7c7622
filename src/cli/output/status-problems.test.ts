import assert from 'node:assert/strict';
import { test } from 'node:test';

import { member } from '../../../test/support/frontends/member-report.ts';
import { listProblems, type MemberReport } from './status-problems.ts';

const refused = {
  kind: 'no-reply',
  message: 'connection refused',
  isConnected: false,
  failure: 'refused',
} as const;

const dead = member('n3', { isUp: false, state: 'down', health: refused, readiness: refused });

/** A member that has lost n3, with all that it then reports. */
function survivor(id: string, seconds: number): MemberReport {
  const replica = {
    id: 'n3',
    level: false,
    last_compared_ms: seconds,
    unfinished: 0,
    ahead: 3,
    last_error: 'down',
  };
  const evidence = { complete: true, cause: null, incomplete_partitions: 0 };
  return member(id, {
    peers: { id, tls: null, peers: [{ id: 'n3', up: false, encrypted: false }] },
    antiEntropy: { enabled: true, level: false, evidence, owners: [replica] },
    floor: {
      partitions: [0, 1].map((partition) => ({
        partition,
        floor_ms: 0,
        reason: `blocked by n3: down ${seconds + partition} s`,
      })),
    },
    safeToStop: { spare: false, possible: true, waiting_for: ['n3 is down'] },
  });
}

test('a dead node is the one cause, and each consequence is said once', () => {
  assert.deepEqual(listProblems([survivor('n1', 5), survivor('n2', 7), dead], [], 0), {
    causes: ['n3: down (connection refused)'],
    consequences: [
      'no node should be restarted yet: n3 is down',
      'n3: out of sync until reachable again',
      'tombstones are not purged, because the tombstone floor waits for n3',
    ],
    warnings: [],
  });
});

test('a node that only its peers miss is a cause too, unless a finding names it', () => {
  const members = [survivor('n1', 5), survivor('n2', 7)];
  assert.deepEqual(listProblems(members, [], 0).causes, ['n1, n2: cannot reach n3']);
  const finding = { kind: 'broken-link', node: 'n1', peer: 'n3', summary: '', remedy: '' };
  const { causes, consequences } = listProblems(members, [finding], 0);
  assert.deepEqual([causes, consequences.length], [[], 3]);
});

test('a finding replaces the probe that it explains, but not the news that the node has exited', () => {
  const paused = { kind: 'paused-node', node: 'n3', summary: '', remedy: '' };
  assert.deepEqual(
    listProblems([{ ...dead, health: { ...refused, failure: 'timeout' } }], [paused], 0).causes,
    [],
  );
  assert.deepEqual(listProblems([dead], [paused], 0).causes, ['n3: down (connection refused)']);
});

test('without a cause, symptoms are warnings, and floors that stall for one reason share a line', () => {
  const stalled = (...partitions: readonly number[]): Partial<MemberReport> => ({
    floor: { partitions: partitions.map((partition) => ({ partition, floor_ms: 0, reason: 'held back' })) },
  });
  assert.deepEqual(
    listProblems([member('n1', stalled(0, 1)), member('n2', stalled(1, 2)), member('n3')], [], 0),
    {
      causes: [],
      consequences: [],
      warnings: ['the tombstone floor of 3 partitions is stalled: held back'],
    },
  );
});

test('an expiring certificate is no consequence of a dead node', () => {
  const peers = { id: 'n1', tls: { mode: 'required', certificate_expires_ms: 60_000 }, peers: [] };
  const { consequences, warnings } = listProblems(
    [member('n1', { peers }), member('n2', { peers }), dead],
    [],
    0,
  );
  assert.deepEqual(consequences, []);
  assert.match(warnings.join('\n'), /^n1, n2: its certificate [^\n]*$/);
});

test('a missing quorum is a consequence of a dead node, and otherwise the cause', () => {
  const unready = member('n1', { readiness: { kind: 'failed', message: 'no quorum' } });
  assert.deepEqual(listProblems([unready, dead], [], 0).consequences, ['n1: not ready (no quorum)']);
  assert.deepEqual(listProblems([unready], [], 0).causes, ['n1: not ready (no quorum)']);
});

test('a problem with the other region is a cause, and names the members unless all have it', () => {
  const causesOf = (...problems: readonly string[]): readonly string[] => {
    const members = problems.map((problem, index) =>
      member(`n${index + 1}`, { regions: { others: [{ name: 'us', problem }] } }),
    );
    return listProblems(members, [], 0).causes;
  };
  assert.deepEqual(causesOf('down', 'down'), ['region us: down']);
  assert.deepEqual(causesOf('', 'down'), ['region us: down (as seen by n2)']);
});

/** The warnings, up to their consequence, for members with these digests of their users. `n1.2` is a worker of `n1`. */
function warnOfUsers(digests: Readonly<Record<string, string | null | undefined>>): readonly string[] {
  const members = Object.entries(digests).map(([id, digest]) =>
    member(id, { node: id.slice(0, 2), peers: { id, tls: null, peers: [], users_digest: digest } }),
  );
  return listProblems(members, [], 0).warnings.map((line) => line.replace(/, so .*/, ''));
}

test('a node whose users differ is named once, however many workers it has', () => {
  assert.deepEqual(warnOfUsers({ n1: 'a', 'n1.2': 'a', 'n1.3': 'a', n2: 'b', n3: 'b' }), [
    'n1: the users differ from those of n2, n3',
  ]);
  assert.deepEqual(warnOfUsers({ n1: null, n2: null, n3: 'a' }), ['n1, n2: no users are defined']);
});

test('equal users, a cluster without users, and a node that reports no digest cause no warning', () => {
  for (const digest of ['a', null])
    assert.deepEqual(warnOfUsers({ n1: digest, 'n1.2': digest, n2: undefined, n3: digest }), []);
});

test("a client's waits explain no problem of the nodes", () => {
  const backlog = { kind: 'connection-backlog', client: 'web', summary: '', remedy: '' };
  for (const state of [
    member('n1', { readiness: { kind: 'failed', message: 'no quorum' } }),
    member('n1', { floor: { partitions: [{ partition: 0, floor_ms: 0, reason: 'held back' }] } }),
  ])
    assert.deepEqual(listProblems([state], [backlog], 0), listProblems([state], [], 0));
});
