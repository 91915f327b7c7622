/**
 * The kinds of faults that a simulation run can have, and the probability that the run's plan enables each kind. `fault-injector.ts`
 * injects the faults.
 *
 * This is swarm testing (Groce et al., ISSTA 2012): each run enables a random subset of the kinds. If all kinds were always enabled, the
 * runs would miss bugs that need many faults of one kind and none of another.
 */

import type { SimRandom } from '../kernel/sim-random.ts';

/** The inputs for deciding whether a plan enables a kind of fault. */
interface DrawOptions {
  readonly random: SimRandom;
  readonly coinFlip: () => boolean;
  /**
   * Like `coinFlip`, but always false in a quarter of the runs. Those runs have no crashes, so hinted handoff alone must make the replicas
   * converge.
   */
  readonly crashCoinFlip: () => boolean;
  /**
   * Whether disk operations may fail. True only with durability `always`, because the other modes guarantee nothing after a failed fsync.
   */
  readonly allowsDiskErrors: boolean;
  /** Whether the plan has unreliable nodes, whose disks may lose even fsynced data. */
  readonly hasUnreliableNodes: boolean;
}

/**
 * For each kind of fault, a function that decides whether to enable it. The functions are called in the order listed. A new kind must use
 * `random.fork`, so that existing seeds keep their plans.
 */
const faultSelectors = {
  kills: ({ crashCoinFlip }) => crashCoinFlip(),
  powerLosses: ({ crashCoinFlip }) => crashCoinFlip(),
  powerLossesOfAll: ({ crashCoinFlip }) => crashCoinFlip(),
  /** A node crashes in the middle of an event, just before a disk operation or a network send. */
  armedCrashes: ({ crashCoinFlip }) => crashCoinFlip(),
  gracefulRestarts: ({ crashCoinFlip, coinFlip }) => crashCoinFlip() && coinFlip(),
  /** All nodes are restarted one after another, as in a rolling upgrade. */
  rollingRestarts: ({ crashCoinFlip, random }) => crashCoinFlip() && random.below(4) === 0,
  /** Power losses tear unsynced writes instead of dropping them all. */
  tornWrites: ({ coinFlip }) => coinFlip(),
  partitions: ({ coinFlip }) => coinFlip(),
  oneWayPartitions: ({ random }) => random.below(4) === 0,
  /** Individual links are much slower than the others for a while, so writes reach some replicas late. */
  slowLinks: ({ coinFlip }) => coinFlip(),
  /** All links of one node are slow for a while, like those of an overloaded machine. */
  slowOwners: ({ random }) => random.below(4) === 0,
  /** Connections are reset at any time, even halfway through a frame. */
  resets: ({ coinFlip }) => coinFlip(),
  pauses: ({ random }) => random.below(4) === 0,
  slowDisks: ({ random }) => random.below(4) === 0,
  /** A disk completes no fsync, or no operation at all, for seconds. */
  hungDisks: ({ random, allowsDiskErrors }) => random.fork('hung disks').below(8) === 0 && allowsDiskErrors,
  /** Writes and fsyncs fail occasionally. After a failed fsync the process exits. */
  diskErrors: ({ crashCoinFlip, coinFlip, allowsDiskErrors }) =>
    crashCoinFlip() && coinFlip() && allowsDiskErrors,
  /** Disk reads fail, once or for a while. */
  readErrors: ({ crashCoinFlip, coinFlip, allowsDiskErrors }) =>
    crashCoinFlip() && coinFlip() && allowsDiskErrors,
  /** Disks are full for a while. */
  fullDisks: ({ crashCoinFlip, coinFlip, allowsDiskErrors }) =>
    crashCoinFlip() && coinFlip() && allowsDiskErrors,
  /** Wall clocks jump forwards and backwards, within the skew that nodes tolerate. */
  clockJumps: ({ coinFlip }) => coinFlip(),
  /**
   * Wall clocks jump forwards or backwards by hours, and are corrected after a while. Only a minority of the clocks is wrong at any time.
   */
  clockSteps: ({ random }) => random.below(8) === 0,
  /** All wall clocks jump forwards by hours together, and are corrected after a while. */
  clockStepsOfAll: ({ random }) => random.fork('clocks').below(12) === 0,
  /** One wall clock is set back by seconds, and stays behind until fault injection ends. Only the `mixed-writes` scenario enables this. */
  clockLags: () => false,
  /** A transaction or script of the mixed workload meets an error of the store when it accesses one of its keys. */
  storeErrors: ({ random }) => random.fork('store errors').below(2) === 0,
  /** Bits flip in the durable log and checkpoints of unreliable nodes. */
  bitRot: ({ hasUnreliableNodes, coinFlip }) => hasUnreliableNodes && coinFlip(),
  /** Unreliable nodes restart with an older state of their disk, as if restored from a backup. */
  oldDisks: ({ hasUnreliableNodes, coinFlip }) => hasUnreliableNodes && coinFlip(),
  /** Unreliable nodes restart with an empty disk. */
  emptyDisks: ({ hasUnreliableNodes, coinFlip }) => hasUnreliableNodes && coinFlip(),
  /** On unreliable nodes, fsync reports success but makes nothing durable. Randomly generated plans never enable this. */
  lyingSyncs: () => false,
} satisfies Record<string, (draw: DrawOptions) => boolean>;

export type FaultKind = keyof typeof faultSelectors;
export type FaultKinds = Readonly<Record<FaultKind, boolean>>;

export const faultKinds = Object.keys(faultSelectors) as FaultKind[];

/** All kinds of faults disabled. */
export const noFaults: FaultKinds = buildFaults(() => false);

export function drawFaults(
  random: SimRandom,
  { allowsDiskErrors, hasUnreliableNodes }: Pick<DrawOptions, 'allowsDiskErrors' | 'hasUnreliableNodes'>,
): FaultKinds {
  const coinFlip = (): boolean => random.below(2) === 0;
  const crashCoinFlip = random.below(4) === 0 ? (): boolean => false : coinFlip;
  return buildFaults((kind) =>
    faultSelectors[kind]({ random, coinFlip, crashCoinFlip, allowsDiskErrors, hasUnreliableNodes }),
  );
}

function buildFaults(isEnabled: (kind: FaultKind) => boolean): FaultKinds {
  return Object.fromEntries(faultKinds.map((kind) => [kind, isEnabled(kind)])) as FaultKinds;
}
