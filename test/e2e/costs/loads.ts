/** The requests whose cost is counted. A read finds the keys that an earlier write has stored. */

import { encodeCommand } from '../../../src/tools/redis-migration/resp.ts';

export interface Load {
  readonly title: string;
  /** Requests sent in one packet. */
  readonly pipeline: number;
  readonly request: (key: string) => string;
  /** Matches one successful reply. */
  readonly reply: RegExp;
}

const value = 'v'.repeat(100);
const rateLimiter =
  "local n = redis.call('INCR', KEYS[1]) if n == 1 then redis.call('PEXPIRE', KEYS[1], ARGV[1]) end return n";

const set: Load = {
  title: 'SET',
  pipeline: 1,
  request: (key) => encode('SET', key, value),
  reply: /\+OK\r\n/g,
};
const get: Load = {
  title: 'GET',
  pipeline: 1,
  request: (key) => encode('GET', key),
  reply: /\$100\r\nv{100}\r\n/g,
};

export const loads = {
  // These come first, so that the sampling of hot keys has thinned out for the others, as on a busy node.
  pipelinedSet: { ...set, title: 'one of 64 pipelined SETs', pipeline: 64 },
  pipelinedGet: { ...get, title: 'one of 64 pipelined GETs', pipeline: 64 },
  httpPut: {
    title: 'HTTP PUT',
    pipeline: 1,
    request: (key) => `PUT /kv/${key} HTTP/1.1\r\nHost: localhost\r\nContent-Length: 100\r\n\r\n${value}`,
    reply: /^HTTP\/1.1 204 .*?\r\n\r\n/gs,
  },
  httpGet: {
    title: 'HTTP GET',
    pipeline: 1,
    request: (key) => `GET /kv/${key} HTTP/1.1\r\nHost: localhost\r\n\r\n`,
    reply: /^HTTP\/1.1 200 .*?\r\n\r\nv{100}/gs,
  },
  set,
  get,
  incr: { title: 'INCR', pipeline: 1, request: (key) => encode('INCR', `count-${key}`), reply: /:\d+\r\n/g },
  expire: {
    title: 'EXPIRE',
    pipeline: 1,
    request: (key) => encode('EXPIRE', key, String(nextTtlSeconds++)),
    reply: /:1\r\n/g,
  },
  script: {
    title: 'a script on one key',
    pipeline: 1,
    request: (key) => encode('EVAL', rateLimiter, '1', `limit-${key}`, '3600000'),
    reply: /:\d+\r\n/g,
  },
} satisfies Record<string, Load>;

/** Each `EXPIRE` sets another time, even if the clock has not moved. */
let nextTtlSeconds = 86_400;

function encode(...args: readonly string[]): string {
  return encodeCommand(args).toString();
}
