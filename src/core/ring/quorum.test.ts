import assert from 'node:assert/strict';
import { test } from 'node:test';
import fc from 'fast-check';
import type { NodeId } from '../config.ts';
import { voteWeight, jointVote, jointReplicaSet, AckTallies, ReadTally } from './quorum.ts';
import type { VersionFingerprint } from '../record/record.ts';

const nodes = ['a', 'b', 'c', 'x', 'y'].map((name) => name as NodeId);
const [a, b, c, x, y] = nodes as [NodeId, NodeId, NodeId, NodeId, NodeId];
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

test('each request has its own quorum', () => {
  const tallies = new AckTallies(stable, 2, 2);
  tallies.add(jointVote, true);
  assert.equal(tallies.isMet(), false);
  tallies.add(jointVote, true);
  assert.deepEqual([tallies.isMet(0), tallies.isMet(1)], [true, false]);
  assert.deepEqual([tallies.acks(0), tallies.acks(1)], [2, 0]);
});

test('the quorum is met, or unreachable, exactly when the replies of both replica sets imply it', () => {
  const owners = fc.subarray(nodes, { minLength: 1 });
  fc.assert(
    fc.property(
      owners,
      owners,
      fc.integer({ min: 1, max: 4 }),
      fc.infiniteStream(fc.boolean()),
      (before, after, required, drawn) => {
        const holders = jointReplicaSet(before, after);
        const tallies = new AckTallies(holders, required);
        const answers = new Map<NodeId, boolean>();
        for (const owner of holders.replicaIds) {
          const isYes = drawn.next().value;
          answers.set(owner, isYes);
          tallies.add(voteWeight(holders, owner), isYes);
          const [yes, unheard] = [true, undefined].map((answer) => (set: readonly NodeId[]): number => {
            return set.filter((each) => answers.get(each) === answer).length;
          }) as [(set: readonly NodeId[]) => number, (set: readonly NodeId[]) => number];
          const sets = [before, after];
          assert.equal(tallies.acks(), Math.min(...sets.map(yes)));
          assert.equal(
            tallies.isMet(),
            sets.every((set) => yes(set) >= required),
          );
          assert.equal(
            tallies.canBeMet(),
            sets.every((set) => yes(set) + unheard(set) >= required),
          );
        }
        assert.equal(tallies.isDecided(), true);
      },
    ),
  );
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
