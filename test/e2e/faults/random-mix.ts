/**
 * Injects a seeded random mix of concurrent network, node and clock faults.
 *
 * The seed determines each fault's kind, target and duration. The timing of requests depends on the machine, so a failing seed is likely,
 * but not certain, to fail again.
 */

import { setTimeout as sleep } from 'node:timers/promises';

import type { SimRandom } from '../../../src/sim/kernel/sim-random.ts';
import { fakeClockLibrary } from './fake-clock.ts';
import { smallClockOffsetMsMax, type FaultCluster } from './fault-cluster.ts';

/** Injects one fault, typically for `lastsMs`, and resolves to a description of it. */
type Fault = (cluster: FaultCluster, random: SimRandom, lastsMs: number) => Promise<string>;

const hourMs = 3_600_000;

const networkFaults: readonly Fault[] = [
  async (cluster, random, lastsMs) => {
    const ids = minorityOf(cluster, random);
    await cluster.network.isolate(...ids);
    await sleep(lastsMs);
    return `cut off: ${ids.join(', ')}`;
  },
  async (cluster, random, lastsMs) => {
    const [from, to] = twoOf(cluster, random);
    await cluster.network.hurt(from, to, { kind: 'drop' });
    await sleep(lastsMs);
    return `nothing came from ${from} to ${to}`;
  },
  async (cluster, random, lastsMs) => {
    const [from, to] = twoOf(cluster, random);
    const percent = random.between(5, 60);
    await cluster.network.hurt(from, to, { kind: 'loss', percent });
    await sleep(lastsMs);
    return `${percent} % from ${from} to ${to} was lost`;
  },
  async (cluster, random, lastsMs) => {
    const [from, to] = twoOf(cluster, random);
    await cluster.network.hurt(from, to, { kind: 'reset' });
    await sleep(lastsMs);
    return `connections from ${from} to ${to} were reset`;
  },
  async (cluster, random, lastsMs) => {
    const id = random.pick(cluster.ids);
    const kilobitsPerSecond = random.between(200, 4_000);
    await cluster.network.slow(id, kilobitsPerSecond);
    await sleep(lastsMs);
    return `${id} sent ${kilobitsPerSecond} kbit/s`;
  },
];

const nodeFaults: readonly Fault[] = [
  async (cluster, random, lastsMs) => {
    const ids = minorityOf(cluster, random);
    await cluster.kill(...ids);
    await sleep(lastsMs);
    await cluster.launch(...ids);
    return `killed and started: ${ids.join(', ')}`;
  },
  async (cluster, random, lastsMs) => {
    await cluster.kill(...cluster.ids);
    await sleep(random.below(lastsMs));
    await cluster.launch();
    return 'all nodes were killed and started';
  },
  async (cluster, random, lastsMs) => {
    const ids = minorityOf(cluster, random);
    for (const id of ids) cluster.pause(id);
    await sleep(lastsMs);
    for (const id of ids) cluster.resume(id);
    return `paused: ${ids.join(', ')}`;
  },
  async (cluster, random, lastsMs) => {
    const id = random.pick(cluster.ids);
    const freeBytes = random.between(200_000, 800_000);
    cluster.limitDisk(id, freeBytes);
    await sleep(lastsMs);
    cluster.limitDisk(id, undefined);
    return `the disk of ${id} had ${freeBytes} bytes left`;
  },
  async (cluster, random) => {
    const id = random.pick(cluster.ids);
    const ended = await cluster.failSyncs(id);
    await cluster.launch(id);
    return ended ? `a sync of ${id} failed, and it was restarted` : `no sync of ${id} could be made to fail`;
  },
];

const clockFaults: readonly Fault[] = [
  async (cluster, random, lastsMs) => {
    const id = random.pick(cluster.ids);
    const offsetMs = random.chance(300_000)
      ? -hourMs
      : random.between(-smallClockOffsetMsMax, smallClockOffsetMsMax);
    cluster.setClock(id, offsetMs);
    await sleep(lastsMs);
    cluster.resetClock(id);
    return `the clock of ${id} was ${offsetMs} ms off`;
  },
];

/** Injects faults for `seconds`, and reports each fault when it ends. Does not wait for the cluster to recover from the last faults. */
export async function injectRandomFaults(
  cluster: FaultCluster,
  random: SimRandom,
  options: {
    readonly seconds: number;
    readonly onFault: (text: string) => void;
    /** Called after each node fault, while all nodes are running. */
    readonly betweenNodeFaults?: () => Promise<void>;
  },
): Promise<void> {
  const deadline = performance.now() + options.seconds * 1000;
  async function strike(
    faults: readonly Fault[],
    random: SimRandom,
    after: () => Promise<void>,
  ): Promise<void> {
    while (performance.now() < deadline) {
      await sleep(random.between(100, 700));
      const lastsMs = random.between(200, 1_800);
      const startedMs = performance.now();
      const text = await random.pick(faults)(cluster, random, lastsMs);
      options.onFault(`${text}, ${Math.round(performance.now() - startedMs)} ms`);
      await after();
    }
  }
  const nothing = (): Promise<void> => Promise.resolve();
  const lanes = [
    strike(networkFaults, random.fork('network'), () => cluster.network.heal()),
    strike(nodeFaults, random.fork('nodes'), options.betweenNodeFaults ?? nothing),
  ];
  if (fakeClockLibrary() !== undefined) lanes.push(strike(clockFaults, random.fork('clocks'), nothing));
  await Promise.all(lanes);
}

/**
 * Picks a random minority: one of three nodes, or up to two of five. With two nodes down, some keys have only one replica left, so their
 * writes need hints to reach a quorum.
 */
function minorityOf({ ids }: FaultCluster, random: SimRandom): readonly string[] {
  const left = [...ids];
  const count = random.between(1, Math.max(1, (ids.length - 1) >>> 1));
  return Array.from({ length: count }, () => left.splice(random.below(left.length), 1)).flat();
}

function twoOf(cluster: FaultCluster, random: SimRandom): readonly [string, string] {
  const one = random.pick(cluster.ids);
  return [one, random.pick(cluster.ids.filter((id) => id !== one))];
}
