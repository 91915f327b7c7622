/** Mutations of the lines that make a script behave as if it ran alone, on a 64-bit Redis. */

import type { Mutation } from './mutation.ts';

export const scriptMutations: readonly Mutation[] = [
  {
    name: 'script-time-is-unique',
    guarantee: 'scripts that run together get different times',
    file: 'src/frontends/redis/engine/microsecond-clock.ts',
    find: 'this.#counters.set(atMs, micros + 1);',
    replace: 'this.#counters.set(atMs, micros);',
    tests: ['test/simulation/script-time.test.ts'],
  },
  {
    name: 'script-time-is-constant',
    guarantee: 'the time is constant within a script',
    file: 'src/frontends/redis/scripts/script-machine.ts',
    find: 'timeReply ??=',
    replace: 'timeReply =',
    tests: ['test/simulation/script-time.test.ts'],
  },
  {
    name: 'script-time-survives-rerun',
    guarantee: 'a rerun in the same millisecond finds the same undeclared keys',
    file: 'src/frontends/redis/engine/operation-handles.ts',
    find: '[this.#timeCount++] ??=',
    replace: '[this.#timeCount++] =',
    tests: ['test/simulation/script-time.test.ts'],
  },
  {
    name: 'script-events-keep-order',
    guarantee: 'the keyspace events of an operation come in the order of its commands',
    file: 'src/frontends/redis/engine/key-handle.ts',
    find: 'this.operation.eventCount = order + 1;',
    replace: '',
    tests: ['test/simulation/pipeline-merges.test.ts'],
  },
  {
    name: 'script-ends-with-refusal',
    guarantee: 'a script whose merge was refused no longer counts as running',
    file: 'src/frontends/redis/engine/operation.ts',
    find: "this.#isPaused = decision === 'unfinished';",
    replace: '',
    tests: ['src/frontends/redis/scripts/scripts.test.ts'],
  },
  {
    name: 'script-error-is-its-own',
    guarantee: "a script's own error is neither logged nor listed as a failure of the store",
    file: 'src/frontends/redis/connection/call-diagnostics.ts',
    find: "isFromScript === true ? 'ERR'",
    replace: "false ? 'ERR'",
    tests: ['src/frontends/http/monitoring/recent-routes.test.ts'],
  },
  {
    name: 'lua-hashes-all-bytes',
    guarantee: 'similar long strings do not collide in Lua',
    file: 'src/frontends/redis/scripts/lua-patches.ts',
    find: '[hashAllBytes]',
    replace: '[]',
    tests: ['src/frontends/redis/scripts/lua-libraries.test.ts'],
  },
  {
    name: 'lua-wraps-integers',
    guarantee: 'integer arguments from 2^31 on stay distinct',
    file: 'src/frontends/redis/scripts/lua-patches.ts',
    find: '[wrapInteger]',
    replace: '[]',
    tests: ['src/frontends/redis/scripts/lua-libraries.test.ts'],
  },
  {
    name: 'lua-clamps-positions',
    guarantee: 'a large position lies past the end of a string',
    file: 'src/frontends/redis/scripts/lua-patches.ts',
    find: '[clampPosition, clampOptionalPosition]',
    replace: '[]',
    tests: ['src/frontends/redis/scripts/lua-libraries.test.ts'],
  },
];
