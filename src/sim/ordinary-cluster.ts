/** A cluster of nodes with log stores. By default N = 3, R = W = 2, and other settings are ordinary. */

import { defaultTiming, partitionsFor } from '../core/config.ts';
import { crc32 } from '../core/crc32.ts';
import { openLogStore, type LogStoreOptions } from '../storage/log-store.ts';
import { storageLimits } from '../storage/storage-limits.ts';
import type { World } from './kernel/world.ts';
import type { SimNetwork } from './network/sim-network.ts';
import { memberNamed } from './plans/planned-cluster.ts';
import { SimCluster, type SharedConfig } from './sim-cluster.ts';

/** Creates the nodes `n1`, `n2`, …, or nodes with these names, without starting them. */
export function ordinaryCluster(
  world: World,
  options: {
    /** 3 by default. */
    readonly nodes?: number;
    readonly names?: readonly string[];
    /** The network of another cluster, for clusters that become regions of each other. */
    readonly network?: SimNetwork;
    readonly config?: Partial<SharedConfig>;
    readonly store?: Partial<LogStoreOptions>;
  } = {},
): SimCluster {
  const { nodes = 3, network } = options;
  const { names = Array.from({ length: nodes }, (_, index) => `n${index + 1}`) } = options;
  return new SimCluster(world, {
    members: names.map(memberNamed),
    ...(network === undefined ? {} : { network }),
    config: {
      clusterName: 'simulated',
      partitions: partitionsFor(nodes, 16),
      quorum: { n: 3, r: 2, w: 2 },
      quorumMode: 'sloppy',
      valueBytesMax: storageLimits.valueBytesDefault,
      timing: defaultTiming,
      ...options.config,
    },
    openStore: ({ config: { partitions, valueBytesMax }, ...ports }) =>
      openLogStore({
        ...ports,
        checksum: crc32,
        partitions,
        durability: { mode: 'always' },
        // By default each start writes mebibytes of zeros, to preallocate space for the log.
        segmentBytesMax: 2 ** 20,
        preallocatedBytes: 2 ** 16,
        valueBytesMax,
        ...options.store,
      }),
  });
}
