/**
 * What a Node web server sends for each request: a rate limiter's script, a session's `GET`, a cache's `GET`, and the session's `EXPIRE`.
 *
 * All requests share one ioredis connection to one node, as they do behind Sentinel. One request in ten saves its session instead of
 * extending it, and one in twenty refills the cache.
 */

import assert from 'node:assert/strict';
import { randomInt } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';

import { Redis } from 'ioredis';

import { createLatencyHistogram, recordLatency } from '../../latencies.ts';
import { runPublished, type Bench } from '../bench.ts';
import type { RunningContestant } from '../contestants.ts';
import { measureLibrary } from '../measure-library.ts';
import type { Run, Section } from '../results.ts';

export interface WebLoad {
  readonly round: number;
  readonly durationMs: number;
  /** If set, requests arrive as a Poisson process, however many are unfinished. The default is a closed loop. */
  readonly arrivalsPerSecond?: number;
  /** How the rate limiter counts; by a script by default. */
  readonly limiter?: 'script' | 'MULTI';
  /** Whether the rate limiter has a connection of its own. */
  readonly hasLimiterConnection?: boolean;
}

/** Serves one request. Its latency counts from `dueMs`. */
type Serve = (dueMs: number) => Promise<void>;

const requestsAtOnce = 32;
const userCount = 2_000;
const pageCount = 2_000;
const page = 'p'.repeat(1_500);
const session = 's'.repeat(200);
const sessionSeconds = 86_400;
const windowMs = 60_000;
const limiterScript = `local hits = redis.call('INCR', KEYS[1])
  if hits == 1 then redis.call('PEXPIRE', KEYS[1], ARGV[1]) end
  return { hits, redis.call('PTTL', KEYS[1]) }`;

/** Measures the section on all servers that speak the Redis protocol. */
export async function measureWeb(bench: Bench): Promise<Pick<Section, 'settings' | 'points'>> {
  const durationMs = bench.profile.published.runMs;
  const plans = bench.contestants
    .filter(({ dialog }) => dialog.kind === 'redis')
    .map((contestant) => ({ contestant, operation: 'web request', at: requestsAtOnce }));
  const points = await runPublished(bench, plans, ({ contestant }, round) =>
    measureWebRequests(contestant, { durationMs, round }),
  );
  return {
    points,
    settings: { connections: '1', users: String(userCount), 'cached pages': String(pageCount) },
  };
}

/** Serves web requests. Rejects if a command fails. */
export async function measureWebRequests(
  { server }: Pick<RunningContestant, 'server'>,
  load: WebLoad,
): Promise<Run> {
  const { hostname, port } = server.urls[0] ?? assert.fail();
  const redis = new Redis(Number(port), hostname);
  const limiter = load.hasLimiterConnection === true ? redis.duplicate() : redis;
  try {
    const limiterSha = String(await limiter.script('LOAD', limiterScript));
    const latencies = createLatencyHistogram();
    const serve: Serve = async (dueMs) => {
      const key = `rl:${randomInt(userCount)}`;
      await (load.limiter === 'MULTI'
        ? limitByMulti(limiter, key)
        : limiter.evalsha(limiterSha, 1, key, windowMs));
      await servePage(redis);
      recordLatency(latencies, performance.now() - dueMs);
    };
    const { round, durationMs, arrivalsPerSecond } = load;
    const run = (): Promise<number> =>
      arrivalsPerSecond === undefined
        ? runClosedLoop(serve, load)
        : runArrivals(serve, { durationMs, arrivalsPerSecond });
    return await measureLibrary(server, { round, latencies, run });
  } finally {
    redis.disconnect();
    limiter.disconnect();
  }
}

async function runClosedLoop(serve: Serve, { durationMs }: WebLoad): Promise<number> {
  const endMs = performance.now() + durationMs;
  let count = 0;
  const serveUntilEnd = async (): Promise<void> => {
    do {
      count++;
      await serve(performance.now());
    } while (performance.now() < endMs);
  };
  await Promise.all(Array.from({ length: requestsAtOnce }, serveUntilEnd));
  return count;
}

async function runArrivals(
  serve: Serve,
  { durationMs, arrivalsPerSecond }: Readonly<Record<'durationMs' | 'arrivalsPerSecond', number>>,
): Promise<number> {
  const startMs = performance.now();
  const requests: Promise<void>[] = [];
  for (let atMs = 0; atMs < durationMs; atMs -= (Math.log(Math.random()) * 1_000) / arrivalsPerSecond) {
    const dueMs = startMs + atMs;
    // A timer may fire slightly early.
    requests.push(sleep(atMs).then(() => serve(Math.min(dueMs, performance.now()))));
  }
  return (await Promise.all(requests)).length;
}

async function limitByMulti(redis: Redis, key: string): Promise<void> {
  for (const [error] of (await redis.multi().incr(key).pexpire(key, windowMs).exec()) ?? [])
    assert.ifError(error);
}

async function servePage(redis: Redis): Promise<void> {
  const [sessionKey, pageKey] = [`sess:${randomInt(userCount)}`, `cache:${randomInt(pageCount)}`];
  const isNew = (await redis.get(sessionKey)) === null;
  await redis.get(pageKey);
  if (randomInt(20) === 0) await redis.set(pageKey, page, 'EX', 600);
  if (isNew || randomInt(10) === 0) await redis.set(sessionKey, session, 'EX', sessionSeconds);
  else await redis.expire(sessionKey, sessionSeconds);
}
