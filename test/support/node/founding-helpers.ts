/** Helpers for simulated clusters that are founded as in production, and whose nodes files are edited. */

import assert from 'node:assert/strict';
import { baseLevel } from '../../../src/core/cluster/cluster-level.ts';
import type { SimCluster } from '../../../src/sim/sim-cluster.ts';
import type { SimNode } from '../../../src/sim/sim-node.ts';
import { id, until } from './membership-helpers.ts';
import { bytes, kill, readText, second, type SimHarness } from './sim-harness.ts';

export const asInProduction = { foundingLevel: undefined } as const;
/** A cluster at the level of the last release, whose nodes file still defines the members. */
export const followingItsFile = { foundingLevel: baseLevel, upgrade: 'manual' } as const;
export const single = { nodes: 1, quorum: { n: 1, r: 1, w: 1 } } as const;

export const numbersTo = (count: number): number[] => Array.from({ length: count }, (_, index) => index + 1);

/** Cuts the power, and gives all nodes a file that lists `numbers`. */
export function relist(
  { cluster }: SimHarness,
  numbers: readonly number[],
  settings: Parameters<SimCluster['changeMembers']>[1] = {},
): void {
  cluster.cutPower('lose');
  cluster.changeMembers(
    numbers.map((number) => ({ id: id(number), weight: 1, zone: '' })),
    settings,
  );
}

export async function start(harness: SimHarness, numbers: readonly number[], seconds = 4): Promise<void> {
  for (const number of numbers) harness.cluster.start(harness.machine(number));
  await harness.world.sleep(seconds * second);
}

/** In a mixed cluster, each start picks a release at random. So this repeats the start, before it has written to the disk. */
export function startOn(
  release: 'this release' | 'the earlier release',
  cluster: SimCluster,
  node: SimNode,
): void {
  do {
    if (node.isRunning) kill(node);
    cluster.start(node);
  } while (node.runsEarlierRelease !== (release === 'the earlier release'));
}

export async function put(
  harness: SimHarness,
  through: number,
  values: Record<string, string>,
): Promise<void> {
  for (const [key, value] of Object.entries(values))
    assert.equal((await harness.node(through).put({ key: bytes(key), value: bytes(value) })).kind, 'stored');
}

export async function read(harness: SimHarness, through: number, key: string): Promise<string | undefined> {
  return readText(await harness.node(through).get({ key: bytes(key) }));
}

/** Increments `invoice`. Resolves to the new value if that was acknowledged. */
export async function increment(harness: SimHarness, through: number): Promise<number | undefined> {
  const outcome = await harness.machine(through).api?.update({
    key: bytes('invoice'),
    decide: (current) => {
      const result = Number(new TextDecoder().decode(current?.value)) + 1;
      return { mutation: { kind: 'put', value: bytes(String(result)) }, result };
    },
  });
  return outcome !== undefined && 'result' in outcome ? outcome.result : undefined;
}

/** Waits until all nodes are connected, have one cluster id, and are authoritative for their partitions. Resolves to the id. */
export async function awaitOneCluster(harness: SimHarness): Promise<string | undefined> {
  const { cluster } = harness;
  const ids = (): Set<string | undefined> => new Set(cluster.nodes.map(({ api }) => api?.members.record.id));
  await until(
    harness,
    () =>
      cluster.isConnected &&
      ids().size === 1 &&
      !ids().has(undefined) &&
      cluster.nodes.every(({ api }) => api?.antiEntropy().authorityGap === undefined),
  );
  return [...ids()][0];
}
