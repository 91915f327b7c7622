/**
 * Scenario: the disk of one node, or of every node, stops responding for a while, and then recovers. Redis clients read and write shared keys
 * throughout: one follows the sentinels, one stays with the hung node, and one with another node.
 *
 * The clients must make progress (`clients-make-progress.ts`), and their counter must hold every acknowledged increment and no refused one.
 * After the hang, clients that resend push jobs through the hung node, and no job may be queued twice.
 */

import {
  checkClientsMakeProgress,
  stepDownMsMax,
  type Routing,
  type TimedRequest,
} from '../checkers/clients-make-progress.ts';
import { JobProducers } from '../clients/job-producers.ts';
import { findErrorText, type RedisCommand, type SimRedisClient } from '../clients/sim-redis-client.ts';
import { SimRedis } from '../clients/sim-redis.ts';
import { hangScopes } from '../disk/disk-hang.ts';
import { createPlannedCluster } from '../plans/planned-cluster.ts';
import type { SimNode } from '../sim-node.ts';
import { toViolations, type ScenarioContext } from './fault-phase.ts';
import { healthyPipelines, startCluster } from './pipelines.ts';
import { awaitQuiescence } from './quiescence.ts';
import type { Scenario, ScenarioReport, ScenarioRun } from './scenario.ts';

const pauseMicrosMax = 300_000;
const routingPollMicros = 500_000;
/** Long enough for a recovered node to disconnect its clients several times. */
const afterHangMicros = 1_500_000;
/** An atomic update gets half a timeout more to learn its outcome, and may first wait that long for another client's update of its key. */
const replyTimeoutsMax = 3;

const commands: readonly RedisCommand[] = [
  ['INCR', 'counter'],
  ['GET', 'counter'],
  ['SET', 'plain', 'x'],
  ['GET', 'plain'],
  ['MSET', 'left', 'x', 'right', 'y'],
  ['MGET', 'left', 'right'],
  ['DEL', 'left'],
  ['SET', 'lock', 'x', 'NX', 'PX', '500'],
  ['RPUSH', '{jobs}waiting', 'x'.repeat(200)],
  ['LMOVE', '{jobs}waiting', 'done', 'LEFT', 'RIGHT'],
  ['LRANGE', '{jobs}waiting', '0', '-1'],
];

export const hungDisks: Scenario = {
  name: 'hung-disks',
  coveragePoints: ['hung-disks.one', 'hung-disks.all', 'disk.hung'],
  adaptPlan: (basePlan, random) => ({
    ...healthyPipelines.adaptPlan(basePlan, random),
    scenario: 'hung-disks',
  }),
  runScenario,
};

async function runScenario({ world, plan, openStore }: ScenarioRun): Promise<ScenarioReport> {
  const cluster = createPlannedCluster(world, plan, openStore, { groups: ['{}'] });
  const context = { world, cluster, plan };
  const random = world.random.fork('hang');
  const errors = (await startCluster(context)) ? [] : ['the cluster did not become ready'];
  const warmUpMicros = random.between(2_000_000, 4_000_000);
  const clients = new Clients(context, world.scheduler.nowMicros + warmUpMicros);
  const master = (await clients.findMaster()) ?? random.pick(cluster.nodes);
  const machineOf = (node: SimNode): number => Math.floor(cluster.nodes.indexOf(node) / plan.workers);
  const victim = random.pick([master, random.pick(cluster.nodes)]);
  const workers = cluster.nodes.filter((node) => machineOf(node) === machineOf(victim));
  const other = random.pick(cluster.nodes.filter((node) => !workers.includes(node)));
  const work = Promise.all([
    clients.run('sentinel'),
    clients.run('hung node', random.pick(workers)),
    clients.run('other node', other),
  ]);
  await world.sleep(warmUpMicros);

  const [hangsAll, scope, hangMs] = [
    random.below(4) === 0,
    random.pick(hangScopes),
    // After a short hang, the node commits writes again while it still disconnects its clients.
    stepDownMsMax + random.pick([-1_000, random.between(2_000, 10_000)]),
  ];
  world.coverage.count(hangsAll ? 'hung-disks.all' : 'hung-disks.one');
  const before = await clients.readRouting();
  for (const { diskHang } of hangsAll ? cluster.nodes : workers) diskHang.begin(scope);
  const during: Routing[] = [];
  for (; clients.nowMs < hangMs; await world.sleep(routingPollMicros))
    during.push(await clients.readRouting());
  const producers = new JobProducers(world, () => clients.connect(victim));
  for (const { diskHang } of cluster.nodes) diskHang.end();
  clients.stop();
  await world.sleep(afterHangMicros);
  await Promise.all([work, producers.stop()]);

  errors.push(...(await awaitQuiescence(context)));
  const { requests } = clients;
  return {
    violations: [
      ...toViolations('changes-come-to-rest', errors),
      ...toViolations('acknowledged-writes-survive', await clients.checkCounter(victim)),
      ...toViolations('acknowledged-writes-survive', await producers.check()),
      ...checkClientsMakeProgress({
        ...{ requests, before, during, after: await clients.readRouting() },
        hung: hangsAll ? 'all' : workers.map(({ id }) => id),
        replyMsMax: replyTimeoutsMax * plan.timing.requestTimeoutMs,
      }),
    ],
    operations: requests.length,
    acknowledged: requests.filter(({ error }) => error === undefined).length,
    faults: 1,
  };
}

class Clients {
  readonly requests: TimedRequest[] = [];
  readonly #context: ScenarioContext;
  readonly #redis: SimRedis;
  readonly #hangAtMicros: number;
  #isStopped = false;

  constructor(context: ScenarioContext, hangAtMicros: number) {
    this.#context = context;
    this.#hangAtMicros = hangAtMicros;
    this.#redis = new SimRedis(context.world);
    this.#redis.startAll(context.cluster.nodes);
  }

  /** The time since the start of the hang. */
  get nowMs(): number {
    return Math.round((this.#context.world.scheduler.nowMicros - this.#hangAtMicros) / 1_000);
  }

  /** Sends one command after another. Without `fixedNode`, asks for the master, and like most libraries only after a disconnect. */
  async run(route: TimedRequest['route'], fixedNode?: SimNode): Promise<void> {
    const { world } = this.#context;
    const random = world.random.fork(route);
    let client: SimRedisClient | undefined;
    for (; !this.#isStopped; await world.sleep(random.between(1, pauseMicrosMax))) {
      if (client?.isClosed !== false) {
        const node = fixedNode ?? (await this.findMaster());
        client = node && this.#redis.connect(node);
      }
      const [command, startMs] = [random.pick(commands), this.nowMs];
      const error = client === undefined ? 'no master' : findErrorText(await client.call(command));
      this.requests.push({ route, name: command.slice(0, 2).join(' '), startMs, endMs: this.nowMs, error });
    }
    client?.close();
  }

  connect(node: SimNode): SimRedisClient | undefined {
    return this.#redis.connect(node);
  }

  stop(): void {
    this.#isStopped = true;
  }

  async findMaster(sentinel = this.#context.cluster.nodes[0]): Promise<SimNode | undefined> {
    const reply =
      sentinel && (await this.#callOnce(sentinel, ['SENTINEL', 'GET-MASTER-ADDR-BY-NAME', 'mymaster']));
    return this.#context.cluster.nodes.find(({ id }) => Array.isArray(reply) && reply[0] === id);
  }

  async readRouting(): Promise<Routing> {
    const { nodes } = this.#context.cluster;
    const atMs = this.nowMs;
    const listIds = (isListed: (node: SimNode) => boolean): string[] =>
      nodes.filter(isListed).map(({ id }) => id);
    const masters = await Promise.all(nodes.map((node) => this.findMaster(node)));
    const slotMaps = await Promise.all(nodes.map((node) => this.#callOnce(node, ['CLUSTER', 'SLOTS'])));
    const hosts = new Set(slotMaps.flat(3));
    return {
      atMs,
      masters: listIds((node) => masters.includes(node)),
      slotOwners: listIds(({ id }) => hosts.has(id)),
      readyNodes: listIds(({ api }) => api?.master.unhealthyReason() === undefined),
    };
  }

  async checkCounter(node: SimNode): Promise<string[]> {
    const increments = this.requests.filter(({ name }) => name === 'INCR counter');
    const countMin = increments.filter(({ error }) => error === undefined).length;
    const countMax = countMin + increments.filter(({ error }) => error?.startsWith('UNKNOWN')).length;
    const count = Number(await this.#callOnce(node, ['INCRBY', 'counter', '0']));
    return count >= countMin && count <= countMax
      ? []
      : [`the counter is ${count}, not ${countMin} to ${countMax}`];
  }

  async #callOnce(node: SimNode, command: RedisCommand): Promise<unknown> {
    const client = this.#redis.connect(node);
    const reply = await client?.call(command);
    client?.close();
    return reply;
  }
}
