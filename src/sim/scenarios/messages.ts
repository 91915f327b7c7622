/**
 * Scenario: clients publish pub/sub messages through any node, in large pipelined batches. Meanwhile nodes crash,
 * stall and are partitioned, and links lose, duplicate and reorder frames. Every running node has a subscriber.
 *
 * No subscriber may receive a message twice, or receive the messages of one batch out of order. Once all nodes have reconnected, every
 * subscriber must receive all new messages.
 */

import type { Violation } from '../checkers/violation.ts';
import { SimClient } from '../clients/sim-client.ts';
import type { SimRandom } from '../kernel/sim-random.ts';
import type { World } from '../kernel/simulation.ts';
import { createPlannedCluster } from '../plans/planned-cluster.ts';
import type { SwarmPlan } from '../plans/swarm-plan.ts';
import type { SimCluster } from '../sim-cluster.ts';
import type { SimNode } from '../sim-node.ts';
import { mixedCacheConfig, MixedLoad } from './mixed-load.ts';
import type { Scenario, ScenarioReport, ScenarioRun } from './scenario.ts';
import { toViolations, startTimeoutMicros, runWithFaults } from './fault-phase.ts';

const coveragePoints = ['messages.missed', 'messages.heard'];

const channel = new TextEncoder().encode('news');
const publisherCount = 4;
const batchesPerPublisher = 12;
/**
 * Time for the cluster to settle. It is longer than a node waits for a lost message, and longer than a node needs to reconnect to its
 * peers.
 */
const settleMicros = 15_000_000;

/** The messages that one subscriber received. The text `2.5 17` is message 17 of batch 5 from publisher 2. */
interface Inbox {
  readonly node: string;
  readonly texts: string[];
}

export const messages: Scenario = { name: 'messages', coveragePoints, adaptPlan, runScenario };

function adaptPlan(plan: SwarmPlan): SwarmPlan {
  return { ...plan, scenario: 'messages' };
}

async function runScenario({ world, plan, openStore, history }: ScenarioRun): Promise<ScenarioReport> {
  const cluster = createPlannedCluster(world, plan, openStore, mixedCacheConfig(plan));
  await cluster.startAll(startTimeoutMicros);
  const random = world.random.fork('publishers');
  const inboxes: Inbox[] = [];
  let isDone = false;
  const subscriptions = cluster.nodes.map((node) => keepSubscribed(world, node, inboxes, () => isDone));
  let publishedCount = 0;
  const publish = async (publisherId: number, publisherRandom: SimRandom): Promise<void> => {
    const client = new SimClient({ world, history, random: publisherRandom.fork('travel') });
    for (let batch = 0; batch < batchesPerPublisher; batch++) {
      await world.sleep(publisherRandom.skewed(0, plan.workload.pauseMicrosMax));
      const count = publisherRandom.between(1, 40);
      publishedCount += count;
      await client.call(publisherRandom.pick(cluster.nodes), async ({ messages }) => {
        const texts = Array.from({ length: count }, (_, index) => `${publisherId}.${batch} ${index + 1}`);
        await Promise.all(
          texts.map((text) =>
            messages.publish({ channel, content: new TextEncoder().encode(text), isSharded: false }),
          ),
        );
        return { kind: 'published' };
      });
    }
  };
  const mixedLoad = new MixedLoad({ world, cluster, plan });
  const publishAll = (): Promise<unknown> =>
    Promise.all(
      Array.from({ length: publisherCount }, (_, publisherId) =>
        publish(publisherId, random.fork(`${publisherId}`)),
      ),
    );
  const faultCount = await runWithFaults({ world, cluster, plan }, () => mixedLoad.runAlongside(publishAll));
  isDone = true;
  await Promise.all(subscriptions);
  const receivedCount = inboxes.reduce((sum, { texts }) => sum + texts.length, 0);
  world.coverage.count('messages.heard', receivedCount);
  world.coverage.count('messages.missed', publishedCount * cluster.nodes.length - receivedCount);
  const violations = [
    ...inboxes.flatMap(findOrderViolations),
    ...(await findMissedAfterRecovery(world, cluster)),
    ...(await mixedLoad.check()),
  ];
  return { violations, operations: publishedCount, acknowledged: publishedCount, faults: faultCount };
}

/** Keeps a subscriber on a node, resubscribing after each restart. */
async function keepSubscribed(
  world: World,
  node: SimNode,
  inboxes: Inbox[],
  isDone: () => boolean,
): Promise<void> {
  let subscribedApi: SimNode['api'];
  while (!isDone()) {
    const { api } = node;
    if (api !== undefined && api !== subscribedApi) inboxes.push(subscribe(node));
    subscribedApi = api;
    await world.sleep(20_000);
  }
}

function subscribe({ id, api }: SimNode): Inbox {
  const inbox: Inbox = { node: id, texts: [] };
  api?.messages.subscribe('channels', channel, {
    receive: ({ content }) => void inbox.texts.push(new TextDecoder().decode(content)),
  });
  return inbox;
}

/** Finds messages that were received twice, or after a later message of the same batch. */
function findOrderViolations({ node, texts }: Inbox): Violation[] {
  const lastSequenceByBatch = new Map<string, number>();
  return texts.flatMap((text) => {
    const [batch = '', sequence] = text.split(' ');
    const lastSequence = lastSequenceByBatch.get(batch) ?? 0;
    lastSequenceByBatch.set(batch, Math.max(lastSequence, Number(sequence)));
    if (Number(sequence) > lastSequence) return [];
    const message = `${node} received message ${sequence} of batch ${batch} after message ${lastSequence}`;
    return [{ guarantee: 'messages-keep-their-order', key: undefined, message }];
  });
}

/** After the cluster has recovered, publishes through every node and reports any message that a subscriber missed. */
async function findMissedAfterRecovery(world: World, cluster: SimCluster): Promise<Violation[]> {
  if (!(await cluster.startAll(startTimeoutMicros)))
    return toViolations('messages-arrive', ['a node did not start', ...cluster.failedStarts]);
  await world.sleep(settleMicros);
  const inboxes = cluster.nodes.map(subscribe);
  await Promise.all(cluster.nodes.flatMap(({ api }) => api?.messages.whenSubscribed() ?? []));
  const texts = cluster.nodes.flatMap(({ id }) => [`${id} 1`, `${id} 2`, `${id} 3`]);
  for (const text of texts) {
    const node = cluster.nodes.find(({ id }) => text.startsWith(`${id} `));
    await node?.api?.messages.publish({ channel, content: new TextEncoder().encode(text), isSharded: false });
  }
  await world.sleep(settleMicros);
  return inboxes.flatMap(({ node, texts: receivedTexts }) =>
    texts
      .filter((text) => !receivedTexts.includes(text))
      .map((text) => ({
        guarantee: 'messages-arrive',
        key: undefined,
        message: `${node} did not receive the message "${text}"`,
      })),
  );
}
