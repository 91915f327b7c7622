/** Mutations of the lines that keep the order of a connection's requests, and that keep merges safe. */

import type { Mutation } from './mutation.ts';

const rules = 'src/frontends/redis/pipeline/order-rules.ts';
const scheduler = 'src/frontends/redis/pipeline/scheduler.ts';
const connections = ['src/frontends/redis/connection/redis-connection.test.ts'];
const wakeOrder = ['src/frontends/redis/connection/wake-order.test.ts'];
const scheduling = ['src/frontends/redis/pipeline/scheduler.test.ts'];
const merges = ['test/simulation/pipeline-merges.test.ts'];

export const pipelineMutations: readonly Mutation[] = [
  {
    name: 'pipeline-key-order',
    guarantee: 'commands on one key take effect in the order of their connection',
    file: rules,
    find: 'isSameToken && (earlier.kind.isWrite || later.kind.isWrite)',
    replace: 'false',
    tests: connections,
  },
  {
    name: 'pipeline-write-follows-read',
    guarantee: 'a write waits for the reads of its key that came before it',
    file: rules,
    find: '(earlier.kind.isWrite || later.kind.isWrite)',
    replace: 'earlier.kind.isWrite',
    tests: connections,
  },
  {
    name: 'pipeline-exclusive',
    guarantee: 'nothing runs beside a write of several keys',
    file: rules,
    find: "exclusive: { isWrite: true, follows: 'all', holds: 'all' }",
    replace: "exclusive: { isWrite: true, follows: 'all', holds: 'none' }",
    tests: scheduling,
  },
  {
    name: 'pipeline-waking-write-waits',
    guarantee: 'a script or a waking write takes effect after the earlier writes of its connection',
    file: rules,
    find: "orderedWrite: { isWrite: true, follows: 'writes'",
    replace: "orderedWrite: { isWrite: true, follows: 'none'",
    tests: wakeOrder,
  },
  {
    name: 'pipeline-message-follows-writes',
    guarantee: 'a message leaves after the writes that were sent before it on its connection',
    file: rules,
    find: "publish: { isWrite: false, follows: 'all'",
    replace: "publish: { isWrite: false, follows: 'none'",
    tests: ['src/frontends/redis/pubsub/pubsub-commands.test.ts'],
  },
  {
    name: 'pipeline-merge-waits',
    guarantee: 'a merge starts after the non-members before its last member',
    file: scheduler,
    find: ' && this.#requests[merge.length - 1] === merge.at(-1)',
    replace: '',
    tests: scheduling,
  },
  {
    name: 'pipeline-merge-ends',
    guarantee: 'a merge ends at the first non-member that must follow a member',
    file: scheduler,
    find: 'followsMember || members.length === 0',
    replace: 'members.length === 0',
    tests: scheduling,
  },
  {
    name: 'pipeline-merge-runs-once',
    guarantee: 'the members of a merge are not repeated after an unknown outcome',
    file: 'src/frontends/redis/pipeline/run-merge.ts',
    find: "if (isRefusal(reply)) return 'refused';",
    replace: "if (reply.kind === 'error') return 'refused';",
    tests: wakeOrder,
  },
  {
    name: 'pipeline-merge-and-memory',
    guarantee: 'a merge does not deadlock with a read that waits for memory',
    file: 'src/frontends/redis/connection/redis-connection.ts',
    find: 'this.#runner.onMemoryWait(pending);',
    replace: '',
    tests: ['src/frontends/redis/memory/operation-meter.test.ts'],
  },
  {
    name: 'pipeline-merge-avoids-contention',
    guarantee: 'a merge across records ends before a contended record',
    file: scheduler,
    find: 'if (isContended && records.size > 1) break;',
    replace: '',
    tests: merges,
  },
  {
    name: 'pipeline-merge-yields',
    guarantee: 'a merge is refused if it finds a contended record',
    file: 'src/replica/consensus/yielding-updates.ts',
    find: 'request.yieldsToContention === true',
    replace: 'false',
    tests: merges,
  },
  {
    name: 'pipeline-merge-lists-no-keys',
    guarantee: "a pipelined script lists its own key group, not another script's",
    file: 'src/frontends/redis/engine/operation-handles.ts',
    find: 'if (isMerge)',
    replace: 'if (false)',
    tests: merges,
  },
  {
    name: 'forwarded-merge-is-prepared',
    guarantee: 'a worker loads the functions of a merge that is forwarded to it',
    file: 'src/frontends/redis/pipeline/run-merge.ts',
    find: "if (!(await tryPrepare(session, calls))) return 'declined';",
    replace: '',
    tests: merges,
  },
  {
    name: 'unprepared-function-aborts',
    guarantee: 'a transaction never commits without a function that exists',
    file: 'src/frontends/redis/functions/function-commands.ts',
    find: 'librariesByCall.has(args)',
    replace: 'true',
    tests: merges,
  },
  {
    name: 'simulator-finds-early-scripts',
    guarantee: 'the simulator sees a script overtake an earlier write of its connection',
    file: 'src/frontends/redis/pipeline/classify-call.ts',
    find: 'return requestKinds.orderedWrite;',
    replace: 'return script === undefined ? requestKinds.orderedWrite : requestKinds.update;',
    tests: ['src/sim/scenarios/pipelines.test.ts'],
  },
  {
    name: 'simulator-finds-failing-large-reads',
    guarantee: 'the simulator sees reads fail on a healthy cluster while large values are rewritten',
    file: 'src/replica/peers/rpc/joined-request.ts',
    find: 'request.isJoinable === true',
    replace: 'true',
    tests: ['src/sim/scenarios/pipelines.test.ts'],
  },
  {
    name: 'pipeline-writes-follow-message',
    guarantee: 'no write passes a waiting message',
    file: 'src/frontends/redis/pipeline/order-rules.ts',
    find: "return later.kind === read ? 'none' : 'start';",
    replace: "return 'none';",
    tests: ['src/frontends/redis/pipeline/scheduler.test.ts'],
  },
];
