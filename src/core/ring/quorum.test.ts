import assert from 'node:assert/strict';
import { test } from 'node:test';
import fc from 'fast-check';
import type { NodeId } from '../config.ts';
import { countsOf, inAfter, inBefore, inBoth, jointOwners, OwnerTallies, ReadTally } from './quorum.ts';
import type { VersionDigest } from '../record/record.ts';

const nodes = ['a', 'b', 'c', 'x', 'y'].map((name) => name as NodeId);
const [a, b, c, x, y] = nodes as [NodeId, NodeId, NodeId, NodeId, NodeId];
const standing = jointOwners([a, b, c]);
/** `x` leaves, and `y` takes its place. */
const moving = jointOwners([a, b, x], [a, b, y]);

function digest(wallMs: number, actor = 'a'): VersionDigest {
  return { dot: { wallMs, counter: 0, actor }, tombstone: false, expiresAtMs: 0, checksum: 7 };
}

/** The tally of a read without replies. */
function tallyOf(holders = standing, strict = false): ReadTally {
  return new ReadTally(2, holders, strict);
}

test('each request has its own quorum', () => {
  const tallies = new OwnerTallies(standing, 2, 2);
  tallies.add(inBoth, true);
  assert.equal(tallies.isMet(), false);
  tallies.add(inBoth, true);
  assert.deepEqual([tallies.isMet(0), tallies.isMet(1)], [true, false]);
  assert.deepEqual([tallies.agreed(0), tallies.agreed(1)], [2, 0]);
});

test('a request is over once every replica asked has replied, and continues when another is asked', () => {
  const tallies = new OwnerTallies(standing, 2);
  for (const isYes of [true, false]) tallies.add(inBoth, isYes);
  assert.deepEqual([tallies.isSettled(), tallies.isOver()], [false, false]);
  tallies.add(inBoth, false);
  assert.deepEqual([tallies.isSettled(), tallies.isOver()], [true, true]);
  tallies.ask(inBoth);
  assert.deepEqual([tallies.isSettled(), tallies.isOver()], [false, false]);
  tallies.add(inBoth, true);
  assert.equal(tallies.isMet(), true);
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
        const holders = jointOwners(before, after);
        const tallies = new OwnerTallies(holders, required);
        const answers = new Map<NodeId, boolean>();
        for (const owner of holders.owners) {
          const isYes = drawn.next().value;
          answers.set(owner, isYes);
          tallies.add(countsOf(holders, owner), isYes);
          const [yes, unheard] = [true, undefined].map((answer) => (set: readonly NodeId[]): number => {
            return set.filter((each) => answers.get(each) === answer).length;
          }) as [(set: readonly NodeId[]) => number, (set: readonly NodeId[]) => number];
          const sets = [before, after];
          assert.equal(tallies.agreed(), Math.min(...sets.map(yes)));
          assert.equal(
            tallies.isMet(),
            sets.every((set) => yes(set) >= required),
          );
          assert.equal(
            tallies.canBeMet(),
            sets.every((set) => yes(set) + unheard(set) >= required),
          );
        }
        assert.equal(tallies.isOver(), true);
      },
    ),
  );
});

test('a hint counts in the same sets as the replica that it is for', () => {
  const tallies = new OwnerTallies(moving, 2);
  for (const counts of [inBoth, inBefore]) tallies.add(counts, true);
  assert.deepEqual([tallies.isMet(), tallies.agreed()], [false, 1]);
  tallies.add(inBoth, false);
  assert.equal(tallies.canBeMet(), true);
  tallies.ask(countsOf(moving, b));
  tallies.add(inAfter, false);
  assert.equal(tallies.isSettled(), false);
  tallies.add(countsOf(moving, b), true);
  assert.equal(tallies.isMet(), true);
});

test('a replica that has no version and does not vouch does not count toward R', () => {
  const tally = tallyOf();
  assert.equal(tally.add({ from: a, isSure: true, digest: undefined }), true);
  assert.equal(tally.add({ from: x, isSure: false, digest: undefined }), false);
  assert.equal(tally.enough, false);
  tally.add({ from: b, isSure: true, digest: undefined });
  assert.equal(tally.enough, true);
  assert.equal(tally.newest, undefined);
});

test('a fallback counts, unless the quorum is strict', () => {
  for (const strict of [false, true]) {
    const tally = tallyOf(standing, strict);
    for (const from of [a, x]) tally.add({ from, isSure: true, digest: digest(5) });
    assert.deepEqual([tally.enough, tally.agreeing], strict ? [false, 1] : [true, 2]);
  }
});

test('the newest version decides which replicas are current and which lag', () => {
  const tally = tallyOf();
  tally.add({ from: a, isSure: true, digest: digest(5) });
  tally.add({ from: b, isSure: true, digest: digest(9) });
  tally.add({ from: c, isSure: true, digest: undefined });
  assert.deepEqual(tally.laggards(), [a, c]);
  assert.equal(tally.agreeing, 1);
});

test('a second reply from a replica replaces its first', () => {
  const tally = tallyOf();
  tally.add({ from: a, isSure: true, digest: digest(5) });
  tally.add({ from: b, isSure: true, digest: digest(9) });
  tally.add({ from: a, isSure: true, digest: digest(9) });
  assert.equal(tally.answered, 2);
  assert.equal(tally.agreeing, 2);
  assert.deepEqual(tally.laggards(), []);
});

test('a replica that holds the newest version but does not vouch does not count as agreeing', () => {
  const tally = tallyOf();
  tally.add({ from: a, isSure: false, digest: digest(9) });
  tally.add({ from: b, isSure: true, digest: digest(5) });
  tally.add({ from: c, isSure: true, digest: digest(5) });
  assert.equal(tally.enough, true);
  assert.equal(tally.agreeing, 0);
});

test('an acknowledged older version does not replace a newer version that the replica reported meanwhile', () => {
  const tally = tallyOf();
  tally.add({ from: a, isSure: true, digest: digest(1) });
  tally.add({ from: b, isSure: true, digest: digest(3) });
  tally.confirm(a, digest(2));
  tally.confirm(b, digest(2));
  assert.deepEqual(tally.newest, digest(3));
  assert.deepEqual(tally.laggards(), [a]);
  tally.confirm(a, digest(3));
  assert.equal(tally.agreeing, 2);
});

test('the version that a read returns for a moving key is held by enough of its future replicas', () => {
  const shown = digest(5);
  const tally = tallyOf(moving);
  for (const from of [a, x]) tally.add({ from, isSure: true, digest: shown });
  assert.deepEqual([tally.enough, tally.agreeing], [true, 1]);
  tally.add({ from: y, isSure: false, digest: shown });
  assert.equal(tally.agreeing, 2);
  const missing = tallyOf(moving);
  for (const from of [a, x]) missing.add({ from, isSure: true, digest: undefined });
  assert.equal(missing.agreeing, 2, 'nothing needs no holder');
});

test('a pending owner that stores a version does not count for a former owner', () => {
  const tally = tallyOf(jointOwners([a, b, c], [b, c, y]));
  tally.add({ from: a, isSure: true, digest: digest(4) });
  tally.add({ from: b, isSure: true, digest: digest(5) });
  tally.confirm(y, digest(5));
  assert.deepEqual([tally.enough, tally.agreeing], [true, 1]);
  tally.confirm(c, digest(5));
  assert.equal(tally.agreeing, 2);
});
