/** Generates the plan of a simulation run (cluster, workload and faults) from its seed. */

import { defaultTiming, type Durability, type QuorumSettings } from '../../core/config.ts';
import { typicalDisk } from '../disk/disk-latency.ts';
import {
  distantRoundTripMicros,
  healthyLink,
  withRoundTrip,
  type LinkConditions,
} from '../network/link-conditions.ts';
import type { SimRandom } from '../kernel/sim-random.ts';
import { drawFaults } from './fault-kinds.ts';
import { unreliableNodesMax, type SwarmPlan, type Workload } from './swarm-plan.ts';
import { uniqueValueBytesMin } from '../clients/unique-value.ts';

const dayMs = 86_400_000;

/** Generates a random plan for the `durable-writes` scenario. Other scenarios derive their plans from it. */
export function drawPlan(random: SimRandom): SwarmPlan {
  // Prefer three nodes. Every node then replicates every key, which reveals bugs soonest.
  const defaults = {
    machines: random.pick([3, 3, 3, 3, 3, 3, 1, 2, 4, 5, 6, 7, 8, 9]),
    workers: 1,
    n: random.pick([3, 3, 5]),
  };
  const { machines, workers, n } = { ...defaults, ...drawUnusualSize(random.fork('size')) };
  const nodes = machines * workers;
  const quorum = drawQuorum(random, Math.min(machines, n));
  const frailNodes = random.below(4) === 0 ? unreliableNodesMax(quorum) : 0;
  const durability = drawDurability(random);
  const plan: SwarmPlan = {
    scenario: 'durable-writes',
    nodes,
    workers,
    zones: workers > 1 ? 1 : drawZoneCount(random.fork('zones'), nodes),
    partitions: random.pick([1, 4, 16]),
    ...(random.fork('partitioner').below(3) === 0 ? { partitioner: 'redis-slots' } : {}),
    quorum,
    quorumMode: random.below(2) === 0 ? 'strict' : 'sloppy',
    durability,
    timing: {
      ...defaultTiming,
      requestTimeoutMs: random.pick([200, 500, 2_000]),
      hintRetryMsMax: random.pick([400, 2_000, 10_000]),
      // Delay tombstone GC beyond the end of the run, because this scenario's checkers need every tombstone. A separate scenario tests GC.
      floorMs: dayMs,
      floorLagMs: dayMs,
    },
    // Use a forked generator, so that this choice does not change the rest of the plan for existing seeds.
    hintedHandoff: random.fork('hints').below(6) !== 0,
    ...(random.fork('hint limit').below(6) === 0 ? { hintBytesMax: 4_000 } : {}),
    ...(random.fork('memory').below(5) === 0 ? { isMemoryScarce: true } : {}),
    workload: drawWorkload(random),
    mixedKeys: 0,
    transactionBursts: 10,
    conditions: drawLinkConditions(random),
    disk: random.below(4) === 0 ? { ...typicalDisk, syncMicrosMax: 30_000 } : typicalDisk,
    clockOffsetMsMax: random.pick([0, 20, 200]),
    clockDriftPerMillionMax: random.pick([0, 50, 1_000]),
    faults: drawFaults(random, {
      hasUnreliableNodes: frailNodes > 0,
      allowsDiskErrors: durability.mode === 'always',
    }),
    frailNodes,
    faultPauseMicros: random.pick([500_000, 1_000_000, 3_000_000, 10_000_000]),
    restartMicrosMax: random.pick([20_000, 500_000, 3_000_000]),
    segmentBytesMax: random.pick([4_096, 16_384, 65_536]),
    checkpointAfterBytes: random.pick([4_096, 32_768, 1_048_576]),
    // Use forked generators, so that these choices do not change the rest of the plan for existing seeds.
    compactionDeadBytesMin: random.fork('compaction').pick([0, 0, 8_192, 65_536]),
    logTailBytes: random.fork('tail').pick([0, 2_048, 8_192]),
    ...drawUpgrade(random.fork('upgrade')),
  };
  // Add the mixed workload (plain writes and atomic updates on the same keys) only if its guarantee applies. That requires fsynced writes,
  // no nodes on an earlier release, and no disk rollbacks.
  const canAddMixedLoad =
    durability.mode === 'always' && plan.upgradedAtMicros === undefined && !plan.faults.oldDisks;
  return canAddMixedLoad && random.fork('mixed keys').below(4) === 0 ? { ...plan, mixedKeys: 18 } : plan;
}

/** In a quarter of the runs, replaces the usual size: with workers, one or two replicas, up to 20 nodes, or several of these. */
function drawUnusualSize(random: SimRandom): {
  readonly machines?: number;
  readonly workers?: number;
  readonly n?: number;
} {
  if (random.below(4) !== 0) return {};
  const n = random.pick([1, 2, 2, 3, 3, 3]);
  if (random.below(8) === 0) return { machines: random.between(10, 20), n };
  if (n < 3 && random.below(2) === 0) return { machines: random.between(2, 5), n };
  const machines = random.between(Math.max(2, n), 4);
  return { machines, workers: machines === 4 ? 2 : random.between(2, 3), n };
}

function drawUpgrade(random: SimRandom): Pick<SwarmPlan, 'upgradedAtMicros'> {
  return random.below(4) === 0 ? { upgradedAtMicros: random.pick([3_000_000, 15_000_000, 40_000_000]) } : {};
}

/** Picks the number of zones, usually 1. The caller passes a forked generator, so that existing seeds keep their plans. */
function drawZoneCount(random: SimRandom, nodeCount: number): number {
  return nodeCount >= 4 && random.below(3) === 0 ? random.between(2, nodeCount - 1) : 1;
}

/** Picks R and W such that R + W > N, favouring majority reads and the smallest such W. */
function drawQuorum(random: SimRandom, n: number): QuorumSettings {
  const r = random.below(2) === 0 ? Math.ceil((n + 1) / 2) : random.between(1, n);
  const w = random.between(n - r + 1, random.below(2) === 0 ? n : n - r + 1);
  return { n, r, w };
}

function drawDurability(random: SimRandom): Durability {
  const roll = random.below(12);
  if (roll === 0) return { mode: 'never' };
  return roll < 3 ? { mode: 'interval', intervalMs: random.pick([20, 200, 1_000]) } : { mode: 'always' };
}

function drawWorkload(random: SimRandom): Workload {
  const hasLargeValues = random.below(8) === 0;
  const clients = random.pick([2, 4, 8, 16]);
  return {
    clients,
    operationsPerClient: Math.ceil(random.between(300, 600) / clients),
    keys: random.pick([1, 3, 8, 30]),
    zipfExponent: random.pick([0, 1, 1, 2]),
    putPerMillion: random.pick([150_000, 300_000, 500_000, 800_000]),
    deletePerMillion: random.pick([0, 50_000, 150_000]),
    valueBytesMin: uniqueValueBytesMin,
    valueBytesMax: hasLargeValues ? 20_000 : 400,
    expiryPerMillion: random.pick([0, 0, 200_000, 600_000]),
    expiryMsMax: random.pick([300, 3_000, 30_000]),
    contextPerMillion: random.pick([0, 500_000, 1_000_000]),
    burstMax: random.pick([1, 5, 20]),
    pauseMicrosMax: random.pick([50_000, 500_000, 1_500_000]),
    // Use a forked generator, so that this choice does not change the rest of the plan for existing seeds.
    pipelinePerMillion: random.fork('pipelines').pick([0, 100_000, 400_000]),
  };
}

function drawLinkConditions(random: SimRandom): LinkConditions {
  const rateOrZero = (perMillion: number): number => (random.below(2) === 0 ? perMillion : 0);
  const conditions = {
    delayMicrosMin: healthyLink.delayMicrosMin,
    delayMicrosMax: random.pick([500, 5_000, 60_000]),
    lossPerMillion: rateOrZero(random.pick([5_000, 50_000, 200_000])),
    duplicatePerMillion: rateOrZero(50_000),
    reorderPerMillion: rateOrZero(100_000),
    refusePerMillion: rateOrZero(10_000),
  };
  return random.fork('distance').below(8) === 0
    ? withRoundTrip(conditions, distantRoundTripMicros)
    : conditions;
}
