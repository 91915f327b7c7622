/** Simulated clusters in which only n1 has data, and the other members start on empty disks. */

import assert from 'node:assert/strict';
import { id, until } from './membership-helpers.ts';
import {
  bytes,
  kill,
  readText,
  second,
  withSimCluster,
  type SimHarness,
  type SimHarnessOptions,
} from './sim-harness.ts';
import { ClusterFile } from '../../../src/storage/node-files/cluster-file.ts';

export const asInProduction = { foundingLevel: undefined } as const;
export const single = { nodes: 1, quorum: { n: 1, r: 1, w: 1 } } as const;
export const groups = ['jobs:'];

export interface Past {
  readonly name: string;
  /** The former cluster. Only n1 keeps its disk. */
  readonly former: SimHarnessOptions;
  readonly size: number;
  /** True if n1's disk is as a restore or an earlier release leaves it. */
  readonly lacksLineage?: boolean;
}

export const grownToThree: Past = { name: 'one node becomes three', former: { ...single, groups }, size: 3 };
export const grownToFive: Past = { name: 'one node becomes five', former: { ...single, groups }, size: 5 };
export const pasts: readonly Past[] = [
  grownToThree,
  grownToFive,
  { name: 'a node without a cluster id becomes five', former: { ...single, upgrade: 'manual' }, size: 5 },
  { name: 'a node without anti-entropy becomes three', former: { ...single, antiEntropy: false }, size: 3 },
  { name: 'two disks are replaced', former: { groups }, size: 3 },
  { name: 'two disks without a cluster id are replaced', former: { upgrade: 'manual' }, size: 3 },
  {
    name: 'two disks without id and lineage are replaced',
    former: { upgrade: 'manual' },
    size: 3,
    lacksLineage: true,
  },
  { name: 'one of two founders loses its disk', former: { started: 2 }, size: 3 },
];

export const numbersTo = (count: number): number[] => Array.from({ length: count }, (_, index) => index + 1);

/** Runs `body` on stopped nodes, of which n1 has `invoice` at 7000 and `jobs:1`, and the others have empty disks. */
export function withOlderData(
  past: Past,
  body: (harness: SimHarness) => Promise<void>,
  seed = 1,
): Promise<void> {
  return withSimCluster(
    { ...asInProduction, quorumMode: 'sloppy', ...past.former, seed },
    async (harness) => {
      await put(harness, 1, { invoice: '7000', 'jobs:1': 'old' });
      await harness.world.sleep(second);
      await harness.machine(1).stop();
      if (past.lacksLineage === true) await dropLineage(harness, 1);
      for (const machine of harness.cluster.nodes.slice(1)) machine.replaceDisk();
      editNodesFile(harness, past.size);
      await body(harness);
    },
  );
}

export function editNodesFile(
  { cluster }: SimHarness,
  size: number,
  settings: Pick<SimHarnessOptions, 'upgrade'> = {},
): void {
  const members = numbersTo(size).map((number) => ({ id: id(number), weight: 1, zone: '' }));
  cluster.changeMembers(members, { ...settings, quorum: { n: 3, r: 2, w: 2 } });
}

async function dropLineage(harness: SimHarness, number: number): Promise<void> {
  // A simulated disk works only while its process runs.
  await start(harness, [number]);
  const file = await ClusterFile.open(harness.machine(number).disk.session());
  await file.update((state) => ({ ...state, lineage: undefined }));
  kill(harness.machine(number));
}

export async function start(harness: SimHarness, numbers: readonly number[], seconds = 4): Promise<void> {
  for (const number of numbers) harness.cluster.start(harness.machine(number));
  await harness.world.sleep(seconds * second);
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

export function isMerged({ cluster }: SimHarness): boolean {
  return (
    cluster.isConnected && cluster.nodes.every(({ api }) => api?.antiEntropy().authorityGap === undefined)
  );
}

/** True if every node reports the other side as diverged, and is connected to its own side. */
export function isApart({ cluster }: SimHarness): boolean {
  return cluster.nodes.every(({ api }) =>
    api?.peers().every((peer) => {
      if (api.id === id(1)) return peer.divergence === 'newer';
      return peer.id === id(1) ? peer.divergence === 'older' : peer.up;
    }),
  );
}

export async function assertMerged(harness: SimHarness, values: Record<string, string> = {}): Promise<void> {
  await until(harness, () => isMerged(harness));
  for (const [key, value] of Object.entries({ invoice: '7000', 'jobs:1': 'old', ...values }))
    assert.equal(await read(harness, 3, key), value, key);
}

/** Follows the runbook: the founders start again on empty disks. */
export async function keepOlderSide(harness: SimHarness): Promise<void> {
  for (const machine of harness.cluster.nodes.slice(1)) machine.replaceDisk();
  await harness.cluster.startAll(10 * second);
  await assertMerged(harness);
}
