/**
 * Redis clients mix plain writes (some at `w=1`), deletes, expiries, appends, failing conditions, transactions, Lua scripts and
 * reads on the same keys, and contend for locks. Some keys are in groups, and some in a cache that renews and evicts.
 * Meanwhile nodes crash or lose their disks, and clocks and networks misbehave as the seed's plan says. Some nodes are cut off for seconds.
 *
 * In the end everything is repaired, and every key is read. Only what clients were told is judged:
 * `only-later-writes-win.ts` and `locks-exclude.ts`.
 */

import { latestLevel } from '../../core/ring/cluster-level.ts';
import type { NodeApi } from '../../replica/node-api.ts';
import { locksExclude } from '../checkers/locks-exclude.ts';
import { describeOperation, onlyLaterWritesWin } from '../checkers/only-later-writes-win.ts';
import { MixedClient, type MixedCluster } from '../clients/mixed-client.ts';
import { contendForLocks, readSettled, sendMixedRequests } from '../clients/mixed-workload.ts';
import { SimClient } from '../clients/sim-client.ts';
import { runCommands, SimRedis } from '../clients/sim-redis.ts';
import { plannedCluster } from '../plans/planned-cluster.ts';
import { losesDurableBytes, type SwarmPlan } from '../plans/swarm-plan.ts';
import { withFloors } from './deletes-stay.ts';
import { rest } from './rest.ts';
import type { Scenario, ScenarioReport, ScenarioRun } from './scenario.ts';
import { brokenBy, startWithinMicros, workUnderFaults, type StageWithClients } from './under-faults.ts';

const rarePaths = [
  'mixed.script',
  'mixed.transaction',
  'mixed.set-w1',
  'mixed.locks',
  'caches.kept',
  'caches.trimmed',
];

const second = 1_000_000;
const durationMicros = 20 * second;
const lockMicros = 4 * second;
const upgradedWithinMicros = 120 * second;
const cachePrefix = 'cache:';
const cacheBytes = 6_000;
/** Keys stay in the cache for about half of the run, and are renewed when they are read after a quarter. */
const fillers = 36;
const fillerBytes = 300;

const encoder = new TextEncoder();

export const mixedWrites: Scenario = { name: 'mixed-writes', rarePaths, planFrom, play };

/** Quorums stay as drawn. Plain writes are synced, and no disk is set back: its node would vote with forgotten promises. */
function planFrom(drawn: SwarmPlan): SwarmPlan {
  const { faults, workload } = drawn;
  const forgetsDeletes =
    workload.deletePerMillion === 0 &&
    drawn.frailNodes === 0 &&
    !faults.clockSteps &&
    !faults.clockStepsOfAll;
  return {
    ...drawn,
    scenario: 'mixed-writes',
    durability: { mode: 'always' },
    timing: forgetsDeletes ? withFloors(drawn).timing : drawn.timing,
    workload: { ...workload, keys: 60 },
    faults: { ...faults, oldDisks: false },
  };
}

async function play({ world, plan, openStore, history }: ScenarioRun): Promise<ScenarioReport> {
  const caches = [{ prefix: cachePrefix, bytes: cacheBytes }];
  const cluster = plannedCluster(world, plan, openStore, { groups: ['{}'], caches });
  await cluster.startAll(startWithinMicros);
  const random = world.random.fork('mixed writes');
  const stage = { world, cluster, plan, history, random };
  const client = new MixedClient(connect(stage));
  const keys = Array.from({ length: Math.max(2, plan.workload.keys) }, (_, index) => keyName(index));
  const troubles = await upgrade(stage, client, keys);
  const fromMicros = random.below(durationMicros / 2);
  const outage = { fromMicros, toMicros: random.between(fromMicros + 2 * second, durationMicros) };
  const faults = await workUnderFaults(stage, () =>
    Promise.all([
      sendMixedRequests(client, { keys, durationMicros, random, rushAfterMicros: outage.toMicros }),
      cutOff(stage, outage),
      fillCache(client.cluster),
      world
        .sleep(random.below(durationMicros - lockMicros))
        .then(() =>
          contendForLocks(client, { keys: ['lock', '{0}lock'], durationMicros: lockMicros, random }),
        ),
    ]),
  );
  const { nowMicros } = world.scheduler;
  troubles.push(...(await rest(stage)));
  if (troubles.length === 0)
    troubles.push(...(await readSettled(client, keys)).map((key) => `${key} cannot be read`));
  const { operations, grants } = client;
  world.sometimes.count('mixed.locks', grants.length);
  const isEvictable = (key: string): boolean => key.startsWith(cachePrefix);
  const { clockJumps, clockSteps, clockStepsOfAll } = plan.faults;
  const stepsForward = clockJumps || clockSteps || clockStepsOfAll;
  return {
    broken: [
      ...onlyLaterWritesWin({ operations, skewMicros: skewMicrosOf(plan, nowMicros), isEvictable }),
      ...(stepsForward ? [] : locksExclude({ grants, driftPerMillion: plan.clockDriftPerMillionMax })),
      ...brokenBy('changes-come-to-rest', troubles),
    ],
    operations: operations.length,
    acknowledged: operations.filter(
      ({ kind, outcome }) => outcome === 'acknowledged' && kind !== 'read' && kind !== 'check',
    ).length,
    faults,
  };
}

/** Of six keys, three are in the cache and one is in a group; every second one of these groups is in the cache too. */
function keyName(index: number): string {
  if (index % 6 === 5) return `${index % 12 === 5 ? '' : cachePrefix}{${index % 24}}key-${index}`;
  return `${index % 2 === 0 ? cachePrefix : ''}key-${index}`;
}

/** The guarantee needs the latest compatibility level. Some keys are written before, in the formats of an earlier one. */
async function upgrade(
  { cluster }: StageWithClients,
  client: MixedClient,
  keys: readonly string[],
): Promise<string[]> {
  const isUpgraded = (): boolean =>
    cluster.nodes.every(
      ({ api }) =>
        api?.members.record.level === latestLevel && api.groupOf(encoder.encode('{0}')) !== undefined,
    );
  if (!isUpgraded()) {
    await Promise.all(
      keys
        .slice(0, keys.length / 2)
        .map((key, index) => client.send({ name: index % 4 < 2 ? 'set' : 'append', key })),
    );
  }
  const troubles = [...(await cluster.whenUpgraded(upgradedWithinMicros))];
  if (!(await cluster.waitUntil(isUpgraded, upgradedWithinMicros))) troubles.push('groups do not begin');
  return troubles;
}

/** Cuts off up to half of the nodes, long enough for hints to be kept and for the cache to evict. Clients still reach them. */
async function cutOff(
  { world, cluster, random }: StageWithClients,
  { fromMicros, toMicros }: { readonly fromMicros: number; readonly toMicros: number },
): Promise<void> {
  const ids = cluster.nodes.map(({ id }) => id);
  const away = ids.splice(random.below(ids.length), random.between(1, Math.max(1, ids.length >>> 1)));
  await world.sleep(fromMicros);
  world.note(`${away.join(', ')} are cut off`);
  cluster.network.partition(away, ids);
  await world.sleep(toMicros - fromMicros);
  world.note(`${away.join(', ')} are back`);
  cluster.network.rejoin(away, ids);
}

async function fillCache({ redis, sleep }: MixedCluster): Promise<void> {
  const fill = async (_: unknown, index: number): Promise<void> => {
    await sleep(Math.floor((index * durationMicros) / fillers));
    await redis([['SET', `${cachePrefix}filler-${index}`, 'x'.repeat(fillerBytes)]]);
  };
  await Promise.all(Array.from({ length: fillers }, fill));
}

/** Clocks differ by their offsets and their drift. After a restart, timestamps may be ahead by the tolerated skew. */
function skewMicrosOf(plan: SwarmPlan, elapsedMicros: number): number {
  if (plan.faults.clockSteps || plan.faults.clockStepsOfAll) return Infinity;
  const driftMicros = (elapsedMicros * plan.clockDriftPerMillionMax) / second;
  return 2 * (plan.clockOffsetMsMax * 1_000 + driftMicros) + plan.timing.clockSkewMsMax * 1_000;
}

/** The simulated cluster as clients see it. Each request goes to a random node. */
function connect({ world, cluster, plan, history, random }: StageWithClients): MixedCluster {
  const client = new SimClient({ world, history, random: random.fork('travel') });
  const frontends = new SimRedis(world);
  const nodes = random.fork('nodes');
  return {
    quorum: plan.quorum,
    isSloppy: plan.quorumMode === 'sloppy' && plan.nodes > plan.quorum.n,
    nowMicros: () => world.scheduler.nowMicros,
    sleep: (micros) => world.sleep(micros),
    redis: async (commands) => {
      const node = nodes.pick(cluster.nodes);
      const answer = await client.call(node, async (api) => {
        if (node.scope === undefined) return { kind: 'not-sent' } as const;
        return {
          kind: 'reply',
          reply: await runCommands(frontends.sessionAt(api, node.scope), commands),
        } as const;
      });
      if (answer.kind === 'reply') return answer.reply;
      return { error: answer.kind === 'lost' ? 'UNKNOWN no answer' : 'TRYAGAIN not sent' };
    },
    writeAtOne: async (key, value) => {
      const request = { key: encoder.encode(key), w: 1 };
      const { kind } = await client.call(nodes.pick(cluster.nodes), (api: NodeApi) =>
        value === undefined ? api.delete(request) : api.put({ ...request, value: encoder.encode(value) }),
      );
      if (kind === 'refused' || kind === 'not-sent') return 'refused';
      // The only holder may lose its disk.
      return kind === 'stored' && !losesDurableBytes(plan) ? 'acknowledged' : 'unknown';
    },
    onOperation: (operation, request) => {
      if (operation.outcome === 'acknowledged') world.sometimes.count(`mixed.${request}`);
      if (world.narrator?.concerns(encoder.encode(operation.key)) !== true) return;
      const seen = operation.seen === undefined ? '' : `, saw [${operation.seen.join(' ')}]`;
      world.narrator.tell(`client: ${request} ${describeOperation(operation)}${seen}`);
    },
  };
}
