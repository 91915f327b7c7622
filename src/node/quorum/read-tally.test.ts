import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { NodeId } from '../../core/config.ts';
import type { VersionFingerprint } from '../../core/record/record.ts';
import { jointReplicaSet } from '../../core/ring/quorum.ts';
import { ReadTally, type ReadAction, type WriteBack } from './read-tally.ts';

const [a, b, c, x, y] = ['a', 'b', 'c', 'x', 'y'] as [NodeId, NodeId, NodeId, NodeId, NodeId];
const stable = jointReplicaSet([a, b, c]);
/** `x` leaves, and `y` takes its place. */
const moving = jointReplicaSet([a, b, x], [a, b, y]);

function fingerprint(wallMs: number, actor = 'a'): VersionFingerprint {
  return { dot: { wallMs, counter: 0, actor }, tombstone: false, expiresAtMs: 0, checksum: 7 };
}

/** The tally of a read without replies. */
function tallyOf(holders = stable, strict = false): ReadTally {
  return new ReadTally(2, holders, strict);
}

/** The decisions while nodes are left, when none is left, and at the deadline. */
function decide(tally: ReadTally): ReadAction[] {
  return [
    tally.next({ isExhausted: false, hasTimedOut: false }),
    tally.next({ isExhausted: true, hasTimedOut: false }),
    tally.next({ isExhausted: false, hasTimedOut: true }),
  ];
}

/** A read that writes the version of `a` back to `b`. */
function startWriteBack(): { readonly tally: ReadTally; readonly writeBack: WriteBack } {
  const tally = tallyOf();
  tally.add({ from: a, isAuthoritative: true, fingerprint: fingerprint(9) });
  assert.deepEqual(decide(tally), ['wait', 'fail', 'fail']);
  tally.add({ from: b, isAuthoritative: true, fingerprint: undefined });
  assert.equal(decide(tally)[0], 'write back');
  const writeBack = tally.startWriteBack(fingerprint(9));
  assert.deepEqual(decide(tally), ['wait', 'wait', 'fail']);
  return { tally, writeBack };
}

test('the reply to a write-back decides how the read goes on', () => {
  const cases = [
    ['stored', 'answer'],
    ['CLAIMED', 'run paxos'],
    ['STALE_VERSION', 'discard'],
    ['no reply', 'query next'],
  ] as const;
  for (const [result, action] of cases) {
    const { tally, writeBack } = startWriteBack();
    tally.addWriteBackResult(writeBack, b, result);
    assert.equal(decide(tally)[0], action);
  }
});

test('after a failed write-back, the read fails only when no node is left', () => {
  const { tally, writeBack } = startWriteBack();
  tally.addWriteBackResult(writeBack, b, 'no reply');
  tally.markWriteBack('abandoned');
  assert.deepEqual(decide(tally).slice(0, 2), ['wait', 'fail']);
  tally.add({ from: c, isAuthoritative: true, fingerprint: undefined });
  assert.equal(decide(tally)[1], 'write back');
});

test('an overdue write-back is repeated for a replica that has replied since', () => {
  const { tally } = startWriteBack();
  tally.add({ from: c, isAuthoritative: true, fingerprint: undefined });
  assert.equal(decide(tally)[0], 'wait');
  tally.markWriteBack('overdue');
  assert.equal(decide(tally)[0], 'write back');
  assert.deepEqual([...tally.startWriteBack(fingerprint(9)).pendingIds], [b, c]);
});

test('a purged version is forgotten, and the read is retried if too few replies remain', () => {
  const { tally, writeBack } = startWriteBack();
  tally.addWriteBackResult(writeBack, b, 'STALE_VERSION');
  assert.deepEqual([tally.discard(), tally.newest], [fingerprint(9), undefined]);
  assert.deepEqual(decide(tally), ['wait', 'retry', 'fail']);
});

test('a replica that has no version and is not authoritative does not count toward R', () => {
  const tally = tallyOf();
  assert.equal(tally.add({ from: a, isAuthoritative: true, fingerprint: undefined }), true);
  assert.equal(tally.add({ from: x, isAuthoritative: false, fingerprint: undefined }), false);
  assert.equal(tally.hasQuorum, false);
  tally.add({ from: b, isAuthoritative: true, fingerprint: undefined });
  assert.equal(tally.hasQuorum, true);
  assert.equal(tally.newest, undefined);
});

test('a fallback counts, unless the quorum is strict', () => {
  for (const strict of [false, true]) {
    const tally = tallyOf(stable, strict);
    for (const from of [a, x]) tally.add({ from, isAuthoritative: true, fingerprint: fingerprint(5) });
    assert.deepEqual([tally.hasQuorum, tally.upToDateCount], strict ? [false, 1] : [true, 2]);
  }
});

test('the newest version decides which replicas are current and which lag', () => {
  const tally = tallyOf();
  tally.add({ from: a, isAuthoritative: true, fingerprint: fingerprint(5) });
  tally.add({ from: b, isAuthoritative: true, fingerprint: fingerprint(9) });
  tally.add({ from: c, isAuthoritative: true, fingerprint: undefined });
  assert.deepEqual(tally.staleReplicas(), [a, c]);
  assert.equal(tally.upToDateCount, 1);
});

test('a second reply from a replica replaces its first', () => {
  const tally = tallyOf();
  tally.add({ from: a, isAuthoritative: true, fingerprint: fingerprint(5) });
  tally.add({ from: b, isAuthoritative: true, fingerprint: fingerprint(9) });
  tally.add({ from: a, isAuthoritative: true, fingerprint: fingerprint(9) });
  assert.equal(tally.authoritativeCount, 2);
  assert.equal(tally.upToDateCount, 2);
  assert.deepEqual(tally.staleReplicas(), []);
});

test('a replica that holds the newest version but is not authoritative does not count as agreeing', () => {
  const tally = tallyOf();
  tally.add({ from: a, isAuthoritative: false, fingerprint: fingerprint(9) });
  tally.add({ from: b, isAuthoritative: true, fingerprint: fingerprint(5) });
  tally.add({ from: c, isAuthoritative: true, fingerprint: fingerprint(5) });
  assert.equal(tally.hasQuorum, true);
  assert.equal(tally.upToDateCount, 0);
});

test('an acknowledged older version does not replace a newer version that the replica reported meanwhile', () => {
  const tally = tallyOf();
  tally.add({ from: a, isAuthoritative: true, fingerprint: fingerprint(1) });
  tally.add({ from: b, isAuthoritative: true, fingerprint: fingerprint(3) });
  tally.recordAck(a, fingerprint(2));
  tally.recordAck(b, fingerprint(2));
  assert.deepEqual(tally.newest, fingerprint(3));
  assert.deepEqual(tally.staleReplicas(), [a]);
  tally.recordAck(a, fingerprint(3));
  assert.equal(tally.upToDateCount, 2);
});

test('the version that a read returns for a moving key is held by enough of its future replicas', () => {
  const shown = fingerprint(5);
  const tally = tallyOf(moving);
  for (const from of [a, x]) tally.add({ from, isAuthoritative: true, fingerprint: shown });
  assert.deepEqual([tally.hasQuorum, tally.upToDateCount], [true, 1]);
  tally.add({ from: y, isAuthoritative: false, fingerprint: shown });
  assert.equal(tally.upToDateCount, 2);
  const missing = tallyOf(moving);
  for (const from of [a, x]) missing.add({ from, isAuthoritative: true, fingerprint: undefined });
  assert.equal(missing.upToDateCount, 2, 'nothing needs no holder');
});

test('a pending owner that stores a version does not count for a former owner', () => {
  const tally = tallyOf(jointReplicaSet([a, b, c], [b, c, y]));
  tally.add({ from: a, isAuthoritative: true, fingerprint: fingerprint(4) });
  tally.add({ from: b, isAuthoritative: true, fingerprint: fingerprint(5) });
  tally.recordAck(y, fingerprint(5));
  assert.deepEqual([tally.hasQuorum, tally.upToDateCount], [true, 1]);
  tally.recordAck(c, fingerprint(5));
  assert.equal(tally.upToDateCount, 2);
});

test('a write-back before R replies is a bug', () => {
  const tally = tallyOf();
  tally.add({ from: a, isAuthoritative: true, fingerprint: fingerprint(9) });
  assert.throws(() => tally.startWriteBack(fingerprint(9)), /wait for R replies/);
});
