/** Builds a replica on a test's store, for testing how it replies to messages. By default the replica belongs to a two-node cluster. */

import {
  defaultTiming,
  type NodeConfig,
  type NodeId,
  type QuorumSettings,
} from '../../../src/core/config.ts';
import { GroupKeys } from '../../../src/core/groups/group-keys.ts';
import { crc32 } from '../../../src/core/bytes/crc32.ts';
import type { PlacementTable } from '../../../src/core/ring/placement.ts';
import type { Observer } from '../../../src/ports/observer.ts';
import { ManualClock } from '../sim/manual-clock.ts';
import type { Store } from '../../../src/storage/store.ts';
import { Counters } from '../../../src/node/base/counters.ts';
import { NodeClock } from '../../../src/node/peers/clock/node-clock.ts';
import { placementFor } from '../core/placement-for.ts';
import { Replica } from '../../../src/node/replica/replica.ts';
import { ArrivalLog } from '../../../src/node/replica/arrival-log.ts';
import type { PageSources } from '../../../src/node/pages/tree-pages.ts';
import { TreeCompleteness } from '../../../src/node/pages/tree-completeness.ts';
import type { ClosedTimestamp } from '../../../src/node/replica/closed-timestamp.ts';

/** Returns the configuration of n1 in a cluster of `quorum.n` nodes, where every node replicates every key. */
export function createConfig(quorum: QuorumSettings): NodeConfig {
  return {
    id: 'n1' as NodeId,
    members: Array.from({ length: quorum.n }, (_, index) => {
      const id = `n${index + 1}` as NodeId;
      return { id, weight: 1, zone: id };
    }),
    clusterName: 'test',
    partitions: 16,
    quorum,
    quorumMode: 'sloppy',
    valueBytesMax: 1024,
    timing: defaultTiming,
  };
}

export const pairConfig = createConfig({ n: 2, r: 1, w: 1 });

/** The initial wall-clock time of the default clock in `createReplica`. */
export const wallMs = 1_000_000;

export function silentCounters(): Counters {
  return new Counters({ log: () => undefined, count: () => undefined });
}

export function createNodeClock(clock: ManualClock): NodeClock {
  return new NodeClock({
    awaitSave: (save) => save,
    clock,
    clockSkewMsMax: defaultTiming.clockSkewMsMax,
    boundAtStartMs: 0,
    saveBound: () => Promise.resolve(),
  });
}

export function createReplica(
  store: Store,
  options: {
    readonly clock?: NodeClock;
    readonly observer?: Observer;
    readonly isAuthoritative?: (partition: number) => boolean;
    readonly config?: NodeConfig;
    /** Defaults to the placement derived from `config`. */
    readonly placement?: PlacementTable;
    readonly closedTimestamp?: Pick<ClosedTimestamp, 'check'>;
    /** Fetches B+tree pages from other nodes. The default returns no pages. */
    readonly fetch?: PageSources['fetch'];
    /** Ensures that the replica has all pages of each B+tree that it stores. By default, missing pages are requested through `fetch`. */
    readonly trees?: TreeCompleteness;
    readonly groups?: readonly string[];
  } = {},
): Replica {
  const {
    clock = createNodeClock(new ManualClock(wallMs)),
    observer = silentCounters(),
    isAuthoritative = () => true,
    config = pairConfig,
    placement = placementFor(config),
    closedTimestamp = { check: () => undefined },
    fetch = () => Promise.resolve([]),
    groups = [],
    trees = new TreeCompleteness({
      exchange: { store: store.pages, fetch },
      checksum: crc32,
    }),
  } = options;
  return new Replica({
    config,
    store,
    placement,
    clock,
    checksum: crc32,
    observer,
    isAuthoritative,
    closedTimestamp,
    receiver: new ArrivalLog(config.members.map(({ id }) => id)),
    keyWatch: { onVersion: () => undefined },
    groupKeys: new GroupKeys(store.siblingKeys, groups),
    trees,
  });
}
