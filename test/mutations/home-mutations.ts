/** Lines that keep a request whole and single on its way to the home of its keys. */

import type { Mutation } from './mutation.ts';

const redisClients = ['src/frontends/redis/home/forwarded-calls.test.ts'];
const scenario = ['src/sim/scenarios/home-requests.test.ts'];

export const homeMutations: readonly Mutation[] = [
  {
    name: 'home-request-runs-once',
    guarantee: 'a request that comes twice on its way is carried out once',
    file: 'src/replica/peers/forwarded-requests.ts',
    find: 'if (serial <= this.#contiguousUpTo || this.#outOfOrderSerials.has(serial)) return false;',
    replace: '',
    tests: scenario,
  },
  {
    name: 'home-lost-answer-is-unknown',
    guarantee: 'nobody is told that nothing was changed when an answer was lost',
    file: 'src/replica/peers/forwarded-requests.ts',
    find: "return { kind: 'unknown', message: `the request was forwarded",
    replace: "return { kind: 'refused', code: 'HOME_AWAY', message: `the request was forwarded",
    tests: scenario,
  },
  {
    name: 'home-request-goes-no-further',
    guarantee: 'a request never goes to and fro between regions that take each other for the home',
    file: 'src/frontends/http/http-server.ts',
    find: 'keyHandler.handleLocally(exchange, target)',
    replace: 'keyHandler.handle(exchange, target)',
    tests: ['src/frontends/http/kv/home-exchange.test.ts'],
  },
  {
    name: 'home-command-goes-no-further',
    guarantee: 'the same for Redis commands',
    file: 'src/frontends/redis/home/serve-forwarded-calls.ts',
    find: 'isForwarded: true',
    replace: 'isForwarded: false',
    tests: redisClients,
  },
  {
    name: 'home-knows-rights',
    guarantee: 'a script finds no keys at the home that its user may not have',
    file: 'src/frontends/redis/home/serve-forwarded-calls.ts',
    find: 'permissions && new Users([permissions])',
    replace: 'undefined',
    tests: redisClients,
  },
  {
    name: 'home-keeps-order',
    guarantee: 'a transaction does not overtake the commands before it on their way',
    file: 'src/frontends/redis/home/forward-calls.ts',
    find: 'if (!this.#isSending) void this.#sendAll();',
    replace: 'void this.#sendAll();',
    tests: redisClients,
  },
  {
    name: 'home-takes-nothing-for-the-lost',
    guarantee: 'a blocking command takes nothing for a client that is cut off',
    file: 'src/replica/regions/region-peers.ts',
    find: 'this.forwarder.onPeerLost(peer);',
    replace: '',
    tests: ['src/frontends/redis/home/forwarded-blocking.test.ts'],
  },
  {
    name: 'home-hears-who-has-given-up',
    guarantee: 'the same for one whose home only stood still',
    file: 'src/replica/peers/forwarded-requests.ts',
    find: "if (outcome.kind === 'unknown') cancel();",
    replace: '',
    tests: ['src/frontends/redis/home/forwarded-blocking.test.ts'],
  },
  {
    name: 'home-answer-waits-until-shown',
    guarantee: 'a client reads nothing older nearby than what it was answered',
    file: 'src/frontends/forwarding/read-your-writes.ts',
    find: 'if (writeByRecord.size === 0) return;',
    replace: 'if (writeByRecord.size >= 0) return;',
    tests: ['src/frontends/redis/home/forwarded-blocking.test.ts'],
  },
  {
    name: 'home-judges-who-waits',
    guarantee: 'a user who is removed while it waits far away gets nothing any more',
    file: 'src/frontends/redis/home/forward-calls.ts',
    find: 'if (refusal !== undefined) cancel(() => refusal);',
    replace: '',
    tests: ['src/frontends/redis/home/forwarded-blocking.test.ts'],
  },
];
