/** Lines that keep a request whole and single on its way to the home of its keys. */

import type { Mutation } from './mutation.ts';

const redisClients = ['src/redis/engine/home/forwarded-calls.test.ts'];
const scenario = ['src/sim/scenarios/home-requests.test.ts'];

export const homeMutations: readonly Mutation[] = [
  {
    name: 'home-request-runs-once',
    guarantee: 'a forwarded request that is duplicated in transit runs once',
    file: 'src/node/requests/forwarded-requests.ts',
    find: 'if (serial <= this.#contiguousUpTo || this.#outOfOrderSerials.has(serial)) return false;',
    replace: '',
    tests: scenario,
  },
  {
    name: 'home-lost-answer-is-unknown',
    guarantee: 'a lost reply is never reported as "nothing was changed"',
    file: 'src/node/requests/forwarded-requests.ts',
    find: "return { kind: 'unknown', message: `the request was forwarded",
    replace: "return { kind: 'refused', code: 'HOME_AWAY', message: `the request was forwarded",
    tests: scenario,
  },
  {
    name: 'home-request-goes-no-further',
    guarantee:
      'a request is never forwarded back and forth between regions that each take the other for its home',
    file: 'src/http/http-server.ts',
    find: 'keyHandler.handleLocally(exchange, target)',
    replace: 'keyHandler.handle(exchange, target)',
    tests: ['src/http/kv/home-exchange.test.ts'],
  },
  {
    name: 'home-command-goes-no-further',
    guarantee: 'a Redis command is never forwarded back and forth between regions',
    file: 'src/redis/engine/home/serve-forwarded-calls.ts',
    find: 'isForwarded: true',
    replace: 'isForwarded: false',
    tests: redisClients,
  },
  {
    name: 'home-knows-rights',
    guarantee: 'a forwarded script reaches only the keys that its user may access',
    file: 'src/redis/engine/home/serve-forwarded-calls.ts',
    find: 'permissions && new Users([permissions])',
    replace: 'undefined',
    tests: redisClients,
  },
  {
    name: 'home-keeps-order',
    guarantee: 'a forwarded transaction does not overtake earlier commands',
    file: 'src/redis/engine/home/forward-calls.ts',
    find: 'if (!this.#isSending) void this.#sendAll();',
    replace: 'void this.#sendAll();',
    tests: redisClients,
  },
  {
    name: 'home-takes-nothing-for-the-lost',
    guarantee: 'a blocking command pops nothing for a client that is cut off',
    file: 'src/node/regions/region-peers.ts',
    find: 'this.forwarder.onPeerLost(peer);',
    replace: '',
    tests: ['src/redis/engine/home/forwarded-blocking.test.ts'],
  },
  {
    name: 'home-hears-who-has-given-up',
    guarantee: 'a blocking command pops nothing for a client that gave up while its home region stalled',
    file: 'src/node/requests/forwarded-requests.ts',
    find: "if (outcome.kind === 'unknown') cancel();",
    replace: '',
    tests: ['src/redis/engine/home/forwarded-blocking.test.ts'],
  },
  {
    name: 'home-answer-waits-until-shown',
    guarantee: "a local read is never older than the client's last reply from the home region",
    file: 'src/serving/forwarding/read-your-writes.ts',
    find: 'if (writeByRecord.size === 0) return;',
    replace: 'if (writeByRecord.size >= 0) return;',
    tests: [
      'src/serving/forwarding/read-your-writes.test.ts',
      'src/redis/engine/home/forwarded-blocking.test.ts',
    ],
  },
  {
    name: 'home-cancels-with-a-reply',
    guarantee: 'a connected client gets an error for a pop that the home region has cancelled',
    file: 'src/redis/engine/home/forward-calls.ts',
    find: 'cancellation = lostContactReply',
    replace: 'cancellation = disconnectedReply',
    tests: ['src/redis/engine/home/forwarded-blocking.test.ts'],
  },
  {
    name: 'home-judges-who-waits',
    guarantee: 'a user who is removed while blocked in another region receives nothing more',
    file: 'src/redis/engine/home/forward-calls.ts',
    find: 'if (refusal !== undefined) cancel(refusal);',
    replace: '',
    tests: ['src/redis/engine/home/forwarded-blocking.test.ts'],
  },
];
