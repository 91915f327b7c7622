/**
 * Shrinks a failing simulation plan (cluster, workload and faults) to a smaller plan that still violates a guarantee.
 *
 * The search is greedy. It tries one reduction at a time: disabling a kind of fault, removing network faults, or using fewer nodes,
 * clients, operations or keys. It keeps a reduction if the run still fails, and stops when no remaining reduction preserves the failure. A
 * smaller plan produces a different history from the same seed, so each plan is tried with several seeds. This is delta debugging (Zeller
 * and Hildebrandt 2002), applied to the fields of the plan.
 */

import { defaultTiming } from '../../core/config.ts';
import { typicalDisk } from '../disk/disk-latency.ts';
import { healthyLink } from '../network/link-conditions.ts';
import { faultKinds, type FaultKind, type FaultKinds } from './fault-kinds.ts';
import { unreliableNodesMax, type SwarmPlan, type Workload } from './swarm-plan.ts';

/** A plan that is smaller in one respect. */
export interface Reduction {
  /** A description of the reduction, for progress output. */
  readonly description: string;
  readonly plan: SwarmPlan;
}

export interface ShrunkPlan {
  readonly plan: SwarmPlan;
  /** A seed with which the plan fails. */
  readonly seed: number;
  readonly attemptCount: number;
  readonly acceptedCount: number;
}

/**
 * Shrinks the plan until every further reduction makes the failure disappear, or `shouldStop` returns true. `findFailingSeed` must run a plan with
 * several seeds and return a seed that fails, if any. It must try `firstSeed` first, because that seed made the smallest plan so far fail.
 */
export async function shrinkPlan(options: {
  readonly plan: SwarmPlan;
  readonly seed: number;
  readonly findFailingSeed: (plan: SwarmPlan, firstSeed: number) => Promise<number | undefined>;
  readonly shouldStop: () => boolean;
  readonly onReduced?: (description: string) => void;
}): Promise<ShrunkPlan> {
  let { plan, seed } = options;
  let attemptCount = 0;
  let acceptedCount = 0;
  // Cycle through the reductions, so that an unsuccessful reduction is retried only after all the others.
  let position = 0;
  let consecutiveRejections = 0;
  for (;;) {
    const reductions = listReductions(plan);
    const reduction = reductions[position % Math.max(1, reductions.length)];
    if (reduction === undefined || consecutiveRejections >= reductions.length || options.shouldStop()) break;
    attemptCount += 1;
    const nextSeed = await options.findFailingSeed(reduction.plan, seed);
    if (nextSeed === undefined) {
      position += 1;
      consecutiveRejections += 1;
    } else {
      acceptedCount += 1;
      consecutiveRejections = 0;
      ({ plan } = reduction);
      seed = nextSeed;
      options.onReduced?.(reduction.description);
    }
  }
  return { plan, seed, attemptCount, acceptedCount };
}

/** Lists all single reductions of a plan, the most effective first. Each yields a strictly smaller plan. */
export function listReductions(plan: SwarmPlan): Reduction[] {
  const reductions: Reduction[] = [];
  const add = (description: string, overrides: Partial<SwarmPlan>): void => {
    reductions.push({ description, plan: { ...plan, ...overrides } });
  };
  addFaultReductions(plan, add);
  addSizeReductions(plan, add);
  addEnvironmentReductions(plan, add);
  return reductions;
}

type AddReduction = (description: string, overrides: Partial<SwarmPlan>) => void;

/** Adds the fault reductions: disabling all kinds of faults, keeping only one kind, or disabling one kind. */
function addFaultReductions(plan: SwarmPlan, add: AddReduction): void {
  const enabledKinds = faultKinds.filter((kind) => plan.faults[kind]);
  const keepOnly = (kinds: readonly FaultKind[]): FaultKinds => {
    const faults = { ...plan.faults };
    for (const kind of enabledKinds) faults[kind] = kinds.includes(kind);
    return faults;
  };
  if (enabledKinds.length > 0) add('no faults', { faults: keepOnly([]) });
  if (enabledKinds.length > 2)
    for (const kind of enabledKinds) add(`${kind} alone`, { faults: keepOnly([kind]) });
  if (enabledKinds.length > 1) {
    for (const kind of enabledKinds)
      add(`no ${kind}`, { faults: keepOnly(enabledKinds.filter((other) => other !== kind)) });
  }
}

function addSizeReductions(plan: SwarmPlan, add: AddReduction): void {
  const { nodes, workers, quorum, workload } = plan;
  if (workers > 1) add('no workers', { nodes: nodes / workers, workers: 1 });
  for (let machines = workers > 1 ? 2 : 1; machines < nodes / workers; machines++) {
    const clamp = (count: number): number => Math.min(count, machines);
    const { n, r, w } = quorum;
    const smallerQuorum = { n: clamp(n), r: clamp(r), w: clamp(w) };
    // Fewer replicas tolerate fewer unreliable nodes. Skip this cluster size if the plan has too many unreliable
    // nodes for it.
    if (plan.frailNodes > unreliableNodesMax(smallerQuorum)) continue;
    add(`nodes ${machines * workers}`, { nodes: machines * workers, quorum: smallerQuorum });
  }
  for (const mixedKeys of [0, 6, 18])
    if (mixedKeys < plan.mixedKeys) add(`mixedKeys ${mixedKeys}`, { mixedKeys });
  if (plan.hasUnorderedKeys === true) add('no unordered keys', { hasUnorderedKeys: undefined });
  if (plan.isMemoryScarce === true) add('enough memory', { isMemoryScarce: undefined });
  if (plan.hintBytesMax !== undefined) add('no small limit on hints', { hintBytesMax: undefined });
  if (plan.transactionBursts > 0) add('no marking transactions', { transactionBursts: 0 });
  if (plan.zones > 1) add('one zone', { zones: 1 });
  const reduceField = (field: keyof Workload, value: number): void => {
    if (value < workload[field]) add(`${field} ${value}`, { workload: { ...workload, [field]: value } });
  };
  for (const field of ['clients', 'operationsPerClient', 'keys'] as const) {
    for (const divisor of [8, 4, 2, 1.25])
      reduceField(field, Math.max(1, Math.floor(workload[field] / divisor)));
  }
  reduceField('deletePerMillion', 0);
  reduceField('contextPerMillion', 0);
  reduceField('expiryPerMillion', 0);
  reduceField('pipelinePerMillion', 0);
  reduceField('zipfExponent', 0);
  reduceField('burstMax', 1);
  reduceField('valueBytesMax', workload.valueBytesMin);
  for (const divisor of [Infinity, 4])
    reduceField('pauseMicrosMax', Math.floor(workload.pauseMicrosMax / divisor));
  if (plan.frailNodes > 0)
    add('no frail nodes', {
      frailNodes: 0,
      faults: { ...plan.faults, bitRot: false, oldDisks: false, emptyDisks: false, lyingSyncs: false },
    });
  if (plan.durability.mode !== 'always') add('durability always', { durability: { mode: 'always' } });
  if (plan.partitioner !== undefined) add('the default partitioner', { partitioner: undefined });
  if (plan.partitions > 1) add('one partition', { partitions: 1 });
}

function addEnvironmentReductions(plan: SwarmPlan, add: AddReduction): void {
  const { conditions, disk, timing } = plan;
  if (!isJsonEqual(conditions, healthyLink)) add('a healthy network', { conditions: healthyLink });
  for (const field of [
    'lossPerMillion',
    'duplicatePerMillion',
    'reorderPerMillion',
    'refusePerMillion',
  ] as const) {
    if (conditions[field] > 0) add(`${field} 0`, { conditions: { ...conditions, [field]: 0 } });
  }
  if (!isJsonEqual(disk, typicalDisk)) add('ordinary disks', { disk: typicalDisk });
  if (!isJsonEqual(timing, defaultTiming)) add('ordinary timing', { timing: defaultTiming });
  if (plan.clockOffsetMsMax > 0) add('clocks without skew', { clockOffsetMsMax: 0 });
  if (plan.clockDriftPerMillionMax > 0) add('clocks without drift', { clockDriftPerMillionMax: 0 });
}

function isJsonEqual(left: object, right: object): boolean {
  return JSON.stringify(left) === JSON.stringify(right);
}
