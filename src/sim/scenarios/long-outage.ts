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
import { plannedCluster } from '../plans/planned-cluster.ts';
import { frailAmong, frailNodesMax, type SwarmPlan } from '../plans/swarm-plan.ts';
import { mergeBackup, takeBackup } from '../sim-backup.ts';
import { withFloors } from './deletes-stay.ts';
import { connectClients, mixedCaches, MixedLoad } from './mixed-load.ts';
import { rest } from './rest.ts';
import type { Scenario, ScenarioReport, ScenarioRun } from './scenario.ts';
import { brokenBy, startWithinMicros, workUnderFaults, type Stage } from './under-faults.ts';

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

export const longOutage: Scenario = { name: 'long-outage', rarePaths, planFrom, play };

/** Keeps the clocks right, since deletes must get later timestamps than their writes. A machine may lose its disk if the quorum allows. */
function planFrom(drawn: SwarmPlan): SwarmPlan {
  const { upgradedAtMicros: _, ...plan } = withFloors(drawn);
  const frailNodes = drawn.frailNodes > 0 || plan.workers > 1 ? frailNodesMax(plan.quorum) : 0;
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
  const caches = [{ prefix: cachePrefix, bytes: cacheBytes }, ...(mixedCaches(plan).caches ?? [])];
  const cluster = plannedCluster(world, plan, openStore, { caches });
  const stage = { world, cluster, plan };
  const mixed = new MixedLoad(stage);
  const load = new SessionLoad(stage);
  await cluster.startAll(startWithinMicros);
  const faults = await workUnderFaults(stage, () => mixed.beside(() => load.send()));
  await cluster.startAll(startWithinMicros);
  await outage(stage, load);
  const troubles = await rest(stage);
  const { all } = load.sessions;
  return {
    broken: [
      ...brokenBy('outages-leave-nothing-behind', troubles),
      ...(await load.sessions.judge(load.clients, (key) => key.startsWith(cachePrefix))),
      ...(troubles.length === 0 ? await mixed.judge() : []),
    ],
    operations: all.length,
    acknowledged: all.filter(({ state }) => state !== 'uncertain').length,
    faults,
  };
}

async function outage(stage: Stage, load: SessionLoad): Promise<void> {
  const { world, cluster, plan } = stage;
  const random = world.random.fork('outage');
  const machines = plan.nodes / plan.workers;
  const count = Math.min(machines - 1, random.pick([1, 1, machines, random.between(1, machines)]));
  const away = cluster.nodes.slice(plan.nodes - count * plan.workers);
  world.note(`an outage of [${away.map(({ id }) => id).join()}] begins`);
  for (const node of away) node.crash({ kind: 'powerLost', unsynced: 'lose' });
  await load.send();
  await Promise.all([load.send(), random.below(3) === 0 ? undefined : backUpAndMerge(stage, load, random)]);
  const length = random.pick(['seconds', 'minutes', 'hours', 'hours'] as const);
  world.sometimes.count(`outage.${length}`);
  if (length === 'minutes') await world.sleep(random.between(60, 180) * second);
  if (length === 'hours') {
    // Simulating hours of heartbeats would take too long, so only the wall clocks advance.
    const byMs = random.between(hourMs, 48 * hourMs);
    for (const { hardware } of cluster.nodes) hardware.jump(byMs);
    await world.sleep(5 * second);
  }
  if (plan.frailNodes > 0 && random.below(4) !== 0) {
    world.sometimes.count('outage.disk-lost');
    for (const node of frailAmong(cluster.nodes, plan)) node.replaceDisk();
  }
  world.note('the outage ends');
}

async function backUpAndMerge(stage: Stage, { sessions }: SessionLoad, random: SimRandom): Promise<void> {
  const { world } = stage;
  await world.sleep(random.between(phaseMicros / 2, phaseMicros));
  const beganAtMicros = world.scheduler.nowMicros;
  const keys = new Set(sessions.all.map(({ key }) => key));
  const records = await takeBackup(stage);
  if (records === undefined) return;
  await world.sleep(random.skewed(0, 5 * second));
  const decoder = new TextDecoder();
  await mergeBackup(
    stage,
    records.filter(({ key }) => keys.has(decoder.decode(key))),
  );
  world.sometimes.count('outage.backup-merged');
  // A merge restores a key that was deleted after the backup began, once that delete's tombstone is gone.
  for (const session of sessions.all) {
    if (session.state === 'deleted' && (session.deletedAtMicros ?? 0) > beganAtMicros)
      session.state = 'uncertain';
  }
}

class SessionLoad {
  readonly sessions = new Sessions();
  readonly clients: MixedCluster;
  readonly #random: SimRandom;

  constructor(stage: Stage) {
    this.clients = connectClients(stage, { stream: 'session clients', avoidsDownNodes: true });
    this.#random = stage.world.random.fork('sessions');
  }

  /** Runs one phase of sessions and filler values. */
  async send(): Promise<void> {
    const { clients, sessions } = this;
    const live = async (): Promise<void> => {
      await clients.sleep(this.#random.below(phaseMicros / 2));
      await sessions.live(clients, this.#random.pick(prefixes), this.#random);
    };
    const fill = async (_: unknown, at: number): Promise<void> => {
      await clients.sleep(Math.floor((at * phaseMicros) / fillers));
      await clients.redis([['SET', `${cachePrefix}filler-${at}`, filler]]);
    };
    await Promise.all([
      ...Array.from({ length: sessionsPerPhase }, live),
      ...Array.from({ length: fillers }, fill),
    ]);
  }
}
