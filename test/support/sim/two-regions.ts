/** Two clusters in one simulation, with latency between them. By default their nodes are `e1` to `e3` and `u1` to `u3`. */

import assert from 'node:assert/strict';
import type { NodeConfig, Timing } from '../../../src/core/config.ts';
import { defaultTiming } from '../../../src/core/config.ts';
import { equalHashes } from '../../../src/core/merkle/range-hash.ts';
import { regionLimits } from '../../../src/node/base/region-limits.ts';
import type { NodeApi } from '../../../src/node/node-api.ts';
import { inMacrotask } from '../../../src/sim/kernel/drain.ts';
import { runWorld, type World } from '../../../src/sim/kernel/simulation.ts';
import { createDefaultCluster } from '../../../src/sim/default-cluster.ts';
import { addWanLatency, linkRegions } from '../../../src/sim/region-clusters.ts';
import type { SimCluster } from '../../../src/sim/sim-cluster.ts';
import { until } from '../node/membership-helpers.ts';
import { apiOf, keyOf, someValue } from '../node/sim-harness.ts';

export const second = 1_000_000;
/** The number of keys that `writeAll` writes. */
export const keys = 40;

export interface TwoRegions {
  readonly world: World;
  readonly eu: SimCluster;
  readonly us: SimCluster;
  /** Makes `us` replicate from `eu`, and waits for the initial sync to finish. */
  join(): Promise<void>;
  /** Waits for a newly linked follower region to finish its initial sync. */
  waitForInitialSync(follower: SimCluster): Promise<void>;
  partition(): void;
  heal(): void;
  until(condition: () => boolean, seconds?: number): Promise<void>;
}

/** Runs the test body `story` on two clusters that are not yet linked as regions. */
export function withTwoRegions(
  {
    seed = 7,
    nodes = 3,
    timing = {},
    startsNearWraparound = false,
    usSettings = {},
    ...settings
  }: {
    readonly seed?: number;
    readonly nodes?: number;
    readonly timing?: Partial<Timing>;
    readonly startsNearWraparound?: boolean;
    /** The settings in which `us` differs from `eu`. */
    readonly usSettings?: Partial<Pick<NodeConfig, 'valueBytesMax'>>;
  } & Pick<NodeConfig, 'foundingLevel' | 'upgrade'> &
    Partial<Pick<NodeConfig, 'valueBytesMax' | 'quorum' | 'quorumMode' | 'partitions'>>,
  run: (regions: TwoRegions) => Promise<void>,
): Promise<void> {
  const body = async (world: World): Promise<void> => {
    const config = { ...settings, timing: { ...defaultTiming, ...timing } };
    const nodeNames = (letter: string): string[] =>
      Array.from({ length: nodes }, (_, at) => `${letter}${at + 1}`);
    const eu = createDefaultCluster(world, { names: nodeNames('e'), config, startsNearWraparound });
    const us = createDefaultCluster(world, {
      names: nodeNames('u'),
      config: { ...config, ...usSettings },
      startsNearWraparound,
      network: eu.network,
    });
    const both = [eu, us];
    const ids = both.map((cluster) => cluster.nodes.map(({ id }) => id));
    const [euIds = [], usIds = []] = ids;
    const waitForInitialSync = async (follower: SimCluster): Promise<void> => {
      // Wait until each of the follower's nodes has learned that its peers are empty too.
      await world.sleep(2 * second);
      await until({ cluster: eu }, () => follower.nodes.every(({ api }) => api?.readiness().read === true));
    };
    addWanLatency(eu.network, euIds, usIds, { minMs: 20, maxMs: 75 });
    for (const cluster of both) assert.ok(await cluster.startAll(10 * second));
    await world.sleep(3 * second);
    await run({
      world,
      eu,
      us,
      until: (condition, seconds) => until({ cluster: eu }, condition, seconds),
      join: async () => {
        await linkRegions(eu, us);
        await waitForInitialSync(us);
      },
      waitForInitialSync,
      partition: () => eu.network.partition(euIds, usIds),
      heal: () => {
        for (const one of euIds) {
          for (const other of usIds) {
            eu.network.unblock(one, other);
            eu.network.unblock(other, one);
          }
        }
      },
    });
  };
  return inMacrotask(() => {
    runWorld({ seed }, body);
  });
}

export const first = (cluster: SimCluster): NodeApi => apiOf(cluster.nodes[0]);

export async function writeAll(node: NodeApi, value = someValue): Promise<void> {
  for (let index = 0; index < keys; index++) {
    assert.equal((await node.put({ key: keyOf(index), value })).kind, 'stored');
  }
}

/** Whether the first node of a region has heard that the other region has caught up. Until then, it refuses to move keys there. */
export function isReadyToMove(from: SimCluster): boolean {
  return first(from)
    .members.regions.status()
    .every(({ isAuthoritative, lag }) => isAuthoritative && (lag?.ms ?? Infinity) < regionLimits.lagMsMax);
}

/** Whether all replicas in both regions are in sync. */
export function areInSync({ eu, us }: TwoRegions): boolean {
  return Array.from({ length: eu.placement.partitions }).every((_, partition) => {
    const sums = [eu, us].flatMap(({ nodes, placement }) =>
      nodes
        .filter(({ id }) => placement.replicaIds(partition).includes(id))
        .map(({ store }) => store?.partitionHash(partition)),
    );
    const [one] = sums;
    return one !== undefined && sums.every((sum) => sum !== undefined && equalHashes(sum, one));
  });
}
