/**
 * Scenario: machines stay down for minutes or hours, while clients keep sessions (`session-workload.ts`) in a cache and outside it. Some sessions
 * are large hashes with expiring fields. The cache evicts versions for which hints are still stored. Under this load, a backup is taken and
 * merged back. Just before the machines return, a machine that stayed up may lose its disk, with all its workers.
 *
 * At the end every hint must be gone, and the tombstone floor must have passed the last write. Every acknowledged write outside the cache
 * must exist, and no deleted key may have returned.
 */

import { SessionWorkload } from '../clients/session-workload.ts';
import type { MixedCluster } from '../clients/mixed-client.ts';
import type { SimRandom } from '../kernel/sim-random.ts';
import { createPlannedCluster } from '../plans/planned-cluster.ts';
import { selectUnreliableNodes, unreliableNodesMax, type SwarmPlan } from '../plans/swarm-plan.ts';
import { mergeBackup, takeBackup } from '../sim-backup.ts';
import { withFastTombstoneGc } from './tombstone-gc.ts';
import { connectClients, mixedCacheConfig, MixedLoad } from './mixed-load.ts';
import { awaitQuiescence } from './quiescence.ts';
import type { Scenario, ScenarioReport, ScenarioRun } from './scenario.ts';
import { toViolations, startTimeoutMicros, runWithFaults, type ScenarioContext } from './fault-phase.ts';

const coveragePoints = ['outage.minutes', 'outage.hours', 'outage.disk-lost', 'outage.backup-merged'];

const second = 1_000_000;
const hourMs = 3_600_000;
const cachePrefix = 'session-cache:';
const prefixes = [cachePrefix, cachePrefix, 'session:'];
/** The cache holds a few large hashes, and each phase writes enough filler values to evict all that it held before. */
const cacheBytes = 30_000;
const fillerCount = 40;
const fillerValue = 'x'.repeat(1_200);
const phaseMicros = 12 * second;
const sessionsPerPhase = 24;

export const longOutage: Scenario = { name: 'long-outage', coveragePoints, adaptPlan, runScenario };

/** Keeps the clocks right, since deletes must get later timestamps than their writes. A machine may lose its disk if the quorum allows. */
function adaptPlan(basePlan: SwarmPlan): SwarmPlan {
  const { upgradedAtMicros: _, ...plan } = withFastTombstoneGc(basePlan);
  const frailNodes = basePlan.frailNodes > 0 || plan.workers > 1 ? unreliableNodesMax(plan.quorum) : 0;
  const faults = {
    ...plan.faults,
    clockJumps: false,
    clockSteps: false,
    clockStepsOfAll: false,
    emptyDisks: frailNodes > 0,
  };
  return { ...plan, scenario: 'long-outage', timing: { ...plan.timing, floorMs: 2_000 }, frailNodes, faults };
}

async function runScenario({ world, plan, openStore }: ScenarioRun): Promise<ScenarioReport> {
  const caches = [{ prefix: cachePrefix, bytes: cacheBytes }, ...(mixedCacheConfig(plan).caches ?? [])];
  const cluster = createPlannedCluster(world, plan, openStore, { caches });
  const context = { world, cluster, plan };
  const mixedLoad = new MixedLoad(context);
  const load = new SessionLoad(context);
  await cluster.startAll(startTimeoutMicros);
  const faultCount = await runWithFaults(context, () => mixedLoad.runAlongside(() => load.runPhase()));
  await cluster.startAll(startTimeoutMicros);
  await runOutage(context, load);
  const errors = await awaitQuiescence(context);
  const { sessions } = load.workload;
  return {
    violations: [
      ...toViolations('outages-leave-nothing-behind', errors),
      ...(await load.workload.check(load.clients, (key) => key.startsWith(cachePrefix))),
      ...(errors.length === 0 ? await mixedLoad.check() : []),
    ],
    operations: sessions.length,
    acknowledged: sessions.filter(({ state }) => state !== 'uncertain').length,
    faults: faultCount,
  };
}

async function runOutage(context: ScenarioContext, load: SessionLoad): Promise<void> {
  const { world, cluster, plan } = context;
  const random = world.random.fork('outage');
  const machineCount = plan.nodes / plan.workers;
  const downMachineCount = Math.min(
    machineCount - 1,
    random.pick([1, 1, machineCount, random.between(1, machineCount)]),
  );
  const downNodes = cluster.nodes.slice(plan.nodes - downMachineCount * plan.workers);
  world.note(`an outage of [${downNodes.map(({ id }) => id).join()}] begins`);
  for (const node of downNodes) node.crash({ kind: 'powerLost', unsynced: 'lose' });
  await load.runPhase();
  await Promise.all([
    load.runPhase(),
    random.below(3) === 0 ? undefined : backUpAndMerge(context, load, random),
  ]);
  const outageLength = random.pick(['seconds', 'minutes', 'hours', 'hours'] as const);
  world.coverage.count(`outage.${outageLength}`);
  if (outageLength === 'minutes') await world.sleep(random.between(60, 180) * second);
  if (outageLength === 'hours') {
    // Simulating hours of heartbeats would take too long, so only the wall clocks advance.
    const deltaMs = random.between(hourMs, 48 * hourMs);
    for (const { hardware } of cluster.nodes) hardware.jump(deltaMs);
    await world.sleep(5 * second);
  }
  if (plan.frailNodes > 0 && random.below(4) !== 0) {
    world.coverage.count('outage.disk-lost');
    for (const node of selectUnreliableNodes(cluster.nodes, plan)) node.replaceDisk();
  }
  world.note('the outage ends');
}

async function backUpAndMerge(
  context: ScenarioContext,
  { workload }: SessionLoad,
  random: SimRandom,
): Promise<void> {
  const { world } = context;
  await world.sleep(random.between(phaseMicros / 2, phaseMicros));
  const startedAtMicros = world.scheduler.nowMicros;
  const keys = new Set(workload.sessions.map(({ key }) => key));
  const records = await takeBackup(context);
  if (records === undefined) return;
  await world.sleep(random.skewed(0, 5 * second));
  const decoder = new TextDecoder();
  await mergeBackup(
    context,
    records.filter(({ key }) => keys.has(decoder.decode(key))),
  );
  world.coverage.count('outage.backup-merged');
  // A merge restores a key that was deleted after the backup began, once that delete's tombstone is gone.
  for (const session of workload.sessions) {
    if (session.state === 'deleted' && (session.deletedAtMicros ?? 0) > startedAtMicros)
      session.state = 'uncertain';
  }
}

class SessionLoad {
  readonly workload = new SessionWorkload();
  readonly clients: MixedCluster;
  readonly #random: SimRandom;

  constructor(context: ScenarioContext) {
    this.clients = connectClients(context, { randomLabel: 'session clients', skipsDownNodes: true });
    this.#random = context.world.random.fork('sessions');
  }

  /** Runs one phase of sessions and filler values. */
  async runPhase(): Promise<void> {
    const { clients, workload } = this;
    const runSession = async (): Promise<void> => {
      await clients.sleep(this.#random.below(phaseMicros / 2));
      await workload.runSession(clients, this.#random.pick(prefixes), this.#random);
    };
    const fill = async (_: unknown, index: number): Promise<void> => {
      await clients.sleep(Math.floor((index * phaseMicros) / fillerCount));
      await clients.sendRedis([['SET', `${cachePrefix}filler-${index}`, fillerValue]]);
    };
    await Promise.all([
      ...Array.from({ length: sessionsPerPhase }, runSession),
      ...Array.from({ length: fillerCount }, fill),
    ]);
  }
}
