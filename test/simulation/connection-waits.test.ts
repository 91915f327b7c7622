/**
 * The findings about a shared Redis connection, with 1 ms round trips and 2 ms fsyncs. A web request awaits the command under test, two
 * `GET`s and a `SET`. The application learns its remedy only from the text that `status` prints.
 */

import assert from 'node:assert/strict';
import { test } from 'node:test';

import { statusAdvice } from '../../src/cli/output/status-advice.ts';
import type { Finding } from '../../src/api/traffic-schemas.ts';
import { BacklogMeter } from '../../src/redis/engine/pipeline/wait-meters.ts';
import type { Session } from '../../src/redis/server/session.ts';
import { findErrorText, type SimRedisClient } from '../../src/sim/clients/sim-redis-client.ts';
import type { World } from '../../src/sim/kernel/simulation.ts';
import { diagnoseServer } from '../support/redis/simulated-advice.ts';
import { withTimedCluster } from '../support/sim/pipeline-latency.ts';

type Commands = readonly (readonly string[])[];

class Application {
  readonly shared: SimRedisClient;
  readonly second: SimRedisClient;
  readonly server: Session['server'];
  readonly world: World;
  readonly #random: World['random'];
  #advice = '';
  #unansweredCount = 0;

  constructor(world: World, connect: (nodeIndex: number) => SimRedisClient) {
    [this.world, this.#random] = [world, world.random.fork('load')];
    [this.shared, this.second] = [connect(0), connect(0)];
    this.server = this.shared.session?.server ?? assert.fail();
  }

  async readFindings(): Promise<readonly Finding[]> {
    return (await diagnoseServer(this.server)).findings;
  }

  follow(finding: Finding): void {
    this.#advice = statusAdvice([], () => '', 0, [finding]).join('\n');
  }

  /** Sends a pipeline as the advice says. ` | ` separates its commands, and `#` stands for a random number. */
  async send(pipeline: string): Promise<void> {
    const text = pipeline.replaceAll('#', () => String(this.#random.below(1_000)));
    const commands = this.#rewrite(text.split(' | ').map((command) => command.split(' ')));
    const isSeparate = this.#advice.includes(`Send ${commands[0]?.[0]} on a connection of its own`);
    this.#unansweredCount += commands.length;
    const replies = await (isSeparate ? this.second : this.shared).pipeline(commands);
    this.#unansweredCount -= commands.length;
    assert.equal(replies.flat().find(findErrorText), undefined);
  }

  #rewrite(commands: Commands): Commands {
    const [name, ...args] = commands[0] ?? [];
    if (this.#advice.includes(`Send the reads without ${name},`)) return commands.slice(1, -1);
    const [, replaced, single = ''] = /Replace (\w+) with one (\w+) per key/.exec(this.#advice) ?? [];
    if (replaced !== name) return commands;
    return [args.slice(0, args.length / 2), args.slice(args.length / 2)].map((half) => [single, ...half]);
  }

  /** Serves requests that arrive at random, and resolves to their median latency in milliseconds. */
  async serve(
    steps: readonly string[],
    { rate, seconds }: Record<'rate' | 'seconds', number>,
  ): Promise<number> {
    const { monotonicNow } = this.server;
    const unansweredMax = Number(/refuse requests while (\d+) commands/.exec(this.#advice)?.[1] ?? Infinity);
    const timeRequest = async (): Promise<number> => {
      const startMs = monotonicNow();
      for (const step of steps) await this.send(step);
      return monotonicNow() - startMs;
    };
    const requests: Promise<number>[] = [];
    for (const endMs = monotonicNow() + 1_000 * seconds; monotonicNow() < endMs;) {
      if (this.#unansweredCount < unansweredMax) requests.push(timeRequest());
      await this.world.sleep(Math.round((-1e6 * Math.log(this.#random.between(1, 1e6) / 1e6)) / rate));
    }
    return (await Promise.all(requests)).sort((left, right) => left - right)[requests.length >> 1] ?? NaN;
  }

  /** Ages the node's statistics by a minute. */
  passMinute(): void {
    for (const laterMs of [0, 60_001])
      this.server.history.traffic.endInterval(this.server.monotonicNow() + laterMs);
  }
}

/** A `slowdown` of the network and the disks saturates a connection with fewer requests, which saves CPU time. */
async function withApplication(
  body: (application: Application) => Promise<void>,
  { slowdown = 1 } = {},
): Promise<void> {
  await withTimedCluster(
    { roundTripMicros: 1_000 * slowdown, syncMicros: 2_000 * slowdown },
    async (world, connect) => {
      const application = new Application(world, connect);
      await application.send('CLIENT SETNAME web');
      await body(application);
      return 0;
    },
  );
}

const increment = (index: number): string => `redis.call('INCR',KEYS[${index}])`;
const library = `#!lua name=shop\nredis.register_function('limit', function(KEYS) ${increment(1)} end)`;
const limiter = 'MULTI | INCR rl:# | EXEC';
const toWebRequest = (pipeline: string): readonly string[] => [
  pipeline,
  'GET session:#',
  'GET cache:#',
  'SET page:# v EX 600',
];
const repeat = (count: number, pipeline: string): string => Array<string>(count).fill(pipeline).join(' | ');
const listKinds = (findings: readonly Finding[]): readonly string[] => findings.map(({ kind }) => kind);

for (const pipeline of [
  'MULTI | INCR rl:# | SADD seen:# v | EXEC',
  'MULTI | GET item:# | GET item:# | EXEC',
  `EVAL ${increment(1)};${increment(2)} 2 rl:# total:#`,
  'FCALL limit 1 rl:#',
  'GETEX item:# EX 600',
  'MSET item:# v item:# v',
  'DEL item:# item:#',
]) {
  // The single writes that replace these commands stay on the connection, and its reads wait for them.
  const msMax = /^(?:DEL|MSET)/.test(pipeline) ? 70 : 50;
  test(`the printed remedy for ${pipeline} gives 400 requests a second a median under ${msMax} ms [slow]`, async (context) => {
    const steps = toWebRequest(pipeline);
    const prepare = async (application: Application): Promise<void> => {
      if (pipeline.startsWith('FCALL'))
        assert.equal(await application.shared.call(['FUNCTION', 'LOAD', library]), 'shop');
      if (pipeline.includes('item')) await application.send(repeat(300, 'SET item:# v'));
    };
    // A finding takes seconds of load, so it comes from the same load in slow motion.
    let findings: readonly Finding[] = [];
    await withApplication(
      async (application) => {
        await prepare(application);
        await application.serve(steps, { rate: 400 / 25, seconds: 12 });
        findings = await application.readFindings();
      },
      { slowdown: 25 },
    );
    const [finding = assert.fail('no finding')] = findings;
    assert.match(finding.summary, new RegExp(`client "web" queued behind one ${pipeline.split(' ')[0]} `));
    await withApplication(async (application) => {
      await prepare(application);
      const beforeMs = await application.serve(steps, { rate: 400, seconds: 0.4 });
      application.follow(finding);
      const afterMs = await application.serve(steps, { rate: 400, seconds: 0.6 });
      context.diagnostic(`${beforeMs.toFixed(0)} ms before, ${afterMs.toFixed(0)} ms after`);
      assert.ok(beforeMs > msMax && afterMs < msMax);
    });
  });
}

test('serial waits name the command that takes most time, and clear after a minute', () =>
  withApplication(
    async (application) => {
      await application.send(repeat(6, `${repeat(4, `${limiter} | GET a:#`)} | MSET a:# v a:# v`));
      const [finding, ...others] = await application.readFindings();
      assert.deepEqual([finding?.kind, finding?.client, others], ['serial-waits', 'web', []]);
      assert.match(finding?.remedy ?? '', /^Send MULTI on a connection of its own/);
      application.passMinute();
      assert.deepEqual(await application.readFindings(), []);
    },
    { slowdown: 40 },
  ));

test('serial waits do not return once the remedy is applied [slow]', () =>
  withApplication(
    async (application) => {
      // A gap between the random arrivals can interrupt the waits, and so delay the finding.
      let finding: Finding | undefined;
      for (let seconds = 0; finding === undefined && seconds < 60; seconds += 10) {
        await application.serve(toWebRequest(limiter), { rate: 10, seconds: 10 });
        [finding] = await application.readFindings();
      }
      application.follow(finding ?? assert.fail('no finding'));
      application.passMinute();
      await application.serve(toWebRequest(limiter), { rate: 10, seconds: 12 });
      assert.deepEqual(await application.readFindings(), []);
    },
    { slowdown: 40 },
  ));

test('a backlog is counted and named, nothing is refused, and the printed remedy ends it [slow]', (context) =>
  withApplication(
    async (application) => {
      const serve = (): Promise<number> =>
        application.serve(['INCR n | MGET n m'], { rate: 100, seconds: 12 });
      const { clients } = application.server.history.traffic;
      const beforeMs = await serve();
      const [{ atLimitMs }, findings] = [clients, await application.readFindings()];
      assert.ok(atLimitMs > beforeMs && atLimitMs < 12_000 + 2 * beforeMs, `${atLimitMs} ms at the limit`);
      assert.deepEqual(listKinds(findings), ['connection-backlog']);
      application.follow(findings[0] ?? assert.fail());
      application.passMinute();
      const afterMs = await serve();
      context.diagnostic(`${beforeMs.toFixed(0)} ms before, ${afterMs.toFixed(0)} ms after`);
      assert.ok(afterMs < beforeMs / 4);
      assert.deepEqual([await application.readFindings(), clients.atLimitMs], [[], atLimitMs]);
    },
    { slowdown: 5 },
  ));

test('one stall at the limit is no backlog, but a series of stalls is [slow]', () =>
  withApplication(async (application) => {
    const meter = new BacklogMeter(application.shared.session ?? assert.fail());
    const stall = async (seconds: number): Promise<void> => {
      await application.world.sleep(seconds * 1e6);
      meter.update({ isAtLimit: true });
    };
    meter.update({ isAtLimit: true });
    await stall(11);
    assert.deepEqual(await application.readFindings(), []);
    for (let count = 0; count < 10; count++) await stall(2);
    assert.deepEqual(listKinds(await application.readFindings()), ['connection-backlog']);
  }));

const harmlessLoads: Readonly<Record<string, (application: Application) => Promise<unknown>>> = {
  'a limiter at half the capacity of its connection': (application) =>
    application.serve(toWebRequest(limiter), { rate: 8, seconds: 15 }),
  'a short bulk load of large MSETs': (application) =>
    application.send(repeat(120, `MSET${' a:# v'.repeat(17)}`)),
  'a rare transaction behind other slow requests': (application) =>
    application.send(repeat(6, `${repeat(20, 'INCR n:# | MGET a:# b:#')} | ${limiter} | MGET a b`)),
  async 'a series of bursts with pauses between them'(application) {
    for (let burst = 0; burst < 12; burst++) {
      await application.send(repeat(55, `${limiter} | GET a:#`));
      await application.world.sleep(3e6);
    }
    assert.ok(application.server.history.traffic.clients.atLimitMs > 10_000);
  },
  async 'a pipeline behind a blocking command'(application) {
    await application.send(`BLPOP jobs 15 | ${limiter} | ${repeat(200, `GET ${'a'.repeat(100)}#`)}`);
    assert.ok(application.server.history.traffic.clients.atLimitMs < 1_000);
  },
};

for (const [name, run] of Object.entries(harmlessLoads))
  test(`${name} is no finding [slow]`, () =>
    withApplication(
      async (application) => {
        await run(application);
        assert.deepEqual(await application.readFindings(), []);
      },
      { slowdown: 10 },
    ));
