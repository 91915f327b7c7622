/** Simulated clusters whose nodes file is edited to drop nodes, and later lists them again. */

import type { QuorumSettings } from '../../../src/core/config.ts';
import { id } from './membership-helpers.ts';
import { asInProduction, numbersTo, start } from './older-data.ts';
import { bytes, second, withSimCluster, type SimHarness, type SimHarnessOptions } from './sim-harness.ts';

export const floorLagMs = 3_040;
/** Long enough for the remaining nodes to raise their floors past the edit. */
export const longSeconds = 12;

/** Runs `body` on a cluster whose tombstone floor trails by seconds, and has begun to rise. */
export function withFastFloors(
  options: SimHarnessOptions,
  body: (harness: SimHarness) => Promise<void>,
): Promise<void> {
  return withSimCluster(
    { ...asInProduction, timing: { floorMs: 300, floorLagMs }, ...options },
    async (harness) => {
      await harness.world.sleep(5 * second);
      await body(harness);
    },
  );
}

/** Cuts the power, and lists the nodes n1 to n`size`. */
export function relist({ cluster }: SimHarness, size: number, quorum?: QuorumSettings): void {
  const n = Math.min(size, 3);
  cluster.cutPower('lose');
  cluster.changeMembers(
    numbersTo(size).map((number) => ({ id: id(number), weight: 1, zone: '' })),
    { quorum: quorum ?? { n, r: Math.min(n, 2), w: Math.min(n, 2) } },
  );
}

/** Restarts the cluster with the nodes n1 to n`size`. */
export async function runWith(harness: SimHarness, size: number, seconds = longSeconds): Promise<void> {
  relist(harness, size);
  await start(harness, numbersTo(size), seconds);
}

/** Appends an item to the value of a key, by an atomic update. Resolves to true if that was acknowledged. */
export async function append(
  harness: SimHarness,
  through: number,
  { key, item }: { readonly key: string; readonly item: string },
): Promise<boolean> {
  const outcome = await harness.machine(through).api?.update({
    key: bytes(key),
    decide: (current) => {
      const value = bytes(new TextDecoder().decode(current?.value) + item);
      return { mutation: { kind: 'put', value }, result: true };
    },
  });
  return outcome !== undefined && 'result' in outcome;
}

/** The numbers of the nodes that report a failed check. */
export function listApart({ cluster }: SimHarness): number[] {
  return cluster.nodes.flatMap(({ api }, index) =>
    api?.peers().some(({ divergence }) => divergence === 'shrunk') === true ? [index + 1] : [],
  );
}
