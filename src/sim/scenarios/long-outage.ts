/**
 * Scenario: machines stay down for minutes or hours, while clients keep sessions (`sessions.ts`) in a cache and outside it. Some sessions
 * are large hashes with expiring fields. The cache evicts versions for which hints are still stored. Under this load, a backup is taken and
 * merged back. Just before the machines return, a machine that stayed up may lose its disk, with all its workers.
 *
 * At the end every hint must be gone, and the tombstone floor must have passed the last write. Every acknowledged write outside the cache
 * must exist, and no deleted key may have returned.
 */

import { Sessions } from '../clients/sessions.ts';
import type { MixedCluster } from '../clients/mixed-client.ts';
import type { SimRandom } from '../kernel/sim-random.ts';
import { createPlannedCluster } from '../plans/planned-cluster.ts';
import { selectFrailNodes, frailNodesMax, type SwarmPlan } from '../plans/swarm-plan.ts';
import { mergeBackup, takeBackup } from '../sim-backup.ts';
import { withFastTombstoneGc } from './tombstone-gc.ts';
import { connectClients, mixedCacheConfig, MixedLoad } from './mixed-load.ts';
import { awaitQuiescence } from './quiescence.ts';
import type { Scenario, ScenarioReport, ScenarioRun } from './scenario.ts';
import { toViolations, startTimeoutMicros, workUnderFaults, type ScenarioContext } from './under-faults.ts';

const rarePaths = ['outage.minutes', 'outage.hours', 'outage.disk-lost', 'outage.backup-merged'];

const second = 1_000_000;
const hourMs = 3_600_000;
const cachePrefix = 'session-cache:';
const prefixes = [cachePrefix, cachePrefix, 'session:'];
/** The cache holds a few large hashes, and each phase writes enough filler values to evict all that it held before. */
const cacheBytes = 30_000;
const fillers = 40;
const filler = 'x'.repeat(1_200);
const phaseMicros = 12 * second;
const sessionsPerPhase = 24;

export const longOutage: Scenario = { name: 'long-outage', rarePaths, adaptPlan, play };

/** Keeps the clocks right, since deletes must get later timestamps than their writes. A machine may lose its disk if the quorum allows. */
function adaptPlan(basePlan: SwarmPlan): SwarmPlan {
  const { upgradedAtMicros: _, ...plan } = withFastTombstoneGc(basePlan);
  const frailNodes = basePlan.frailNodes > 0 || plan.workers > 1 ? frailNodesMax(plan.quorum) : 0;
  const faults = {
    ...plan.faults,
    clockJumps: false,
    clockSteps: false,
    clockStepsOfAll: false,
    emptyDisks: frailNodes > 0,
  };
  return { ...plan, scenario: 'long-outage', timing: { ...plan.timing, floorMs: 2_000 }, frailNodes, faults };
}

async function play({ world, plan, openStore }: ScenarioRun): Promise<ScenarioReport> {
  const caches = [{ prefix: cachePrefix, bytes: cacheBytes }, ...(mixedCacheConfig(plan).caches ?? [])];
  const cluster = createPlannedCluster(world, plan, openStore, { caches });
  const context = { world, cluster, plan };
  const mixed = new MixedLoad(context);
  const load = new SessionLoad(context);
  await cluster.startAll(startTimeoutMicros);
  const faults = await workUnderFaults(context, () => mixed.runAlongside(() => load.send()));
  await cluster.startAll(startTimeoutMicros);
  await runOutage(context, load);
  const errors = await awaitQuiescence(context);
  const { all } = load.sessions;
  return {
    violations: [
      ...toViolations('outages-leave-nothing-behind', errors),
      ...(await load.sessions.check(load.clients, (key) => key.startsWith(cachePrefix))),
      ...(errors.length === 0 ? await mixed.check() : []),
    ],
    operations: all.length,
    acknowledged: all.filter(({ state }) => state !== 'uncertain').length,
    faults,
  };
}

async function runOutage(context: ScenarioContext, load: SessionLoad): Promise<void> {
  const { world, cluster, plan } = context;
  const random = world.random.fork('outage');
  const machines = plan.nodes / plan.workers;
  const count = Math.min(machines - 1, random.pick([1, 1, machines, random.between(1, machines)]));
  const downNodes = cluster.nodes.slice(plan.nodes - count * plan.workers);
  world.note(`an outage of [${downNodes.map(({ id }) => id).join()}] begins`);
  for (const node of downNodes) node.crash({ kind: 'powerLost', unsynced: 'lose' });
  await load.send();
  await Promise.all([load.send(), random.below(3) === 0 ? undefined : backUpAndMerge(context, load, random)]);
  const length = random.pick(['seconds', 'minutes', 'hours', 'hours'] as const);
  world.coverage.count(`outage.${length}`);
  if (length === 'minutes') await world.sleep(random.between(60, 180) * second);
  if (length === 'hours') {
    // Simulating hours of heartbeats would take too long, so only the wall clocks advance.
    const byMs = random.between(hourMs, 48 * hourMs);
    for (const { hardware } of cluster.nodes) hardware.jump(byMs);
    await world.sleep(5 * second);
  }
  if (plan.frailNodes > 0 && random.below(4) !== 0) {
    world.coverage.count('outage.disk-lost');
    for (const node of selectFrailNodes(cluster.nodes, plan)) node.replaceDisk();
  }
  world.note('the outage ends');
}

async function backUpAndMerge(
  context: ScenarioContext,
  { sessions }: SessionLoad,
  random: SimRandom,
): Promise<void> {
  const { world } = context;
  await world.sleep(random.between(phaseMicros / 2, phaseMicros));
  const startedAtMicros = world.scheduler.nowMicros;
  const keys = new Set(sessions.all.map(({ key }) => key));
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
  for (const session of sessions.all) {
    if (session.state === 'deleted' && (session.deletedAtMicros ?? 0) > startedAtMicros)
      session.state = 'uncertain';
  }
}

class SessionLoad {
  readonly sessions = new Sessions();
  readonly clients: MixedCluster;
  readonly #random: SimRandom;

  constructor(context: ScenarioContext) {
    this.clients = connectClients(context, { stream: 'session clients', avoidsDownNodes: true });
    this.#random = context.world.random.fork('sessions');
  }

  /** Runs one phase of sessions and filler values. */
  async send(): Promise<void> {
    const { clients, sessions } = this;
    const runSession = async (): Promise<void> => {
      await clients.sleep(this.#random.below(phaseMicros / 2));
      await sessions.runSession(clients, this.#random.pick(prefixes), this.#random);
    };
    const fill = async (_: unknown, at: number): Promise<void> => {
      await clients.sleep(Math.floor((at * phaseMicros) / fillers));
      await clients.redis([['SET', `${cachePrefix}filler-${at}`, filler]]);
    };
    await Promise.all([
      ...Array.from({ length: sessionsPerPhase }, runSession),
      ...Array.from({ length: fillers }, fill),
    ]);
  }
}
