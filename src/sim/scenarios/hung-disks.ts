/**
 * Scenario: the disk of one node, or of every node, stops responding for a while, and then recovers. Redis clients read and write shared keys
 * throughout: one follows the sentinels, one stays with the hung node, and one with another node.
 *
 * The clients must make progress (`clients-make-progress.ts`), and their counter must hold every acknowledged increment and no refused one.
 * After the hang, clients that resend push jobs through the hung node, and no job may be queued twice.
 */

import { checkClientsMakeProgress, stepDownMsMax, type Routing } from '../checkers/clients-make-progress.ts';
import { JobProducers } from '../clients/job-producers.ts';
import { RoutedClients, sharedKeyCommands } from '../clients/routed-clients.ts';
import { hangScopes } from '../disk/disk-hang.ts';
import { createPlannedCluster } from '../plans/planned-cluster.ts';
import type { SimNode } from '../sim-node.ts';
import { toViolations } from './fault-phase.ts';
import { healthyPipelines, startCluster } from './pipelines.ts';
import { awaitQuiescence } from './quiescence.ts';
import type { Scenario, ScenarioReport, ScenarioRun } from './scenario.ts';

const pauseMicrosMax = 300_000;
const routingPollMicros = 500_000;
/** Long enough for a recovered node to disconnect its clients several times. */
const afterHangMicros = 1_500_000;
/**
 * The longest wait for a reply, in request timeouts. An atomic update can take 1.5 timeouts, including the time to learn its outcome. It may
 * be queued behind another client's update of its key, which can take as long.
 */
const replyTimeoutsMax = 3;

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
  const clients = new RoutedClients(world, cluster, {
    commands: sharedKeyCommands,
    pauseMicrosMax,
    onsetMicros: world.scheduler.nowMicros + warmUpMicros,
  });
  const master = (await clients.findMaster()) ?? random.pick(cluster.nodes);
  const machineOf = (node: SimNode): number => Math.floor(cluster.nodes.indexOf(node) / plan.workers);
  const victim = random.pick([master, random.pick(cluster.nodes)]);
  const workers = cluster.nodes.filter((node) => machineOf(node) === machineOf(victim));
  const other = random.pick(cluster.nodes.filter((node) => !workers.includes(node)));
  const work = Promise.all([
    clients.run('sentinel'),
    clients.run('faulty node', random.pick(workers)),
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
