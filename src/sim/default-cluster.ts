/** Builds a simulated cluster with typical settings: log-structured stores and, by default, N = 3 and R = W = 2. */

import { defaultTiming, choosePartitionCount } from '../core/config.ts';
import { crc32 } from '../core/bytes/crc32.ts';
import { openLogStore } from '../storage/log-store.ts';
import type { LogStoreOptions } from '../storage/log-store-options.ts';
import { storageLimits } from '../storage/storage-limits.ts';
import type { World } from './kernel/world.ts';
import type { SimNetwork } from './network/sim-network.ts';
import { createMember } from './plans/planned-cluster.ts';
import { SimCluster, type SharedConfig } from './sim-cluster.ts';

/** Creates the nodes without starting them. They are named `n1`, `n2`, …, unless `names` is given. */
export function createDefaultCluster(
  world: World,
  options: {
    /** The number of nodes; 3 by default. */
    readonly nodeCount?: number;
    readonly names?: readonly string[];
    /** Another cluster's network to share, so that the two clusters can be linked as regions. */
    readonly network?: SimNetwork;
    readonly config?: Partial<SharedConfig>;
    readonly store?: Partial<LogStoreOptions>;
    /** See `ClusterOptions.startsNearWraparound`. */
    readonly startsNearWraparound?: boolean;
  } = {},
): SimCluster {
  const { nodeCount = 3, network } = options;
  const { names = Array.from({ length: nodeCount }, (_, index) => `n${index + 1}`) } = options;
  return new SimCluster(world, {
    members: names.map(createMember),
    startsNearWraparound: options.startsNearWraparound,
    ...(network === undefined ? {} : { network }),
    config: {
      clusterName: 'simulated',
      partitions: choosePartitionCount(nodeCount, 16),
      quorum: { n: 3, r: 2, w: 2 },
      quorumMode: 'strict',
      valueBytesMax: storageLimits.valueBytesDefault,
      timing: defaultTiming,
      ...options.config,
    },
    openStore: ({ config: { partitions, partitioner, valueBytesMax }, ...dependencies }) =>
      openLogStore({
        ...dependencies,
        checksum: crc32,
        partitions,
        partitioner,
        durability: { mode: 'always' },
        // Use small sizes. With the defaults, a node would write mebibytes of zeros at every startup to preallocate the log.
        segmentBytesMax: 2 ** 20,
        preallocatedBytes: 2 ** 16,
        valueBytesMax,
        ...options.store,
      }),
  });
}
