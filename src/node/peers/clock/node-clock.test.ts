import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { NodeId } from '../../../core/config.ts';
import { compareTimes } from '../../../core/clock/hybrid-logical-clock.ts';
import { ManualClock } from '../../../../test/support/sim/manual-clock.ts';
import { NodeClock } from './node-clock.ts';

/** A node clock that "saves" its bound in `saved`. */
function nodeClock(
  clock: ManualClock,
  boundAtStartMs = 0,
  memberCount = 1,
  confirmedMs = 0,
): { node: NodeClock; saved: number[] } {
  const saved: number[] = [];
  const node = new NodeClock({
    awaitSave: (save) => save,
    clock,
    clockSkewMsMax: 500,
    memberCount,
    boundAtStartMs,
    confirmedMs,
    saveBound: (wallMs) => {
      saved.push(wallMs);
      return Promise.resolve();
    },
  });
  return { node, saved };
}

test('every minted timestamp is below the bound on disk', async () => {
  const clock = new ManualClock();
  const { node, saved } = nodeClock(clock);
  await node.start();
  for (let step = 0; step < 100; step++) {
    clock.advance(137);
    await node.reserve();
    const reading = node.mint();
    assert.ok(reading !== undefined && reading.wallMs < (saved.at(-1) ?? 0));
  }
  assert.ok(saved.length < 40, 'the bound is moved a good part of a second at a time');
});

test('a ballot is promised in memory only below a bound on disk, which does not advance without promises', async () => {
  const clock = new ManualClock();
  const saved: (readonly number[])[] = [];
  const saveBound = (...bounds: readonly number[]): Promise<void> => {
    saved.push(bounds);
    return Promise.resolve();
  };
  const node = new NodeClock({
    awaitSave: (save) => save,
    clock,
    clockSkewMsMax: 500,
    boundAtStartMs: 0,
    saveBound,
  });
  const mint = async (isPromised: boolean): Promise<boolean> => {
    await node.reserve(isPromised);
    const reading = node.mint();
    return reading !== undefined && node.canPromise(reading);
  };
  assert.equal(await mint(false), false);
  assert.equal(await mint(true), true);
  const promisedUntilMs = saved.at(-1)?.[1] ?? 0;
  assert.ok(promisedUntilMs > clock.wallNow());
  for (let step = 0; step < 9; step++) {
    clock.advance(400);
    await mint(false);
  }
  assert.equal(saved.at(-1)?.[1], promisedUntilMs);
  assert.equal(await mint(true), true);
});

test('a ballot is not promised above a lower bound that may have reached the disk', async () => {
  const clock = new ManualClock();
  let savedMs = clock.wallNow() + 3_600_000;
  const saveBound = (_boundMs: number, promisedUntilMs: number): Promise<void> => {
    savedMs = promisedUntilMs;
    return Promise.reject(new Error('the file was replaced, but its directory was not synced'));
  };
  const node = new NodeClock({
    awaitSave: (save) => save,
    clock,
    clockSkewMsMax: 500,
    boundAtStartMs: 0,
    promisedUntilMs: savedMs,
    saveBound,
  });
  await assert.rejects(node.reserve(true) ?? assert.fail(), /was not synced/);
  assert.equal(node.canPromise({ wallMs: savedMs, counter: 0 }), true);
  assert.equal(node.canPromise({ wallMs: savedMs + 1, counter: 0 }), false);
});

test('after a restart with the wall clock set back, timestamps continue above the earlier ones', async () => {
  const clock = new ManualClock();
  const { node, saved } = nodeClock(clock);
  await node.start();
  await node.reserve();
  const before = node.mint();
  clock.setWall(clock.wallNow() - 400);
  const { node: next } = nodeClock(clock, saved.at(-1));
  const starting = next.start();
  clock.advance(1_400);
  await starting;
  const after = next.mint();
  assert.ok(before !== undefined && after !== undefined && compareTimes(after, before) > 0);
});

test('a single node keeps minting increasing timestamps when its clock is set back by an hour', async () => {
  const clock = new ManualClock(10_000_000);
  const { node } = nodeClock(clock, 10_000_000 + 3_600_000);
  await node.start();
  const first = node.mint();
  assert.ok(first !== undefined && first.wallMs >= 13_600_000);
  assert.equal(node.problem, undefined);
});

test('a future time that no clock shows any more blocks a lone member, and none once a second member has reached it', async () => {
  const [n2, n3] = ['n2' as NodeId, 'n3' as NodeId];
  const clock = new ManualClock(10_000_000);
  const { node } = nodeClock(clock, 13_600_000, 3);
  await node.start();
  for (const peer of [n2, n3]) node.recordPeerTime(peer, 10_000_000, 0);
  assert.equal(node.mint(), undefined);
  assert.equal(node.problem?.code, 'CLOCK_AHEAD');
  assert.equal(node.observe({ wallMs: 13_600_000, counter: 0 }), false);
  // The bounds of members differ by some seconds, and a counter overflow carries into the next millisecond.
  assert.equal(node.observePeer(n2, { wallMs: 13_598_000, counter: 7 }), true);
  for (let round = 0; round < 3; round++) assert.ok(node.mint(0xffff) !== undefined);
  assert.ok(node.last.wallMs > 13_600_000);
  assert.equal(node.problem, undefined);
  assert.equal(node.observe({ wallMs: 15_000_000, counter: 0 }), false, 'no further than that');
});

for (const peerOffsetMs of [0, 2_000]) {
  test(`a member mints nothing before real time reaches its bound, beside a clock that is ${peerOffsetMs} ms ahead`, async () => {
    const clock = new ManualClock(10_000_000);
    const { node } = nodeClock(clock, 10_030_000, 3, 9_998_000);
    await node.start();
    while (clock.wallNow() < 10_030_000) {
      const wallMs = clock.wallNow();
      node.recordPeerTime('n2' as NodeId, wallMs, clock.monotonicNow());
      node.recordPeerTime('n3' as NodeId, wallMs + peerOffsetMs, clock.monotonicNow());
      assert.deepEqual([node.mint(), node.problem?.code], [undefined, 'CLOCK_AHEAD']);
      assert.equal(node.advertisedTimestamp.wallMs, wallMs);
      assert.ok(node.isTooFarAhead({ wallMs: wallMs + 2_000 }));
      clock.advance(100);
    }
    assert.equal(node.mint()?.wallMs, 10_030_000);
  });
}

test('a clock that was ahead leaves no trace once it is right again', async () => {
  const clock = new ManualClock(10_000_000);
  const { node, saved } = nodeClock(clock, 0, 3);
  for (const peer of ['n2', 'n3']) node.recordPeerTime(peer as NodeId, 10_000_000, 0);
  clock.setWall(38_800_000);
  assert.equal(node.problem?.code, 'CLOCK_AHEAD');
  await node.reserve();
  const reading = node.mint();
  assert.ok(reading !== undefined && Math.abs(reading.wallMs - 10_000_000) <= 1);
  await node.stop();
  assert.ok((saved.at(-1) ?? 0) < 10_002_000, 'a restart begins from the time of the others');
});

test('a write waits for a slow disk only once, even after a pause', async () => {
  const clock = new ManualClock();
  let saveMs = 3_000;
  let saves = 0;
  const node = new NodeClock({
    awaitSave: (save) => save,
    clock,
    clockSkewMsMax: 500,
    memberCount: 3,
    boundAtStartMs: 0,
    saveBound: () => {
      saves++;
      return new Promise((resolve) => clock.startTimer(saveMs, resolve));
    },
  });
  await node.start();
  const run = async (ms: number, each: () => void): Promise<void> => {
    for (let passed = 0; passed < ms; passed += 100) {
      clock.advance(100);
      each();
      // The completion of a save is known a few ticks later.
      for (let turn = 0; turn < 8; turn++) await Promise.resolve();
    }
  };
  let isWaiting = true;
  void node.reserve()?.then(() => (isWaiting = false));
  await run(3_500, () => undefined);
  assert.equal(isWaiting, true, 'the time has passed the first bound, and no reading may lie above it');
  await run(3_000, () => undefined);
  assert.equal(isWaiting, false);
  await run(60_000, () => assert.equal(node.reserve(), undefined));
  await run(60_000, () => node.onHeartbeat());
  assert.equal(node.reserve(), undefined);
  saveMs = 0;
  await run(300_000, () => node.onHeartbeat());
  const before = saves;
  await run(60_000, () => node.onHeartbeat());
  assert.equal(saves, before, 'a quick disk has no such work');
});

test('if the bound cannot be saved, minting is refused once the old bound is reached', async () => {
  const clock = new ManualClock();
  let isFull = false;
  const node = new NodeClock({
    awaitSave: (save) => save,
    clock,
    clockSkewMsMax: 500,
    boundAtStartMs: 0,
    saveBound: () => (isFull ? Promise.reject(new Error('disk full')) : Promise.resolve()),
  });
  await node.start();
  isFull = true;
  clock.advance(700);
  assert.equal(node.reserve(), undefined);
  clock.advance(700);
  await assert.rejects(async () => node.reserve(), /disk full/);
  isFull = false;
  await node.reserve();
  assert.ok(node.mint() !== undefined);
});

test('a clean stop leaves a bound that the next start need not wait for', async () => {
  const clock = new ManualClock();
  const { node, saved } = nodeClock(clock);
  await node.start();
  await node.reserve();
  const last = node.mint();
  await node.stop();
  assert.equal(saved.at(-1), (last?.wallMs ?? 0) + 1);
});

test('a timestamp that is minted while the node stops is also below the bound of the next start', async () => {
  const clock = new ManualClock();
  const { node, saved } = nodeClock(clock);
  await node.start();
  await node.reserve();
  node.mint();
  const stopping = node.stop();
  await Promise.resolve();
  clock.setWall(clock.wallNow() + 10);
  const last = node.mint();
  await stopping;
  assert.equal(saved.at(-1), (last?.wallMs ?? 0) + 1);
});

test('the reading that moves the cluster time far ahead counts as one jump', () => {
  const clock = new ManualClock();
  const { node } = nodeClock(clock, 0, 3);
  const readings = [
    ['n2', 0],
    ['n3', 400],
    ['n2', 60_000],
    ['n3', 60_000],
    ['n2', 60_000],
  ] as const;
  const jumpCounts = readings.map(([peer, aheadMs]) => {
    node.recordPeerTime(peer as NodeId, clock.wallNow() + aheadMs, clock.monotonicNow());
    return node.countJumps();
  });
  assert.deepEqual(jumpCounts, [0, 0, 0, 1, 1]);
});
