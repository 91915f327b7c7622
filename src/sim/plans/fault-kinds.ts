/**
 * The kinds of faults that may happen in a run, and how often a plan has each. `fault-injector.ts` causes them.
 *
 * Swarm testing (Groce et al., ISSTA 2012): each run switches some kinds on and others off. With all of them on, bugs that
 * need much of one kind and none of another would stay hidden.
 */

import type { SimRandom } from '../kernel/sim-random.ts';

/** The inputs for deciding whether a plan enables a kind of fault. */
interface Draw {
  readonly random: SimRandom;
  /** A coin flip. */
  readonly on: () => boolean;
  /** Like `on`, but always false in a quarter of the runs. Those runs have no crashes, so hints alone must make all replicas equal. */
  readonly crash: () => boolean;
  /** Whether disk operations may fail. False at the weaker durability levels, which give no guarantee after a failed fsync. */
  readonly canFail: boolean;
  /** Whether the plan has frail nodes, whose disks may lose even fsynced data. */
  readonly isFrail: boolean;
}

/** Listed in the order in which they are drawn. A new kind must use its own random stream, so that existing seeds keep their plans. */
const kinds = {
  kills: ({ crash }) => crash(),
  powerLosses: ({ crash }) => crash(),
  powerLossesOfAll: ({ crash }) => crash(),
  /** Crashes in the middle of running code, before some disk operation or send. */
  armedCrashes: ({ crash }) => crash(),
  gracefulRestarts: ({ crash, on }) => crash() && on(),
  /** All nodes are restarted one after the other, as an upgrade does. */
  rollingRestarts: ({ crash, random }) => crash() && random.below(4) === 0,
  /** Power losses tear unsynced writes instead of dropping them all. */
  tornWrites: ({ on }) => on(),
  partitions: ({ on }) => on(),
  oneWayPartitions: ({ random }) => random.below(4) === 0,
  /** Single links are much slower than others for a while, so writes reach some replicas late. */
  slowLinks: ({ on }) => on(),
  /** All links of one node are slow for a while, like those of an overloaded machine. */
  slowOwners: ({ random }) => random.below(4) === 0,
  /** Connections are reset at any time, even halfway through a frame. */
  resets: ({ on }) => on(),
  pauses: ({ random }) => random.below(4) === 0,
  slowDisks: ({ random }) => random.below(4) === 0,
  /** Writes and fsyncs fail occasionally. After a failed fsync the process exits. */
  diskErrors: ({ crash, on, canFail }) => crash() && on() && canFail,
  /** Reads fail, once or for a while. */
  readErrors: ({ crash, on, canFail }) => crash() && on() && canFail,
  /** Disks are full for a while. */
  fullDisks: ({ crash, on, canFail }) => crash() && on() && canFail,
  /** Wall clocks are set forwards and backwards, by as much as nodes tolerate. */
  clockJumps: ({ on }) => on(),
  /** Wall clocks are set hours forwards or backwards, and corrected after a while. At most a minority is wrong at a time. */
  clockSteps: ({ random }) => random.below(8) === 0,
  /** All wall clocks are set hours forwards together, and corrected after a while. */
  clockStepsOfAll: ({ random }) => random.fork('clocks').below(12) === 0,
  /** One wall clock is set back by seconds, and stays behind until the faults end. Only `mixed-writes` switches it on. */
  clockLags: () => false,
  /** Bits flip in the durable log and checkpoints of frail nodes. */
  bitRot: ({ isFrail, on }) => isFrail && on(),
  /** Frail nodes come back with an older state of their disk, as from a backup. */
  oldDisks: ({ isFrail, on }) => isFrail && on(),
  /** Frail nodes come back with an empty disk. */
  emptyDisks: ({ isFrail, on }) => isFrail && on(),
  /** Fsyncs of frail nodes succeed but make nothing durable. Only a special plan switches it on. */
  lyingSyncs: () => false,
} satisfies Record<string, (draw: Draw) => boolean>;

export type FaultKind = keyof typeof kinds;
export type FaultKinds = Readonly<Record<FaultKind, boolean>>;

export const faultKinds = Object.keys(kinds) as FaultKind[];

/** No fault of any kind. */
export const noFaults: FaultKinds = faultsWith(() => false);

export function drawFaults(
  random: SimRandom,
  { canFail, isFrail }: Pick<Draw, 'canFail' | 'isFrail'>,
): FaultKinds {
  const on = (): boolean => random.below(2) === 0;
  const crash = random.below(4) === 0 ? (): boolean => false : on;
  return faultsWith((kind) => kinds[kind]({ random, on, crash, canFail, isFrail }));
}

function faultsWith(isOn: (kind: FaultKind) => boolean): FaultKinds {
  return Object.fromEntries(faultKinds.map((kind) => [kind, isOn(kind)])) as FaultKinds;
}
