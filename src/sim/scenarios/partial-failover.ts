/**
 * Scenario: Redis clients in two regions, while faults strike in both. The link fails, and `us` takes over two key prefixes by force, one
 * after the other. Only clients of `eu` append to the lists under those prefixes, during the partition and after it. Clients of `us` run
 * updates that change nothing. Meanwhile clients of both regions keep active-active sessions (`sessions.ts`).
 *
 * At the end each list must hold every acknowledged entry once, in order, and no deleted session may have returned.
 */

import type { Violation } from '../checkers/broken-promise.ts';
import { History } from '../clients/history.ts';
import { outcomeOf, type MixedCluster } from '../clients/mixed-client.ts';
import { Sessions } from '../clients/sessions.ts';
import { SimClient } from '../clients/sim-client.ts';
import type { SimRandom } from '../kernel/sim-random.ts';
import { withMajorityReads, type SwarmPlan } from '../plans/swarm-plan.ts';
import type { SimCluster } from '../sim-cluster.ts';
import { connectClients } from './mixed-load.ts';
import type { Scenario, ScenarioReport, ScenarioRun } from './scenario.ts';
import { TwoRegions } from './two-regions.ts';
import { brokenBy } from './under-faults.ts';

const rarePaths = ['failover.second-prefix', 'failover.sessions'];

const second = 1_000_000;
const durationMicros = 30 * second;
const prefixes = ['order:', 'cart:'];
/** The lists, each with its client's longest pause between appends. */
const lists = [
  { key: 'order:busy', pauseMicrosMax: second / 2 },
  { key: 'order:quiet', pauseMicrosMax: 10 * second },
  { key: 'cart:quiet', pauseMicrosMax: 6 * second },
];
const sessionPrefix = 'session:';
const sessionCount = 30;
const triesMax = 40;
const retryMicros = second / 2;
const settledWithinMicros = 60 * second;

export const partialFailover: Scenario = { name: 'partial-failover', rarePaths, planFrom, play };

/** Keeps the clocks right, because a region can take over keys only once its clocks have passed their timestamps. */
function planFrom(drawn: SwarmPlan): SwarmPlan {
  const { upgradedAtMicros: _, ...plan } = withMajorityReads(drawn);
  const timing = { ...plan.timing, requestTimeoutMs: Math.min(plan.timing.requestTimeoutMs, 1_000) };
  const faults = { ...plan.faults, clockJumps: false, clockSteps: false, clockStepsOfAll: false };
  return { ...plan, scenario: 'partial-failover', timing, faults };
}

async function play(run: ScenarioRun): Promise<ScenarioReport> {
  const { world, plan } = run;
  const stage = new TwoRegions(run);
  const { eu, us, random } = stage;
  const inEu = connectClients({ world, plan, cluster: eu }, { stream: 'clients of eu' });
  const inUs = connectClients({ world, plan, cluster: us }, { stream: 'clients of us' });
  const troubles = await stage.meet();
  const sessions = new Sessions();
  const isFree = await makeActiveActive(run, stage);
  if (isFree) world.sometimes.count('failover.sessions');
  const keepSession = async (): Promise<void> => {
    await world.sleep(random.below(durationMicros));
    await sessions.liveInRegions([inEu, inUs], sessionPrefix, random);
  };
  const writers = lists.map((list) => new ListWriter(list, random.fork(list.key)));
  const faults = await stage.underFaults(
    () =>
      Promise.all([
        failOver(run, stage),
        ...writers.flatMap((writer) => [writer.append(inEu), writer.changeNothing(inUs)]),
        ...Array.from({ length: isFree ? sessionCount : 0 }, keepSession),
      ]),
    { hasCuts: false },
  );
  troubles.push(...(await stage.rest()), ...(await untilReconciled(stage)));
  return {
    broken: [
      ...brokenBy('failovers-come-to-rest', troubles),
      ...(await Promise.all(writers.map((writer) => writer.judge(inUs)))).flat(),
      ...(await sessions.judge(inEu, () => false)),
      ...(await stage.mixed.judge()),
    ],
    operations: sessions.all.length + writers.reduce((sum, { sent }) => sum + sent, 0),
    acknowledged: writers.reduce((sum, { acknowledged }) => sum + acknowledged.length, 0),
    faults,
  };
}

/** Changes the home of a prefix through some node of `cluster`, with retries. Resolves to whether that succeeded. */
async function changeHome(
  { world }: ScenarioRun,
  cluster: SimCluster,
  [prefix, home]: readonly [prefix: string, home: 'us' | 'any'],
): Promise<boolean> {
  const random = world.random.fork(`home of ${prefix}`);
  const client = new SimClient({ world, history: new History(), random });
  for (let tries = 0; tries < triesMax; tries++) {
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

async function makeActiveActive(run: ScenarioRun, { eu, us }: TwoRegions): Promise<boolean> {
  const key = new TextEncoder().encode(sessionPrefix);
  const isFree = (): boolean =>
    [...eu.nodes, ...us.nodes].every(({ api }) => api?.isActiveActive(key) === true && api.readiness().read);
  return (
    (await changeHome(run, eu, [sessionPrefix, 'any'])) && (await eu.waitUntil(isFree, settledWithinMicros))
  );
}

async function failOver(run: ScenarioRun, stage: TwoRegions): Promise<void> {
  const { world } = run;
  const random = stage.random.fork('failover');
  await world.sleep(random.between(second, 8 * second));
  stage.cut();
  for (const prefix of prefixes) {
    const isTaken = await changeHome(run, stage.us, [prefix, 'us']);
    if (isTaken && prefix !== prefixes[0]) world.sometimes.count('failover.second-prefix');
    await world.sleep(random.skewed(0, 5 * second));
  }
  stage.mend();
}

/** Waits until the failovers are reconciled, and both regions hold the same versions. */
async function untilReconciled(stage: TwoRegions): Promise<readonly string[]> {
  const nodes = [...stage.eu.nodes, ...stage.us.nodes];
  const isDone = (): boolean => {
    const homes = nodes.map(({ api }) => JSON.stringify(api?.members.record.regions?.homes));
    return new Set(homes).size === 1 && !/isReconciling|filling/.test(homes.join()) && stage.areEqual();
  };
  return (await stage.eu.waitUntil(isDone, settledWithinMicros, retryMicros))
    ? []
    : ['the regions did not converge'];
}

class ListWriter {
  sent = 0;
  readonly acknowledged: number[] = [];
  readonly #list: (typeof lists)[number];
  readonly #random: SimRandom;

  constructor(list: (typeof lists)[number], random: SimRandom) {
    this.#list = list;
    this.#random = random;
  }

  append(cluster: MixedCluster): Promise<void> {
    return this.#repeat(cluster, this.#list.pauseMicrosMax, async () => {
      const id = ++this.sent;
      if (outcomeOf(await cluster.redis([['RPUSH', this.#list.key, String(id)]])) === 'acknowledged')
        this.acknowledged.push(id);
    });
  }

  changeNothing(cluster: MixedCluster): Promise<void> {
    return this.#repeat(cluster, 4 * second, () => cluster.redis([['LREM', this.#list.key, '0', 'absent']]));
  }

  async #repeat(
    { nowMicros, sleep }: MixedCluster,
    pauseMicrosMax: number,
    request: () => Promise<unknown>,
  ): Promise<void> {
    for (const endMicros = nowMicros() + durationMicros; nowMicros() < endMicros;) {
      await sleep(this.#random.between(1, pauseMicrosMax));
      await request();
    }
  }

  async judge(cluster: MixedCluster): Promise<readonly Violation[]> {
    const { key } = this.#list;
    const reply = await cluster.redis([['LRANGE', key, '0', '-1']]);
    const ids = Array.isArray(reply) ? reply.map(Number) : [];
    if (ids.filter((id) => this.acknowledged.includes(id)).join() === this.acknowledged.join()) return [];
    const message = `the acknowledged entries are [${this.acknowledged.join(' ')}], but the list is ${JSON.stringify(reply)}`;
    return [{ guarantee: 'failovers-apply-unreplicated-writes', key, message }];
  }
}
