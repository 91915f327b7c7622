/**
 * Scenario: one machine or all of them sleep, for a second or for hours, and each clock counts the pause or misses it (`machine-sleep.ts`).
 * The cluster is idle or runs the mixed workload, and another machine may be down.
 *
 * Afterwards, requests must succeed within five seconds, locks must have one holder, and abandoned writes must not replace newer ones
 * (`wake-probes.ts`). The probes leave out only the exceptions of docs/reference/known-gaps.md, "Pauses".
 */

import type { Timing } from '../../core/config.ts';
import { checkMutualExclusion } from '../checkers/mutual-exclusion.ts';
import type { LockAcquisition } from '../clients/mixed-history.ts';
import { contendForLocks } from '../clients/mixed-workload.ts';
import { latencyMicrosMax } from '../clients/sim-client.ts';
import { SimRedis } from '../clients/sim-redis.ts';
import { recoveryMicros, WakeProbes } from '../clients/wake-probes.ts';
import type { SimRandom } from '../kernel/sim-random.ts';
import { sleepKinds, sleepMachines, type MachineSleep } from '../machine-sleep.ts';
import { createPlannedCluster } from '../plans/planned-cluster.ts';
import type { SimNode } from '../sim-node.ts';
import { toViolations } from './fault-phase.ts';
import { MixedLoad } from './mixed-load.ts';
import { healthyPipelines, startCluster } from './pipelines.ts';
import type { Scenario, ScenarioReport, ScenarioRun } from './scenario.ts';

const second = 1_000_000;
const hour = 3_600 * second;
const sleepMicrosMax = 9 * hour;
/** When locks and sessions are created, in milliseconds after waking. */
const probeTimesMs = [0, 20, 100, 250, 500, 1_000, 2_000, 3_000, 4_500];
/** By this time into a freeze, a heartbeat that reveals it has arrived. */
const evidenceMicros = 900_000;
/** The time in which a node that has detected a freeze reads its peers' clocks again. */
const roundTripMicros = 20_000;

export interface SleepCase extends MachineSleep {
  readonly who: 'one' | 'all';
  /** Whether the mixed workload runs, so that the peers' timestamps advance. */
  readonly isBusy: boolean;
  readonly hasMachineDown: boolean;
  /** Whether the peers' messages to a sleeping machine are lost, so that it wakes without news. */
  readonly losesMessages: boolean;
}

export const sleepingMachines: Scenario = {
  name: 'sleeping-machines',
  coveragePoints: ['sleep.locks', ...sleepKinds.map((kind) => `fault.sleep.${kind}`)],
  sleepMicrosMax,
  adaptPlan: (basePlan, random) => ({
    ...healthyPipelines.adaptPlan(basePlan, random),
    scenario: 'sleeping-machines',
    timing: basePlan.timing,
    mixedKeys: 6,
    transactionBursts: 1,
    // No NTP corrects the simulated clocks, which must stay within the allowed skew for hours.
    clockDriftPerMillionMax: Math.min(basePlan.clockDriftPerMillionMax, 1),
  }),
  runScenario: (run) => runSleep(run, drawSleep(run.world.random.fork('sleep'), run.plan.nodes)),
};

function drawSleep(random: SimRandom, nodeCount: number): SleepCase {
  const who = random.pick(['one', 'one', 'all'] as const);
  const kind = random.pick([...sleepKinds, 'freeze'] as const);
  // The age of a request wraps around after 524 s. Long sleeps of one machine are rare, because the others' heartbeats cost CPU time.
  const longSecondsMax =
    who === 'all' ? sleepMicrosMax / second : nodeCount === 3 ? random.pick([1_100, 1_100, 7_200]) : 600;
  const isLong = random.below(who === 'all' ? 2 : nodeCount ** 2) === 0;
  const durationMs = isLong
    ? random.between(500_000, longSecondsMax * 1_000)
    : random.between(1_000, random.pick([2_500, 6_000, 70_000]));
  const isWallLate = kind !== 'suspend' && random.below(2) === 0;
  return {
    who,
    kind,
    durationMicros: durationMs * 1_000,
    wallLateMicros: isWallLate ? random.between(1, 3 * second) : undefined,
    isBusy: random.below(2) === 0,
    hasMachineDown: random.below(5) === 0,
    losesMessages: who === 'one' && random.below(3) === 0,
  };
}

export async function runSleep(
  { world, plan, openStore }: ScenarioRun,
  sleep: SleepCase,
): Promise<ScenarioReport> {
  const cluster = createPlannedCluster(world, plan, openStore, { groups: ['{}'] });
  const context = { world, cluster, plan };
  const random = world.random.fork('sleepers');
  const errors = (await startCluster(context)) ? [] : ['the cluster did not become ready'];
  const redis = new SimRedis(world, { drawDelayMicros: () => random.between(1, latencyMicrosMax) });
  redis.startAll(cluster.nodes);
  const probes = new WakeProbes(world, redis);
  const mixedLoad = new MixedLoad(context);
  const work: Promise<unknown>[] = [];
  const after = (micros: number, action: () => Promise<unknown>): void =>
    void work.push(world.sleep(micros).then(action));
  const machineOf = (node: SimNode): number => Math.floor(cluster.nodes.indexOf(node) / plan.workers);
  const workersOf = (node: SimNode): SimNode[] =>
    cluster.nodes.filter((other) => machineOf(other) === machineOf(node));

  await world.sleep(3 * second);
  if (sleep.hasMachineDown)
    for (const node of workersOf(random.pick(cluster.nodes)))
      node.crash({ kind: 'killed', unsynced: 'lose' });
  const running = cluster.nodes.filter(({ isRunning }) => isRunning);
  const sleeper = random.pick(running);
  const awake = random.pick(running.filter((node) => machineOf(node) !== machineOf(sleeper)));
  const trackingChecks = await Promise.all([sleeper, awake].map((node) => probes.trackKey(node)));
  if (sleep.isBusy) work.push(mixedLoad.send(2 * second));
  await world.sleep(random.between(second / 2, second));
  const checkExpired = await probes.storeExpiring(sleeper);
  // Some requests are between the nodes when the sleep begins.
  for (const node of running) work.push(probes.call(node, 'GET in-flight'));
  await world.sleep(random.between(1, latencyMicrosMax));

  if (sleep.who === 'one') {
    // A worker forwards the updates of some keys to another one.
    const updates = Array.from({ length: plan.workers === 1 ? 1 : 8 }, () => 'GETSET' as const);
    for (const command of ['SET' as const, ...updates]) {
      // Without news, a plain write gets the time at which the freeze began, which clock skew may put ahead of the newer write's.
      const isUnaware = command === 'SET' && sleep.kind === 'freeze' && sleep.losesMessages;
      after(isUnaware ? plan.timing.clockSkewMsMax * 1_000 : 0, async () => {
        const check = await probes.abandonWrite(command, { sleeper, awake });
        await world.sleep(sleep.durationMicros + recoveryMicros);
        await check(awake);
      });
    }
  }
  const sleepers = sleep.who === 'all' ? running : workersOf(sleeper);
  if (sleep.losesMessages)
    for (const from of running) for (const to of sleepers) cluster.network.block(from.id, to.id);
  await sleepMachines(world, sleepers, sleep);
  cluster.network.heal();
  const correctedAtMicros = world.scheduler.nowMicros + (sleep.wallLateMicros ?? Infinity);

  const { locksMicros, plainMicros } = findSafeTimes(sleep, plan.timing);
  if (sleep.isBusy)
    after(plainMicros, () =>
      Promise.all([
        mixedLoad.send(2 * second),
        contendForLocks(mixedLoad.client, { keys: ['lock'], durationMicros: second, random }),
      ]),
    );
  for (const check of trackingChecks) after(2 * second, () => check(awake));
  for (const atMicros of probeTimesMs.map((atMs) => atMs * 1_000)) {
    for (const pair of [
      { node: sleeper, rival: awake },
      { node: awake, rival: sleeper },
    ]) {
      if (atMicros >= locksMicros) after(atMicros, () => probes.checkLock(pair));
      if (atMicros >= plainMicros)
        after(atMicros, () => Promise.all([probes.checkSession(pair), checkExpired(pair.node)]));
    }
  }
  for (const micros of [recoveryMicros, 2 * recoveryMicros])
    after(micros, () => probes.checkServing(running));
  await Promise.all(work);

  const violations = [
    ...toViolations('changes-come-to-rest', errors),
    ...probes.violations,
    ...(await mixedLoad.check()),
    ...checkMutualExclusion({
      acquisitions: mixedLoad.client.lockAcquisitions.map((lock) =>
        allowForCorrection(lock, correctedAtMicros, plan.timing),
      ),
      driftPerMillion: plan.clockDriftPerMillionMax,
    }),
  ];
  return {
    violations: violations.map((found) => ({
      ...found,
      message: `${found.message}; ${sleeper.id} had slept: ${JSON.stringify(sleep)}`,
    })),
    operations: probes.requestCount + mixedLoad.client.operations.length,
    acknowledged: probes.acknowledgedCount,
    faults: 1,
  };
}

/** Correcting one clock can move the median of the clocks forwards by the others' skew. The peers learn of it at their next heartbeat. */
function allowForCorrection(
  lock: LockAcquisition,
  correctedAtMicros: number,
  timing: Timing,
): LockAcquisition {
  const startMs = (lock.startMicros - correctedAtMicros) / 1_000;
  const isAffected = startMs + lock.ttlMs > 0 && startMs < timing.heartbeatMs;
  return isAffected ? { ...lock, ttlMs: lock.ttlMs - timing.clockSkewMsMax } : lock;
}

/** From when after waking the TTLs of locks, and those of plain reads and writes, must be right. */
function findSafeTimes(sleep: SleepCase, timing: Timing): Record<'locksMicros' | 'plainMicros', number> {
  const { who, kind, wallLateMicros } = sleep;
  if (kind !== 'freeze' && wallLateMicros === undefined) return { locksMicros: 0, plainMicros: 0 };
  const correctedMicros = (wallLateMicros ?? 0) + 1.5 * second;
  // To the nodes, the correction of all clocks is a jump forwards.
  if (who === 'all') return { locksMicros: correctedMicros, plainMicros: correctedMicros };
  const unawareMicros = kind === 'freeze' && sleep.losesMessages ? evidenceMicros : 0;
  const areBallotsTooOld =
    sleep.durationMicros > 1_000 * (timing.requestTimeoutMs + 2 * timing.clockSkewMsMax);
  return {
    locksMicros: areBallotsTooOld ? 0 : unawareMicros,
    // With a machine down, the peers may be too few to outvote the sleeper's clock.
    plainMicros: sleep.hasMachineDown ? correctedMicros : unawareMicros + roundTripMicros,
  };
}
