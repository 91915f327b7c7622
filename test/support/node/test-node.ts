/**
 * Real nodes on simulated disks, for the tests of the frontends, the client and the tools. They run on the real event loop, so that a test
 * can reach them through sockets. Tests of faults belong in the simulator (`sim-harness.ts`).
 *
 * The nodes' timers follow a clock that advances by a fixed step, so a busy machine causes no timeout. A node ends with its test as a killed
 * process does: its timers no longer fire.
 */

import assert from 'node:assert/strict';
import type { TestContext } from 'node:test';
import { clearInterval, setInterval } from 'node:timers';
import { latestLevel } from '../../../src/core/cluster/cluster-level.ts';
import { isUnfounded } from '../../../src/core/cluster/cluster-record.ts';
import { defaultTiming, type NodeConfig, type NodeId } from '../../../src/core/config.ts';
import type { NodeApi } from '../../../src/node/node-api.ts';
import { NodeProcess, type NodeEnvironment } from '../../../src/node/node-process.ts';
import { zlibChecksum } from '../../../src/platform/zlib-checksum.ts';
import { yieldToEventLoop, type Clock } from '../../../src/ports/clock.ts';
import type { Disk } from '../../../src/ports/disk.ts';
import { silentObserver } from '../../../src/ports/observer.ts';
import { SimDisk } from '../../../src/sim/disk/sim-disk.ts';
import { SimRandom } from '../../../src/sim/kernel/sim-random.ts';
import type { Store } from '../../../src/storage/store.ts';
import { ManualClock } from '../sim/manual-clock.ts';
import { openTestStore, testClock, type TestOptions } from '../storage/log-store-harness.ts';
import { DirectNetwork } from './direct-network.ts';
import { interceptRequests, type InterceptedRequests } from './intercepted-requests.ts';
import { StoredRecords } from './stored-records.ts';
import { afterTest } from '../after-test.ts';

/** A running node. A test may replace any of its methods. */
export interface TestNode extends Writable<NodeApi>, InterceptedRequests {
  /** The machine's wall clock. A single node's stands still unless the test sets it, and a cluster's runs. */
  wallMs: number;
  /** The part of the node's version ids that names their writer. */
  readonly actor: string;
  readonly store: Store;
  readonly records: StoredRecords;
  readonly site: Site;
  stop(): Promise<void>;
}

type Writable<Type> = { -readonly [Name in keyof Type]: Type[Name] };

export interface TestNodeOptions extends Partial<Omit<NodeConfig, 'members'>> {
  /** The ids of all members. By default the node is the only one. */
  readonly members?: readonly string[];
  readonly disk?: Disk;
  readonly store?: TestOptions;
}

const startWallMs = 1_700_000_000_000;
const tickMs = 2;
const forwardStepMs = 100;
const forwardMsMax = 60_000;
/** Enough ticks of the event loop for a few round trips between nodes. */
const turnsPerStep = 10;

/** Starts a cluster of one node, with N = R = W = 1. If `members` lists other nodes, they are down. */
export async function startTestNode(test: TestContext, options: TestNodeOptions = {}): Promise<TestNode> {
  const { id = 'n1' as NodeId, members = [id] } = options;
  const site = { ...createSite(test), wall: { wallMs: startWallMs } };
  const node = await startProcess({ ...options, id, members }, site);
  if (members.length === 1) await fastForward(node, () => isSettled(node));
  return node;
}

/** Starts the nodes `n1` to `n3`, or all `members`, with N = 3 and R = W = 2. */
export async function startTestCluster(
  test: TestContext,
  { members = ['n1', 'n2', 'n3'], ...options }: Omit<TestNodeOptions, 'id' | 'disk'> = {},
): Promise<readonly [TestNode, TestNode, TestNode]> {
  const site = createSite(test);
  const nodes = await Promise.all(
    members.map((id) => startProcess({ ...options, id: id as NodeId, members }, site)),
  );
  const [first, second, third] = nodes;
  assert.ok(first !== undefined && second !== undefined && third !== undefined);
  await fastForward(first, () => nodes.every(isSettled));
  // Two more heartbeats tell each node that the others have settled too.
  const untilMs = site.timers.monotonicNow() + 2 * defaultTiming.heartbeatMs;
  await fastForward(first, () => site.timers.monotonicNow() > untilMs);
  return [first, second, third];
}

/** Starts a node that has been added to the cluster of `member`, and waits until the two reach each other. */
export async function startJoinedNode(member: TestNode, id: string): Promise<TestNode> {
  const { record } = member.members;
  const members = record.members.map((each) => each.id);
  const node = await startProcess({ id: id as NodeId, members, joinRecord: record }, member.site);
  await fastForward(node, () => [node, member].every((each) => each.peers().every(({ up }) => up)));
  return node;
}

/** Runs the timers of the node's cluster without waiting for them, until `condition` holds. */
export async function fastForward({ site: { timers } }: TestNode, condition: () => boolean): Promise<void> {
  const deadlineMs = timers.monotonicNow() + forwardMsMax;
  while (!condition()) {
    assert.ok(timers.monotonicNow() < deadlineMs, `timed out waiting for ${String(condition)}`);
    timers.advance(forwardStepMs);
    for (let turn = 0; turn < turnsPerStep; turn++) await yieldToEventLoop(testClock);
  }
}

/** What the nodes of a cluster share. */
interface Site {
  readonly timers: ManualClock;
  readonly wall: { wallMs: number };
  readonly network: DirectNetwork;
  /** From now on, time passes only in `fastForward`. */
  readonly stopTime: () => void;
}

function createSite(test: TestContext): Site {
  const timers = new ManualClock(startWallMs);
  const ticker = setInterval(() => timers.advance(tickMs), tickMs);
  const stopTime = (): void => clearInterval(ticker);
  afterTest(test, stopTime);
  const wall = {
    get wallMs() {
      return timers.wallNow();
    },
    set wallMs(wallMs) {
      timers.setWall(wallMs);
    },
  };
  return { timers, wall, network: new DirectNetwork(), stopTime };
}

async function startProcess(
  options: TestNodeOptions &
    Required<Pick<TestNodeOptions, 'id' | 'members'>> &
    Pick<NodeEnvironment, 'joinRecord'>,
  site: Site,
): Promise<TestNode> {
  const { timers, wall, network } = site;
  const { members, joinRecord, disk = new SimDisk(), store: storeOptions, ...settings } = options;
  const config: NodeConfig = {
    clusterName: 'shop',
    members: members.map((id) => ({ id: id as NodeId, weight: 1, zone: '' })),
    partitions: 16,
    // A preset level saves the time of the founding. But only the founding enables key groups without a migration.
    ...((settings.groups ?? []).length > 0 ? {} : { foundingLevel: latestLevel }),
    quorum: members.length < 3 ? { n: 1, r: 1, w: 1 } : { n: 3, r: 2, w: 2 },
    quorumMode: 'strict',
    valueBytesMax: 1 << 20,
    timing: defaultTiming,
    ...settings,
  };
  const clock: Clock = {
    wallNow: () => wall.wallMs,
    monotonicNow: () => timers.monotonicNow(),
    startTimer: (delayMs, callback) => timers.startTimer(delayMs, callback),
    setImmediate: (callback) => testClock.setImmediate(callback),
  };
  const index = members.indexOf(config.id);
  const random = new SimRandom(1 + index);
  const { partitions, partitioner, valueBytesMax } = config;
  let [store, actor] = [undefined as Store | undefined, ''];
  const { node } = await NodeProcess.start({
    config,
    disk,
    clock,
    random,
    cpuMeter: { read: () => ({ cpuMs: 0, activeMs: 0, blockedMs: 0 }) },
    observer: silentObserver,
    checksum: zlibChecksum,
    joinRecord,
    softwareVersion: '0.2.0',
    addressesOf: (id) => {
      const address = `127.0.0.1:${9_001 + members.indexOf(id)}`;
      return members.includes(id) ? { address, clients: address } : undefined;
    },
    lockDisk: () => Promise.resolve(),
    openStore: async () => {
      const sizes = { partitions, partitioner, valueBytesMax, tailBytes: 4 << 20 };
      return (store = await openTestStore(disk, { clock, random, ...sizes, ...storeOptions }));
    },
    createNetwork: ({ self }) => {
      actor = `${self.id}.${self.log.generation}`;
      return { transport: network.attach(self), startFrontends: () => Promise.resolve() };
    },
    onFatal: (reason) => assert.fail(reason),
  });
  assert.ok(node !== undefined && store !== undefined);
  const testNode = Object.assign(interceptRequests(node), {
    site,
    actor,
    store,
    records: new StoredRecords(store),
  });
  return Object.defineProperty(testNode, 'wallMs', {
    get: () => wall.wallMs,
    set: (wallMs: number) => {
      wall.wallMs = wallMs;
    },
  }) as unknown as TestNode;
}

function isSettled(node: TestNode): boolean {
  const isReady = node.isFullyAuthoritative && node.readiness().ready;
  return isReady && !isUnfounded(node.members.record) && node.peers().every(({ up }) => up);
}
