/**
 * Scenario: Redis clients in two regions, while faults strike in both. The link fails, and `us` takes over two key prefixes by force, one
 * after the other. Only clients of `eu` append to the lists under those prefixes, during the partition and after it. Clients of `us` run
 * updates that change nothing. Meanwhile clients of both regions keep active-active sessions (`session-workload.ts`). In most runs, both
 * regions also write the same keys during the partition (`conflict-workload.ts`), and these keys change their home again soon after it.
 *
 * At the end each list must hold every acknowledged entry once, in order, and no deleted session may have returned.
 */

import type { Violation } from '../checkers/violation.ts';
import { ConflictWorkload } from '../clients/conflict-workload.ts';
import { History } from '../clients/history.ts';
import { classifyReply, type MixedCluster } from '../clients/mixed-client.ts';
import { SessionWorkload } from '../clients/session-workload.ts';
import { SimClient } from '../clients/sim-client.ts';
import type { SimRandom } from '../kernel/sim-random.ts';
import { withMajorityReads, type SwarmPlan } from '../plans/swarm-plan.ts';
import type { SimCluster } from '../sim-cluster.ts';
import { connectClients } from './mixed-load.ts';
import type { Scenario, ScenarioReport, ScenarioRun } from './scenario.ts';
import { RegionPair } from './region-pair.ts';
import { toViolations } from './fault-phase.ts';

const coveragePoints = ['failover.second-prefix', 'failover.sessions', 'failover.moved-again'];

const second = 1_000_000;
const durationMicros = 30 * second;
const prefixes = ['order:', 'cart:'];
/** The lists, each with its client's longest pause between appends. */
const lists = [
  { key: 'order:busy', pauseMicrosMax: second / 2 },
  { key: 'order:quiet', pauseMicrosMax: 10 * second },
  { key: 'cart:quiet', pauseMicrosMax: 6 * second },
];
const conflictPrefix = 'order:conflict:';
const sessionPrefix = 'session:';
const sessionCount = 30;
const attemptsMax = 40;
const retryMicros = second / 2;
const finalReadAttemptsMax = 10;
const convergeTimeoutMicros = 60 * second;

export const partialFailover: Scenario = { name: 'partial-failover', coveragePoints, adaptPlan, runScenario };

/** Keeps the clocks right, because a region can take over keys only once its clocks have passed their timestamps. */
function adaptPlan(basePlan: SwarmPlan): SwarmPlan {
  const { upgradedAtMicros: _, ...plan } = withMajorityReads(basePlan);
  const timing = { ...plan.timing, requestTimeoutMs: Math.min(plan.timing.requestTimeoutMs, 1_000) };
  const faults = { ...plan.faults, clockJumps: false, clockSteps: false, clockStepsOfAll: false };
  return { ...plan, scenario: 'partial-failover', timing, faults };
}

async function runScenario(run: ScenarioRun): Promise<ScenarioReport> {
  const { world, plan } = run;
  const regionPair = new RegionPair(run);
  const { eu, us, random } = regionPair;
  const euClients = connectClients({ world, plan, cluster: eu }, { randomLabel: 'clients of eu' });
  const usClients = connectClients({ world, plan, cluster: us }, { randomLabel: 'clients of us' });
  const errors = await regionPair.link();
  const sessionWorkload = new SessionWorkload();
  const isActiveActive = await makeActiveActive(run, regionPair);
  if (isActiveActive) world.coverage.count('failover.sessions');
  const runSession = async (): Promise<void> => {
    await world.sleep(random.below(durationMicros));
    await sessionWorkload.runMultiRegionSession([euClients, usClients], sessionPrefix, random);
  };
  const writers = lists.map((list) => new ListWriter(list, random.fork(list.key)));
  const conflictWorkload = new ConflictWorkload(conflictPrefix, {
    newHome: usClients,
    formerHome: euClients,
  });
  const runFailover = async (): Promise<void> => {
    await failOver(run, regionPair);
    if (random.fork('conflicts').below(4) === 0) regionPair.heal();
    else await healAfterConflicts(run, regionPair, conflictWorkload);
  };
  const faultCount = await regionPair.runUnderFaults(
    () =>
      Promise.all([
        runFailover(),
        ...writers.flatMap((writer) => [writer.runAppends(euClients), writer.runNoOpUpdates(usClients)]),
        ...Array.from({ length: isActiveActive ? sessionCount : 0 }, runSession),
      ]),
    { hasPartitions: false },
  );
  errors.push(...(await regionPair.awaitQuiescence()), ...(await waitForReconciliation(regionPair)));
  return {
    violations: [
      ...toViolations('failovers-come-to-rest', errors),
      ...(await Promise.all(writers.map((writer) => writer.check(usClients)))).flat(),
      ...(await sessionWorkload.check(euClients, () => false)),
      ...(await conflictWorkload.check()),
      ...(await regionPair.mixedLoad.check()),
    ],
    operations: sessionWorkload.sessions.length + writers.reduce((sum, { sentCount }) => sum + sentCount, 0),
    acknowledged: writers.reduce((sum, { acknowledgedIds }) => sum + acknowledgedIds.length, 0),
    faults: faultCount,
  };
}

/** Changes the home of a prefix through some node of `cluster`, with retries. Resolves to whether that succeeded. */
async function changeHome(
  { world }: ScenarioRun,
  cluster: SimCluster,
  [prefix, home]: readonly [prefix: string, home: 'us' | 'eu' | 'any'],
): Promise<boolean> {
  const random = world.random.fork(`home of ${prefix}`);
  const client = new SimClient({ world, history: new History(), random });
  for (let attempt = 0; attempt < attemptsMax; attempt++) {
    const { kind } = await client.call(random.pick(cluster.nodes), (api) =>
      api.members.regions.moveKeys(new Map([[prefix, home]]), { acceptLoss: home === 'us' }).then(
        () => ({ kind: 'changed' }),
        () => ({ kind: 'refused' }),
      ),
    );
    if (kind === 'changed') return true;
    await world.sleep(retryMicros);
  }
  return false;
}

async function makeActiveActive(run: ScenarioRun, { eu, us }: RegionPair): Promise<boolean> {
  const key = new TextEncoder().encode(sessionPrefix);
  const isActiveActive = (): boolean =>
    [...eu.nodes, ...us.nodes].every(({ api }) => api?.isActiveActive(key) === true && api.readiness().read);
  return (
    (await changeHome(run, eu, [sessionPrefix, 'any'])) &&
    (await eu.waitUntil(isActiveActive, convergeTimeoutMicros))
  );
}

async function failOver(run: ScenarioRun, regionPair: RegionPair): Promise<void> {
  const { world } = run;
  const random = regionPair.random.fork('failover');
  await world.sleep(random.between(second, 8 * second));
  regionPair.partition();
  for (const prefix of prefixes) {
    const didFailOver = await changeHome(run, regionPair.us, [prefix, 'us']);
    if (didFailOver && prefix !== prefixes[0]) world.coverage.count('failover.second-prefix');
    await world.sleep(random.skewed(0, 5 * second));
  }
}

/**
 * Runs the conflicting writes while all replicas of a partition are cut off from the rest of their region, which then stores only hints.
 * Then heals the link while nodes that may hold those hints are cut off, and changes the keys' home again.
 */
async function healAfterConflicts(
  run: ScenarioRun,
  regionPair: RegionPair,
  workload: ConflictWorkload,
): Promise<void> {
  const { world, plan } = run;
  const { eu, us } = regionPair;
  const random = regionPair.random.fork('hints');
  const { nodes, network, placement } = random.pick([us, us, eu]);
  const targetIds = placement.replicaIds(random.below(plan.partitions));
  const connectedIds = nodes.map(({ id }) => id).filter((id) => !targetIds.includes(id));
  const holderIds = connectedIds.slice(0, plan.quorum.w);
  const otherIds = [...targetIds, ...connectedIds.slice(holderIds.length)];
  network.partition(targetIds, connectedIds);
  await workload.run(random);
  network.rejoin(targetIds, connectedIds);
  network.partition(holderIds, otherIds);
  regionPair.heal();
  const [didMove] = await Promise.all([
    changeHome(run, us, [conflictPrefix, random.pick(['any', 'eu'] as const)]),
    world.sleep(random.between(5 * second, 15 * second)).then(() => network.rejoin(holderIds, otherIds)),
  ]);
  if (didMove) world.coverage.count('failover.moved-again');
}

/** Waits until the failovers are reconciled, and both regions hold the same versions. */
async function waitForReconciliation(regionPair: RegionPair): Promise<readonly string[]> {
  const nodes = [...regionPair.eu.nodes, ...regionPair.us.nodes];
  const isDone = (): boolean => {
    // Faults may have kept the initial sync from finishing until now.
    if (nodes.some(({ api }) => api?.readiness().read !== true)) return false;
    const homes = nodes.map(({ api }) => JSON.stringify(api?.members.record.regions?.homes));
    return (
      new Set(homes).size === 1 &&
      !/isReconciling|ending|stopped|filling/.test(homes.join()) &&
      regionPair.areInSync()
    );
  };
  return (await regionPair.eu.waitUntil(isDone, convergeTimeoutMicros, retryMicros))
    ? []
    : ['the regions did not converge'];
}

class ListWriter {
  sentCount = 0;
  readonly acknowledgedIds: number[] = [];
  readonly #list: (typeof lists)[number];
  readonly #random: SimRandom;

  constructor(list: (typeof lists)[number], random: SimRandom) {
    this.#list = list;
    this.#random = random;
  }

  runAppends(cluster: MixedCluster): Promise<void> {
    return this.#repeat(cluster, this.#list.pauseMicrosMax, async () => {
      const id = ++this.sentCount;
      if (classifyReply(await cluster.sendRedis([['RPUSH', this.#list.key, String(id)]])) === 'acknowledged')
        this.acknowledgedIds.push(id);
    });
  }

  runNoOpUpdates(cluster: MixedCluster): Promise<void> {
    return this.#repeat(cluster, 4 * second, () =>
      cluster.sendRedis([['LREM', this.#list.key, '0', 'absent']]),
    );
  }

  async #repeat(
    { nowMicros, sleep }: MixedCluster,
    pauseMicrosMax: number,
    send: () => Promise<unknown>,
  ): Promise<void> {
    for (const endMicros = nowMicros() + durationMicros; nowMicros() < endMicros;) {
      await sleep(this.#random.between(1, pauseMicrosMax));
      await send();
    }
  }

  async check(cluster: MixedCluster): Promise<readonly Violation[]> {
    const { key } = this.#list;
    let reply: unknown;
    // The plan may make memory scarce, which can refuse this read too.
    for (let attempt = 0; attempt < finalReadAttemptsMax && !Array.isArray(reply); attempt++) {
      reply = await cluster.sendRedis([['LRANGE', key, '0', '-1']]);
    }
    const ids = Array.isArray(reply) ? reply.map(Number) : [];
    if (ids.filter((id) => this.acknowledgedIds.includes(id)).join() === this.acknowledgedIds.join())
      return [];
    const message = `the acknowledged entries are [${this.acknowledgedIds.join(' ')}], but the list is ${JSON.stringify(reply)}`;
    return [{ guarantee: 'failovers-apply-unreplicated-writes', key, message }];
  }
}
