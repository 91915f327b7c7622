/** All simulation scenarios, and the probability that a seed picks each of them. */

import type { SimRandom } from '../kernel/sim-random.ts';
import { atomicUpdates } from './atomic-updates.ts';
import { caches } from './caches.ts';
import { tombstoneGc } from './tombstone-gc.ts';
import { directCommits } from './direct-commits.ts';
import { durableWrites } from './durable-writes.ts';
import { groupTransfers } from './group-transfers.ts';
import { homeRequests } from './home-requests.ts';
import { hungDisks } from './hung-disks.ts';
import { healthyJobQueues, jobQueues } from './job-queues.ts';
import { longOutage } from './long-outage.ts';
import { membershipChange } from './membership-change.ts';
import { messages } from './messages.ts';
import { mixedWrites } from './mixed-writes.ts';
import { rebalancing } from './rebalancing.ts';
import { partialFailover } from './partial-failover.ts';
import { healthyPipelines, pipelines } from './pipelines.ts';
import { regions } from './regions.ts';
import type { Scenario } from './scenario.ts';
import { settingsChange } from './settings-change.ts';
import { siblings } from './siblings.ts';
import { sickNodes } from './sick-nodes.ts';
import { sleepingMachines } from './sleeping-machines.ts';
import { smallDisks } from './small-disks.ts';
import { wideCommands } from './wide-commands.ts';

/**
 * The list is tried in order: each scenario is picked with a probability of 1/`oneIn`, and the first one picked is run. Each draw uses its
 * own random stream, so adding a scenario affects only the seeds that pick the new scenario.
 */
const choices: readonly {
  readonly scenario: Scenario;
  readonly oneIn: number;
  readonly randomLabel: string;
}[] = [
  { scenario: pipelines, oneIn: 10, randomLabel: 'pipelines' },
  { scenario: healthyPipelines, oneIn: 10, randomLabel: 'healthy pipelines' },
  { scenario: hungDisks, oneIn: 32, randomLabel: 'hung disks' },
  { scenario: sickNodes, oneIn: 32, randomLabel: 'sick' },
  { scenario: sleepingMachines, oneIn: 32, randomLabel: 'waking' },
  { scenario: jobQueues, oneIn: 32, randomLabel: 'job queues' },
  { scenario: healthyJobQueues, oneIn: 32, randomLabel: 'healthy job queues' },
  { scenario: wideCommands, oneIn: 24, randomLabel: 'wide commands' },
  { scenario: directCommits, oneIn: 16, randomLabel: 'direct commits' },
  { scenario: longOutage, oneIn: 12, randomLabel: 'long outage' },
  { scenario: partialFailover, oneIn: 24, randomLabel: 'partial failover' },
  { scenario: homeRequests, oneIn: 24, randomLabel: 'home requests' },
  { scenario: regions, oneIn: 16, randomLabel: 'regions' },
  { scenario: siblings, oneIn: 12, randomLabel: 'siblings' },
  { scenario: caches, oneIn: 16, randomLabel: 'caches' },
  { scenario: rebalancing, oneIn: 16, randomLabel: 'owners' },
  { scenario: groupTransfers, oneIn: 12, randomLabel: 'groups' },
  { scenario: atomicUpdates, oneIn: 5, randomLabel: 'agreement' },
  { scenario: mixedWrites, oneIn: 5, randomLabel: 'mixed' },
  { scenario: membershipChange, oneIn: 8, randomLabel: 'members' },
  { scenario: tombstoneGc, oneIn: 4, randomLabel: 'scenario' },
  { scenario: messages, oneIn: 8, randomLabel: 'messages' },
  { scenario: settingsChange, oneIn: 6, randomLabel: 'settings' },
  { scenario: smallDisks, oneIn: 8, randomLabel: 'small disks' },
  { scenario: durableWrites, oneIn: 1, randomLabel: 'others' },
];

export const scenarios: readonly Scenario[] = choices.map(({ scenario }) => scenario);

export function getScenario(name: string): Scenario {
  const match = scenarios.find((scenario) => scenario.name === name);
  if (match === undefined) throw new Error(`unknown scenario: ${name}`);
  return match;
}

export function drawScenario(random: SimRandom): Scenario {
  const choice = choices.find(({ oneIn, randomLabel }) => random.fork(randomLabel).below(oneIn) === 0);
  return choice?.scenario ?? durableWrites;
}
