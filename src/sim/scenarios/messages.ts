/**
 * Scenario: clients publish pub/sub messages through any node, in large pipelined batches (`run` in identifiers). Meanwhile nodes crash,
 * stall and are partitioned, and links lose, duplicate and reorder frames. Every running node has a subscriber.
 *
 * No subscriber may receive a message twice, or receive the messages of one batch out of order. Once all nodes have reconnected, every
 * subscriber must receive all new messages.
 */

import type { Violation } from '../checkers/broken-promise.ts';
import { SimClient } from '../clients/sim-client.ts';
import type { SimRandom } from '../kernel/sim-random.ts';
import type { World } from '../kernel/simulation.ts';
import { plannedCluster } from '../plans/planned-cluster.ts';
import type { SwarmPlan } from '../plans/swarm-plan.ts';
import type { SimCluster } from '../sim-cluster.ts';
import type { SimNode } from '../sim-node.ts';
import { mixedCaches, MixedLoad } from './mixed-load.ts';
import type { Scenario, ScenarioReport, ScenarioRun } from './scenario.ts';
import { brokenBy, startWithinMicros, workUnderFaults } from './under-faults.ts';

const rarePaths = ['messages.missed', 'messages.heard'];

const channel = new TextEncoder().encode('news');
const publishers = 4;
const runsOfPublisher = 12;
/**
 * Time for the cluster to settle. It is longer than a node waits for a lost message, and longer than a node needs to reconnect to its
 * peers.
 */
const restMicros = 15_000_000;

/** The messages that one subscriber received. The text `2.5 17` is message 17 of batch 5 from publisher 2. */
interface Heard {
  readonly node: string;
  readonly texts: string[];
}

export const messages: Scenario = { name: 'messages', rarePaths, planFrom: withMessages, play };

function withMessages(plan: SwarmPlan): SwarmPlan {
  return { ...plan, scenario: 'messages' };
}

async function play({ world, plan, openStore, history }: ScenarioRun): Promise<ScenarioReport> {
  const cluster = plannedCluster(world, plan, openStore, mixedCaches(plan));
  await cluster.startAll(startWithinMicros);
  const random = world.random.fork('publishers');
  const heard: Heard[] = [];
  let isOver = false;
  const listening = cluster.nodes.map((node) => listenAlways(world, node, heard, () => isOver));
  let published = 0;
  const publish = async (name: number, own: SimRandom): Promise<void> => {
    const client = new SimClient({ world, history, random: own.fork('travel') });
    for (let run = 0; run < runsOfPublisher; run++) {
      await world.sleep(own.skewed(0, plan.workload.pauseMicrosMax));
      const count = own.between(1, 40);
      published += count;
      await client.call(own.pick(cluster.nodes), async ({ messages }) => {
        const texts = Array.from({ length: count }, (_, index) => `${name}.${run} ${index + 1}`);
        await Promise.all(
          texts.map((text) =>
            messages.publish({ channel, content: new TextEncoder().encode(text), isSharded: false }),
          ),
        );
        return { kind: 'published' };
      });
    }
  };
  const mixed = new MixedLoad({ world, cluster, plan });
  const publishAll = (): Promise<unknown> =>
    Promise.all(Array.from({ length: publishers }, (_, name) => publish(name, random.fork(`${name}`))));
  const faults = await workUnderFaults({ world, cluster, plan }, () => mixed.beside(publishAll));
  isOver = true;
  await Promise.all(listening);
  const most = heard.reduce((sum, { texts }) => sum + texts.length, 0);
  world.sometimes.count('messages.heard', most);
  world.sometimes.count('messages.missed', published * cluster.nodes.length - most);
  const broken = [
    ...heard.flatMap(disorderIn),
    ...(await missedAtRest(world, cluster)),
    ...(await mixed.judge()),
  ];
  return { broken, operations: published, acknowledged: published, faults };
}

/** Keeps a subscriber on a node, resubscribing after each restart. */
async function listenAlways(
  world: World,
  node: SimNode,
  heard: Heard[],
  isOver: () => boolean,
): Promise<void> {
  let present: SimNode['api'];
  while (!isOver()) {
    const { api } = node;
    if (api !== undefined && api !== present) heard.push(listen(node));
    present = api;
    await world.sleep(20_000);
  }
}

function listen({ id, api }: SimNode): Heard {
  const heard: Heard = { node: id, texts: [] };
  api?.messages.subscribe('channels', channel, {
    receive: ({ content }) => void heard.texts.push(new TextDecoder().decode(content)),
  });
  return heard;
}

/** Finds messages that were received twice, or after a later message of the same batch. */
function disorderIn({ node, texts }: Heard): Violation[] {
  const latest = new Map<string, number>();
  return texts.flatMap((text) => {
    const [run = '', number] = text.split(' ');
    const before = latest.get(run) ?? 0;
    latest.set(run, Math.max(before, Number(number)));
    if (Number(number) > before) return [];
    const message = `${node} received message ${number} of batch ${run} after message ${before}`;
    return [{ guarantee: 'messages-keep-their-order', key: undefined, message }];
  });
}

/** After the cluster has recovered, publishes through every node and reports any message that a subscriber missed. */
async function missedAtRest(world: World, cluster: SimCluster): Promise<Violation[]> {
  if (!(await cluster.startAll(startWithinMicros)))
    return brokenBy('messages-arrive', ['a node did not start', ...cluster.failedStarts]);
  await world.sleep(restMicros);
  const heard = cluster.nodes.map(listen);
  await Promise.all(cluster.nodes.flatMap(({ api }) => api?.messages.whenSubscribed() ?? []));
  const texts = cluster.nodes.flatMap(({ id }) => [`${id} 1`, `${id} 2`, `${id} 3`]);
  for (const text of texts) {
    const node = cluster.nodes.find(({ id }) => text.startsWith(`${id} `));
    await node?.api?.messages.publish({ channel, content: new TextEncoder().encode(text), isSharded: false });
  }
  await world.sleep(restMicros);
  return heard.flatMap(({ node, texts: own }) =>
    texts
      .filter((text) => !own.includes(text))
      .map((text) => ({
        guarantee: 'messages-arrive',
        key: undefined,
        message: `${node} did not receive the message "${text}"`,
      })),
  );
}
