/** Mutations of the vote on a limping node. */

import type { Mutation } from './mutation.ts';

const tests = ['test/simulation/limping-node.test.ts'];

export const limpingMutations: readonly Mutation[] = [
  {
    name: 'limping-steps-down-by-itself',
    guarantee: 'a node whose heartbeats time out steps down without a verdict',
    file: 'src/replica/master/limp-watchdog.ts',
    find: '!isBusy && !isQuorum(liveMembers.filter(isInTouch))',
    replace: 'false',
    tests,
  },
  {
    name: 'limping-counts-later-heartbeats',
    guarantee: 'the reply to an old heartbeat does not delay a step-down',
    file: 'src/replica/peers/liveness/peer-lag.ts',
    find: 'state.pendingProbesMs[0]',
    replace: 'undefined',
    tests,
  },
  {
    name: 'limping-probation-doubles',
    guarantee: 'each relapse doubles the probation',
    file: 'src/replica/master/limp-watchdog.ts',
    find: '2 * this.#probationMs',
    replace: 'this.#probationMs',
    tests,
  },
  {
    name: 'limping-returns-if-needed',
    guarantee: 'a node that cannot be spared keeps its clients',
    file: 'src/replica/master/limp-watchdog.ts',
    find: 'if (!mayStepDown)',
    replace: 'if (false)',
    tests,
  },
  {
    name: 'limping-load-is-no-sickness',
    guarantee: 'overload moves no client',
    file: 'src/replica/master/limp-vote.ts',
    find: ' && !wasBusy',
    replace: '',
    tests,
  },
  {
    name: 'limping-needs-a-majority',
    guarantee: 'one slow link moves no client',
    file: 'src/replica/master/limp-vote.ts',
    find: '.length > votes.length',
    replace: '.length > 0',
    tests,
  },
  {
    name: 'limping-outlasts-a-pause',
    guarantee: 'one short pause moves no client',
    file: 'src/replica/peers/liveness/peer-lag.ts',
    find: '>= this.#strikesMin;',
    replace: '>= 2;',
    tests,
  },
  {
    name: 'limping-allows-for-distance',
    guarantee: 'a node in a farther zone does not limp',
    file: 'src/replica/peers/liveness/peer-lag.ts',
    find: 'Math.max(lateLimit.ms, lateLimit.timesBest * bestMs)',
    replace: 'lateLimit.ms',
    tests,
  },
  {
    name: 'limping-ignores-old-reports',
    guarantee: 'peers do not believe the last report of a limping node',
    file: 'src/replica/master/master-tracker.ts',
    find: 'isStale ? liveViews.get(id) : undefined',
    replace: 'undefined',
    tests,
  },
  {
    name: 'limping-deaf-without-majority',
    guarantee: 'a node that answers no heartbeat loses its clients even if too few peers can vote',
    file: 'src/replica/master/master-tracker.ts',
    find: ' || limpWatchdog.stalePeers.includes(id)',
    replace: '',
    tests,
  },
  {
    name: 'limping-names-not-itself',
    guarantee: 'a limping node does not send Sentinel clients back to itself',
    file: 'src/replica/master/master-tracker.ts',
    find: ' && !isLimpingMaster',
    replace: '',
    tests,
  },
  {
    name: 'limping-counts-no-dead-peer',
    guarantee: 'the last two nodes do not both step down',
    file: 'src/replica/master/limp-watchdog.ts',
    find: 'isRedundant(self.node, maybeLive, isQuorum)',
    replace: 'isRedundant(self.node, members, isQuorum)',
    tests,
  },
];
