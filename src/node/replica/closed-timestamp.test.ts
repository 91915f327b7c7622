import assert from 'node:assert/strict';
import { describe, test } from 'node:test';

import { defaultTiming, type NodeId } from '../../core/config.ts';
import { errorCodeOf } from '../../core/errors.ts';
import { chooseImportedDot } from '../../core/record/imported-dot.ts';
import { ManualClock } from '../../../test/support/sim/manual-clock.ts';
import { NodeClock } from '../peers/clock/node-clock.ts';
import { ClosedTimestamp, InFlightWrites } from './closed-timestamp.ts';

const wallMs = 1_000_000;

interface Harness {
  readonly clock: ManualClock;
  readonly nodeClock: NodeClock;
  readonly inFlightWrites: InFlightWrites;
  readonly closedTimestamp: ClosedTimestamp;
  /** The highest bound that was saved. */
  readonly boundMs: () => number;
}

async function createHarness(
  options: {
    readonly boundMs?: number;
    readonly floorMaxMs?: number;
    readonly clock?: ManualClock;
    readonly floorLagMs?: number;
    readonly members?: number;
  } = {},
): Promise<Harness> {
  const { boundMs = 0, floorMaxMs = 0, clock = new ManualClock(wallMs), floorLagMs = 3_000 } = options;
  let saved = boundMs;
  const nodeClock = new NodeClock({
    awaitSave: (save) => save,
    clock,
    clockSkewMsMax: 500,
    memberCount: options.members ?? 1,
    boundAtStartMs: boundMs,
    saveBound: (bound) => {
      saved = bound;
      return Promise.resolve();
    },
  });
  await nodeClock.start();
  const inFlightWrites = new InFlightWrites();
  const closedTimestamp = new ClosedTimestamp({
    clock,
    nodeClock,
    inFlightWrites,
    config: { timing: { ...defaultTiming, requestTimeoutMs: 100, clockSkewMsMax: 50, floorLagMs } },
    identity: { clockBoundAtStartMs: boundMs },
    store: { status: () => ({ floorMaxMs }) },
  });
  return { clock, nodeClock, inFlightWrites, closedTimestamp, boundMs: () => saved };
}

function isRefused(closedTimestamp: ClosedTimestamp, timestamp: number): boolean {
  try {
    closedTimestamp.check(timestamp);
    return false;
  } catch (error) {
    assert.equal(errorCodeOf(error), 'STALE_VERSION');
    return true;
  }
}

describe('the closed timestamp', () => {
  test('stays below the timestamps of imported values, whatever the nodes file says', async () => {
    const { clock, closedTimestamp } = await createHarness({ floorLagMs: 1 });
    for (let round = 0; round < 20; round++) {
      await closedTimestamp.advance();
      const beforeMs = clock.wallNow() - 2 * 100 - 50;
      const { wallMs: timestamp } = chooseImportedDot(
        { wallMs: 1, counter: 0, actor: 'n1' },
        { stored: undefined, beforeMs, actor: 'n1' },
      );
      clock.advance(100);
      assert.equal(isRefused(closedTimestamp, timestamp), false);
    }
  });

  test('trails the wall clock, and is enforced', async () => {
    const { clock, closedTimestamp } = await createHarness();
    assert.equal(isRefused(closedTimestamp, 1), false);
    assert.equal(await closedTimestamp.advance(), wallMs - 3_000);
    assert.equal(isRefused(closedTimestamp, wallMs - 3_000), true);
    assert.equal(isRefused(closedTimestamp, wallMs - 2_999), false);
    clock.advance(1_000);
    assert.equal(await closedTimestamp.advance(), wallMs - 2_000);
  });

  test('stays below every write in flight', async () => {
    const { clock, closedTimestamp, inFlightWrites } = await createHarness();
    inFlightWrites.begin(wallMs);
    inFlightWrites.begin(wallMs + 5);
    inFlightWrites.begin(wallMs);
    clock.advance(10_000);
    assert.equal(await closedTimestamp.advance(), wallMs - 1);
    inFlightWrites.end(wallMs);
    assert.equal(await closedTimestamp.advance(), wallMs - 1, 'one of two is over');
    inFlightWrites.end(wallMs);
    assert.equal(await closedTimestamp.advance(), wallMs + 4);
    inFlightWrites.end(wallMs + 5);
    assert.equal(await closedTimestamp.advance(), wallMs + 7_000);
  });

  test('takes no reading from a clock that no majority has checked', async () => {
    const { nodeClock, closedTimestamp, boundMs } = await createHarness({
      members: 3,
      clock: new ManualClock(wallMs + 7_200_000),
    });
    assert.deepEqual([await closedTimestamp.advance(), nodeClock.last.wallMs, boundMs()], [0, 0, 0]);
    nodeClock.recordPeerTime('n2' as NodeId, wallMs, nodeClock.monotonicNow);
    assert.ok(Math.abs((await closedTimestamp.advance()) - (wallMs - 3_000)) <= 1);
  });

  test('never decreases, even if the wall clock does', async () => {
    const { clock, closedTimestamp } = await createHarness();
    clock.advance(5_000);
    const closed = await closedTimestamp.advance();
    clock.setWall(wallMs - 60_000);
    assert.equal(
      await closedTimestamp.advance(),
      clock.wallNow() - 3_000,
      'the floor stays behind the wall clock',
    );
    assert.equal(closedTimestamp.closedMs, closed);
  });

  test('is enforced after a restart, from the clock bound alone', async () => {
    const first = await createHarness();
    first.clock.advance(7_777);
    const closed = await first.closedTimestamp.advance();
    first.clock.advance(2_000);
    const next = await createHarness({ boundMs: first.boundMs(), clock: first.clock });
    assert.equal(isRefused(next.closedTimestamp, closed), true);
  });

  test('is never below a floor that was derived from it', async () => {
    const { closedTimestamp } = await createHarness({ floorMaxMs: 12_345 });
    assert.equal(closedTimestamp.closedMs, 12_345);
  });

  test('is below every later write', async () => {
    const { nodeClock, closedTimestamp, clock } = await createHarness();
    clock.advance(100);
    const closed = await closedTimestamp.advance();
    clock.setWall(wallMs - 400);
    const timestamp = nodeClock.mint();
    assert.ok(timestamp !== undefined && timestamp.wallMs > closed);
  });
});

test('a write that ends twice is a bug, since it could release the floor for another write', () => {
  const writes = new InFlightWrites();
  writes.begin(wallMs);
  writes.end(wallMs);
  assert.throws(() => writes.end(wallMs), /only a write in flight/);
});

test('a write that begins below the closed timestamp neither lowers it nor counts as a bug', async () => {
  const { clock, closedTimestamp, inFlightWrites } = await createHarness();
  const closedMs = await closedTimestamp.advance();
  inFlightWrites.begin(closedMs - 1_000);
  clock.advance(100);
  assert.equal(await closedTimestamp.advance(), closedMs);
});
