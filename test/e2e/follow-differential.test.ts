/**
 * A differential test of `follow`. A real replica is attached beside each `follow`, while an application sends random writes and the source
 * suffers a fault. After the cut-over, the cluster must have exactly the keys of those replicas. `FIRST_SEED` selects other writes.
 */

import assert from 'node:assert/strict';
import { existsSync } from 'node:fs';
import { describe, test } from 'node:test';

import { pinnedSources } from '../../scripts/test/environment.mjs';
import { slotOf } from '../../src/core/ring/partitioner.ts';
import { TemporaryCluster } from '../../src/testing/temporary-cluster.ts';
import { toList } from '../../src/tools/redis-migration/plan/paced-reader.ts';
import { parseInfo } from '../../src/tools/redis-migration/server-state.ts';
import { hashTags, RandomWriter } from '../support/redis/random-writer.ts';
import {
  connectToServer,
  fetchNodeId,
  RedisTopology,
  waitForLink,
  waitForReply,
  type TestServer,
} from '../support/servers/redis-topology.ts';
import { missing } from '../support/skips.ts';
import { seedSweep } from '../support/sweeps.ts';
import { until } from '../support/wait.ts';
import { runCommand, startCommand, type CommandResult } from './run-command.ts';
import { patientTiming } from './wait-timeout.ts';

const [seed = 1] = seedSweep(1);
const databases = [0, 1, 2, 3, 4, 5];
const readCommands: Readonly<Record<string, string>> = {
  string: 'GET @',
  list: 'LRANGE @ 0 -1',
  set: 'SMEMBERS @',
  hash: 'HGETALL @',
  zset: 'ZRANGE @ 0 -1 WITHSCORES',
  stream: 'XRANGE @ - +',
};

interface Follower {
  readonly waitForOutput: (pattern: RegExp) => Promise<void>;
  readonly result: Promise<CommandResult>;
  readonly interrupt: () => Promise<CommandResult>;
}

/** One move of an application from Redis into a cluster. */
class Move {
  readonly redis: RedisTopology;
  readonly #stack: AsyncDisposableStack;
  readonly #node: TestServer;
  /** The real replica and the latest `follow` of each source. */
  readonly #replicas = new Map<TestServer, TestServer>();
  readonly #followers = new Map<TestServer, Follower>();

  private constructor(stack: AsyncDisposableStack, folder: string, node: TestServer) {
    [this.redis, this.#stack, this.#node] = [new RedisTopology(stack, folder), stack, node];
  }

  static async start(stack: AsyncDisposableStack, folder: string): Promise<Move> {
    const cluster = await TemporaryCluster.create({
      nodes: 1,
      settings: { n: 1, r: 1, w: 1, timing: patientTiming },
    });
    stack.defer(() => cluster.remove());
    await cluster.start();
    return new Move(stack, folder, await connectToServer(stack, cluster.node('n1').address.port));
  }

  async startWriter({ port }: TestServer, database: number): Promise<RandomWriter> {
    const writer = this.#stack.use(new RandomWriter({ port, seed, database }));
    await writer.writeMore();
    return writer;
  }

  async follow(source: TestServer, ...options: readonly string[]): Promise<Follower> {
    if (!this.#replicas.has(source)) this.#replicas.set(source, await this.redis.startReplica(source));
    const { child, result } = startCommand([...this.#formatCommand(source), '--delete', ...options]);
    this.#stack.defer(() => void child.kill('SIGKILL'));
    let output = '';
    child.stderr?.on('data', (chunk) => (output += String(chunk)));
    const follower = {
      result,
      waitForOutput: async (pattern: RegExp): Promise<void> => {
        await until(
          () => pattern.test(output) || (child.exitCode ?? child.signalCode) !== null,
          () => output,
        );
        assert.match(output, pattern);
      },
      interrupt: (): Promise<CommandResult> => {
        child.kill('SIGINT');
        return result;
      },
    };
    await follower.waitForOutput(/ s behind/);
    this.#followers.set(source, follower);
    return follower;
  }

  check(source: TestServer): Promise<CommandResult> {
    return runCommand([...this.#formatCommand(source), '--check']);
  }

  /**
   * Stops the application and each `follow`, and compares the cluster with the real replicas. `masters` has the master of each source that is
   * a replica.
   */
  async cutOver(writer: RandomWriter, masters = new Map<TestServer, TestServer>()): Promise<void> {
    await writer.writeMore();
    await writer[Symbol.asyncDispose]();
    const expected = new Map<string, string>();
    for (const [source, replica] of this.#replicas) {
      const master = masters.get(source);
      if (master !== undefined) await waitForOffset(source, master);
      const { code, stdout, stderr } = await this.#stopFollowing(source);
      const verdict =
        master === undefined ? /has caught up/ : /The server is a replica of .* that master\.$/m;
      assert.match(stdout + stderr, verdict);
      assert.equal(code, master === undefined ? 0 : 1);
      await waitForOffset(replica, source);
      for (const [name, content] of await readAll(replica)) expected.set(name, content);
    }
    assert.ok(expected.size > 100, `only ${expected.size} keys were written`);
    assert.deepEqual(await readAll(this.#node), expected);
    for (const { code, stdout, stderr } of await Promise.all(
      this.#replicas.keys().map((source) => this.check(masters.get(source) ?? source)),
    ))
      assert.equal(code, 0, stdout + stderr);
  }

  /** On a busy machine the confirmation can time out. The operator then runs the same command again. */
  async #stopFollowing(source: TestServer): Promise<CommandResult> {
    let result = await (this.#followers.get(source) ?? assert.fail()).interrupt();
    for (let attempt = 0; attempt < 3 && result.stderr.includes('has not confirmed'); attempt++)
      result = await (await this.follow(source)).interrupt();
    return result;
  }

  #formatCommand({ port }: TestServer): readonly string[] {
    return ['follow', `127.0.0.1:${port}`, '--addr', `127.0.0.1:${this.#node.port}`];
  }
}

async function fetchOffset({ call }: TestServer): Promise<number> {
  return parseInfo(String(await call('INFO replication'))).offset;
}

async function waitForOffset(replica: TestServer, master: TestServer): Promise<void> {
  const offset = await fetchOffset(master);
  await until(async () => (await fetchOffset(replica)) >= offset);
}

/** The type and value of each key, and whether it expires. It shares no code with `follow --check`, which could make the same mistake. */
async function readAll({ call }: TestServer): Promise<ReadonlyMap<string, string>> {
  const contents = new Map<string, string>();
  for (const database of databases) {
    await call(`SELECT ${database}`);
    for (const key of toList(await call('KEYS *')).map(String)) {
      const type = String(await call(`TYPE ${key}`));
      const parts = [await call(readCommands[type]?.replace('@', key) ?? 'PING')].flat().map(String);
      const elements =
        type === 'hash'
          ? Array.from(
              parts.keys().filter((at) => at % 2 === 0),
              (at) => `${parts[at]}=${parts[at + 1]}`,
            )
          : parts;
      const value = type === 'hash' || type === 'set' ? elements.toSorted() : elements;
      contents.set(
        `${database}/${key}`,
        `${type} ${value.join()} ${(await call(`TTL ${key}`)) === -1 ? 'stays' : 'expires'}`,
      );
    }
  }
  return contents;
}

/** Moves a slot key by key, as `redis-cli --cluster reshard` does, while the application writes. */
async function migrateSlot(from: TestServer, to: TestServer, writer: RandomWriter): Promise<void> {
  const slot = hashTags.map((tag) => slotOf(Buffer.from(tag))).find((each) => each < 8_192);
  await to.call(`CLUSTER SETSLOT ${slot} IMPORTING ${await fetchNodeId(from)}`);
  await from.call(`CLUSTER SETSLOT ${slot} MIGRATING ${await fetchNodeId(to)}`);
  for (const count of [5, 1_000]) {
    const keys = toList(await from.call(`CLUSTER GETKEYSINSLOT ${slot} ${count}`)).map(String);
    await from.client.callOrThrow('MIGRATE', '127.0.0.1', String(to.port), '', '0', '60000', 'KEYS', ...keys);
    await writer.writeMore();
  }
  for (const { call } of [to, from]) await call(`CLUSTER SETSLOT ${slot} NODE ${await fetchNodeId(to)}`);
}

const scenarios: Readonly<Record<string, (move: Move) => Promise<void>>> = {
  'a master that drops its replicas': async (move) => {
    const master = await move.redis.startMaster();
    const writer = await move.startWriter(master, 0);
    writer.databases = databases;
    await move.follow(master);
    await writer.writeMore();
    await master.call('CLIENT KILL TYPE replica');
    await move.cutOver(writer);
  },

  'a replica, whose stream starts outside database 0': async (move) => {
    const master = await move.redis.startMaster();
    const replica = await move.redis.startReplica(master);
    const writer = await move.startWriter(master, 2);
    await move.follow(replica);
    await writer.writeMore();
    writer.databases = databases;
    await move.cutOver(writer, new Map([[replica, master]]));
  },

  'a replica whose master has a write that it lacks, although its link is up': async (move) => {
    const master = await move.redis.startMaster();
    const replica = await move.redis.startReplica(master);
    await master.call('SET balance 100');
    await waitForOffset(replica, master);
    const follower = await move.follow(replica);
    // A paused replica serves reads, but applies nothing from its master.
    await replica.call('CLIENT PAUSE 600000 WRITE');
    await master.call('SET balance 40');
    for (const { code, stderr } of [await follower.interrupt(), await move.check(replica)]) {
      assert.equal(code, 1);
      assert.match(stderr, new RegExp(`is a replica of 127.0.0.1:${master.port},`));
    }
    await replica.call('CLIENT UNPAUSE');
  },

  'a replica that loses its master for a while': async (move) => {
    const master = await move.redis.startMaster();
    const replica = await move.redis.startReplica(master);
    const writer = await move.startWriter(master, 0);
    writer.databases = databases;
    const follower = await move.follow(replica);
    await replica.call('CONFIG SET masterauth wrong');
    await master.call('CLIENT KILL TYPE replica');
    await follower.waitForOutput(/has lost its master/);
    await writer.writeMore();
    for (const { code, stdout } of [await follower.interrupt(), await move.check(replica)])
      assert.equal(code, 1, stdout);
    await replica.client.callOrThrow('CONFIG', 'SET', 'masterauth', '');
    await waitForLink(replica);
    await move.follow(replica);
    await move.cutOver(writer, new Map([[replica, master]]));
  },

  'a busy server': async (move) => {
    const master = await move.redis.startMaster('--busy-reply-threshold', '10');
    const writer = await move.startWriter(master, 0);
    writer.databases = databases;
    await master.call('ZADD day 1 ada');
    const follower = await move.follow(master);
    await using stack = new AsyncDisposableStack();
    const { client } = await connectToServer(stack, master.port);
    const replies = [
      client.call('ZUNIONSTORE', 'week', '1', 'day'),
      client.call('EVAL', 'while true do end', '0'),
    ];
    await follower.waitForOutput(/BUSY/).finally(() => master.call('SCRIPT KILL'));
    await Promise.all(replies);
    await move.cutOver(writer);
  },

  'the shards of a cluster, one through its replica': async (move) => {
    const { first, second, replica } = await move.redis.startCluster();
    const writer = await move.startWriter(first, 0);
    await Promise.all([move.follow(replica), move.follow(second)]);
    const { stdout } = await runCommand([
      'follow',
      `127.0.0.1:${replica.port}`,
      '--plan',
      '--json',
      '--config',
      'missing.json',
    ]);
    assert.deepEqual((JSON.parse(stdout) as { readonly unread: unknown }).unread, []);
    await move.cutOver(writer, new Map([[replica, first]]));
  },

  'a shard that fails over': async (move) => {
    const { first, second, replica } = await move.redis.startCluster();
    const writer = await move.startWriter(first, 0);
    await Promise.all([move.follow(first), move.follow(second)]);
    await replica.call('CLUSTER FAILOVER');
    await waitForLink(first);
    await writer.writeMore();
    await move.cutOver(writer, new Map([[first, replica]]));
  },

  'a slot that migrates, which ends follow on both shards until it runs again': async (move) => {
    const { first, second } = await move.redis.startCluster();
    const writer = await move.startWriter(first, 0);
    const followers = await Promise.all([move.follow(first), move.follow(second)]);
    await migrateSlot(first, second, writer);
    for (const { waitForOutput, result } of followers) {
      await waitForOutput(/is being resharded.*\n.*--accept-loss/);
      assert.equal((await result).code, 1);
    }
    await Promise.all([move.follow(first, '--accept-loss'), move.follow(second, '--accept-loss')]);
    await move.cutOver(writer);
  },

  'a scope, which a script crosses, but not the expiry of keys on both sides': async (move) => {
    const master = await move.redis.startMaster();
    await master.call('SET shop:stock 5');
    const { waitForOutput, result } = await move.follow(master, '--prefix', 'shop:');
    await Promise.all(
      hashTags.flatMap((tag) => ['shop', 'billing'].map((side) => master.call(`SET ${side}:${tag} 1 PX 20`))),
    );
    await waitForReply(master, 'KEYS *', /^shop:stock$/);
    await master.call(
      "EVAL redis.call('DECR',KEYS[1])redis.call('RPUSH',KEYS[2],1) 2 shop:stock billing:jobs",
    );
    await waitForOutput(/a script or transaction on "shop:stock", .* and on "billing:jobs"/);
    assert.equal((await result).code, 1);
  },
};

for (const { name, folder } of pinnedSources) {
  describe(
    `follow beside a replica of ${name}, seed ${seed}`,
    { skip: !existsSync(folder) && missing(name) },
    () => {
      for (const [title, run] of Object.entries(scenarios)) {
        test(title, async () => {
          await using stack = new AsyncDisposableStack();
          await run(await Move.start(stack, folder));
        });
      }
    },
  );
}
