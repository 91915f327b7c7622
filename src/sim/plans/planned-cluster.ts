/** Creates the simulated cluster that a run's plan describes. */

import { isNodeId, type Member, type NodeConfig, type NodeId } from '../../core/config.ts';
import { StoreError } from '../../core/errors.ts';
import { baseLevel, firstLevel } from '../../core/cluster/cluster-level.ts';
import type { PageLimits } from '../../core/btree/page-split.ts';
import { siblingPrefix } from '../clients/sibling-workload.ts';
import type { SimNetwork } from '../network/sim-network.ts';
import { emulateRelease } from '../other-release.ts';
import { SimCluster, type ClusterOptions } from '../sim-cluster.ts';
import type { OpenStore } from '../sim-node.ts';
import type { World } from '../kernel/simulation.ts';
import type { SwarmPlan } from './swarm-plan.ts';

/** Tiny B+tree pages, so that a few dozen entries produce a deep tree. */
export const tinyPageLimits: PageLimits = { pageBytesMax: 64, inlineBytesMax: 2 };

/** Creates the nodes `n1` to `n<nodes>`, without starting them. */
export function createPlannedCluster(
  world: World,
  plan: SwarmPlan,
  openStore: OpenStore,
  {
    groups = [],
    caches,
    siblings = [siblingPrefix],
    namePrefix = 'n',
    network,
    hasTinyPages = true,
  }: Pick<NodeConfig, 'groups' | 'caches' | 'siblings'> & {
    /** The prefix of the node names. */
    readonly namePrefix?: string;
    /** An existing cluster's network to share, so that the two clusters can be linked as regions. */
    readonly network?: SimNetwork;
    /** Whether B+trees use `tinyPageLimits`, or pages of the real size. */
    readonly hasTinyPages?: boolean;
  } = {},
): SimCluster {
  const members = Array.from({ length: plan.nodes }, (_, index) =>
    createPlannedMember(plan, index + 1, namePrefix),
  );
  const clockRandom = world.random.fork(network === undefined ? 'clocks' : `clocks ${namePrefix}`);
  /** Draws a value around 0 for each machine. Members that join later are machines of their own. */
  const drawPerMachine = (max: number): ((id: NodeId) => number) => {
    const valueByMachine = new Map<NodeId, number>();
    return (id) => {
      const machine = members.find((member) => member.id === id)?.node ?? id;
      const value = valueByMachine.get(machine) ?? clockRandom.between(-max, max);
      valueByMachine.set(machine, value);
      return value;
    };
  };
  // In half of the runs with key groups, start like an old cluster, which has no groups. Some keys then exist before groups
  // are enabled.
  const startsAtFirstLevel = groups.length > 0 && world.random.fork('older').below(2) === 0;
  return new SimCluster(world, {
    members,
    config: {
      clusterName: 'simulated',
      partitions: plan.partitions,
      partitioner: plan.partitioner,
      quorum: plan.quorum,
      quorumMode: plan.quorumMode,
      valueBytesMax: 1 << 20,
      timing: plan.timing,
      hintedHandoff: plan.hintedHandoff,
      siblings,
      groups,
      ...(caches === undefined ? {} : { caches }),
      ...(startsAtFirstLevel ? { foundingLevel: firstLevel } : {}),
      ...(hasTinyPages ? { pageLimits: tinyPageLimits } : {}),
    },
    openStore,
    conditions: plan.conditions,
    ...(network === undefined ? {} : { network }),
    upgrade: planUpgrade(world, plan),
    startsNearWraparound: world.otherRelease === undefined && world.random.fork('aged').below(2) === 0,
    clockOffsetMs: drawPerMachine(plan.clockOffsetMsMax),
    clockDriftPerMillion: drawPerMachine(plan.clockDriftPerMillionMax),
  });
}

/**
 * The plan's rolling upgrade, if any. The old release is `world.otherRelease` if that is set, and otherwise the current code limited to the
 * level of the last release.
 */
function planUpgrade(world: World, { upgradedAtMicros }: SwarmPlan): ClusterOptions['upgrade'] {
  if (upgradedAtMicros === undefined) return undefined;
  return { from: world.otherRelease ?? emulateRelease(baseLevel), atMicros: upgradedAtMicros };
}

/** Returns the plan's member with the given 1-based number. */
export function createPlannedMember(
  { zones, workers }: SwarmPlan,
  ordinal: number,
  namePrefix = 'n',
): Member {
  if (workers > 1) {
    const { id: node } = createMember(`${namePrefix}${ordinal - ((ordinal - 1) % workers)}`);
    return { ...createMember(`${namePrefix}${ordinal}`), zone: node, node };
  }
  const zone = zones === 1 ? '' : `machine ${((ordinal - 1) % zones) + 1}`;
  return { ...createMember(`${namePrefix}${ordinal}`), zone };
}

/** Returns a member with the given name, weight 1 and no zone. */
export function createMember(name: string): Member {
  const id: NodeId | undefined = isNodeId(name) ? name : undefined;
  if (id === undefined) throw new StoreError('INTERNAL', `${name} is not a valid node id`);
  return { id, weight: 1, zone: '' };
}
