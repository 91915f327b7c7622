/** A fixed simulation plan for benchmarks and statistics: five nodes, a typical workload, and about one fault per second. */

import { defaultTiming } from '../../../src/core/config.ts';
import { typicalDisk } from '../../../src/sim/disk/disk-latency.ts';
import { healthyLink } from '../../../src/sim/network/link-conditions.ts';
import { noFaults } from '../../../src/sim/plans/fault-kinds.ts';
import type { SwarmPlan } from '../../../src/sim/plans/swarm-plan.ts';
import { uniqueValueBytesMin } from '../../../src/sim/clients/unique-value.ts';

export const benchmarkPlan: SwarmPlan = {
  scenario: 'durable-writes',
  nodes: 5,
  workers: 1,
  zones: 1,
  partitions: 16,
  quorum: { n: 3, r: 2, w: 2 },
  quorumMode: 'sloppy',
  durability: { mode: 'always' },
  timing: defaultTiming,
  hintedHandoff: true,
  workload: {
    clients: 8,
    operationsPerClient: 100,
    keys: 30,
    zipfExponent: 1,
    putPerMillion: 400_000,
    deletePerMillion: 50_000,
    valueBytesMin: uniqueValueBytesMin,
    valueBytesMax: 400,
    expiryPerMillion: 50_000,
    expiryMsMax: 10_000,
    contextPerMillion: 500_000,
    burstMax: 5,
    pauseMicrosMax: 2_000_000,
    pipelinePerMillion: 100_000,
  },
  mixedKeys: 0,
  transactionBursts: 0,
  conditions: healthyLink,
  disk: typicalDisk,
  clockOffsetMsMax: 20,
  clockDriftPerMillionMax: 50,
  faults: { ...noFaults, kills: true, powerLosses: true, tornWrites: true, partitions: true, resets: true },
  frailNodes: 0,
  faultPauseMicros: 3_000_000,
  restartMicrosMax: 3_000_000,
  segmentBytesMax: 65_536,
  checkpointAfterBytes: 32_768,
  compactionDeadBytesMin: 0,
  logTailBytes: 8_192,
};
