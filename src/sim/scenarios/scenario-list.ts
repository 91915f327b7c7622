/** All simulation scenarios, and the probability that a seed picks each of them. */

import type { SimRandom } from '../kernel/sim-random.ts';
import { atomicUpdates } from './atomic-updates.ts';
import { caches } from './caches.ts';
import { tombstoneGc } from './tombstone-gc.ts';
import { durableWrites } from './durable-writes.ts';
import { groupTransfers } from './group-transfers.ts';
import { homeRequests } from './home-requests.ts';
import { longOutage } from './long-outage.ts';
import { membersChange } from './members-change.ts';
import { messages } from './messages.ts';
import { mixedWrites } from './mixed-writes.ts';
import { rebalancing } from './rebalancing.ts';
import { partialFailover } from './partial-failover.ts';
import { regions } from './regions.ts';
import type { Scenario } from './scenario.ts';
import { settingsChange } from './settings-change.ts';
import { siblings } from './siblings.ts';
import { smallDisks } from './small-disks.ts';

/**
 * The list is tried in order: each scenario is picked with a probability of 1/`oneIn`, and the first one picked is run. Each draw uses its
 * own random stream, so adding a scenario affects only the seeds that pick the new scenario.
 */
const choices: readonly { readonly scenario: Scenario; readonly oneIn: number; readonly stream: string }[] = [
  { scenario: longOutage, oneIn: 12, stream: 'long outage' },
  { scenario: partialFailover, oneIn: 24, stream: 'partial failover' },
  { scenario: homeRequests, oneIn: 24, stream: 'home requests' },
  { scenario: regions, oneIn: 16, stream: 'regions' },
  { scenario: siblings, oneIn: 12, stream: 'siblings' },
  { scenario: caches, oneIn: 16, stream: 'caches' },
  { scenario: rebalancing, oneIn: 16, stream: 'owners' },
  { scenario: groupTransfers, oneIn: 12, stream: 'groups' },
  { scenario: atomicUpdates, oneIn: 5, stream: 'agreement' },
  { scenario: mixedWrites, oneIn: 5, stream: 'mixed' },
  { scenario: membersChange, oneIn: 8, stream: 'members' },
  { scenario: tombstoneGc, oneIn: 4, stream: 'scenario' },
  { scenario: messages, oneIn: 8, stream: 'messages' },
  { scenario: settingsChange, oneIn: 6, stream: 'settings' },
  { scenario: smallDisks, oneIn: 8, stream: 'small disks' },
  { scenario: durableWrites, oneIn: 1, stream: 'others' },
];

export const scenarios: readonly Scenario[] = choices.map(({ scenario }) => scenario);

export function getScenario(name: string): Scenario {
  const found = scenarios.find((scenario) => scenario.name === name);
  if (found === undefined) throw new Error(`unknown scenario: ${name}`);
  return found;
}

/** Picks the scenario for a seed. */
export function drawScenario(random: SimRandom): Scenario {
  const choice = choices.find(({ oneIn, stream }) => random.fork(stream).below(oneIn) === 0);
  return choice?.scenario ?? durableWrites;
}
