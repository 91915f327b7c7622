/**
 * Redis clients that pipeline, and other clients that try to catch a request overtaking another.
 *
 * - Writers send random pipelines, often while their last one is still running. They also compete for a lock, which they release by the
 *   usual script, pipelined after the write that the lock protects.
 * - Observers read the keys of writes that are in flight, the later write first.
 * - A subscriber notes when, and in which order, the writers' messages arrive.
 */

import type { SimRandom } from '../../kernel/sim-random.ts';
import type { World } from '../../kernel/simulation.ts';
import type { Workload } from '../../plans/swarm-plan.ts';
import type { SimCluster } from '../../sim-cluster.ts';
import { findErrorText } from '../sim-redis-client.ts';
import type { SimRedis } from '../sim-redis.ts';
import {
  createDelete,
  createFullRead,
  createRead,
  createSet,
  drawWrite,
  formatValue,
  functionLibrary,
  isAppendOnly,
  parseEntries,
  parseId,
  qualifyKey,
  type WorkloadKey,
} from './key-commands.ts';
import type { PipelinedRequest, PipelineHistory } from './pipeline-history.ts';
import { RandomPipelines } from './random-pipelines.ts';
import { RecordingConnection } from './recording-connection.ts';

const unlockScript =
  "if redis.call('GET', KEYS[1]) == ARGV[1] then return redis.call('DEL', KEYS[1]) end return 0";
const protectedKey: WorkloadKey = { database: 0, name: 'log', type: 'log' };
const lockAttemptsMax = 4;
const loadAttemptsMax = 10;
const pipelinesPerBurst = 2;
const observerCount = 2;
const observationsPerBurstMax = 10;
const rewriteCount = 8;
const raceCount = 12;
/** About the time that a write takes to reach all replicas. */
const pollDelayMicrosMax = 1_000;
const pauseMicrosMax = 3_000;

interface PipelineContext {
  readonly world: World;
  readonly cluster: SimCluster;
  readonly redis: SimRedis;
  readonly workload: Workload;
  /** The first prefix is given to some of each writer's own keys. The others may cover shared keys, but no lock. */
  readonly unorderedPrefixes: readonly string[];
  readonly maySwapSmallSets: boolean;
  readonly isSloppy: boolean;
}

export class PipelineWorkload implements PipelineHistory {
  readonly requests: PipelinedRequest[] = [];
  readonly writeOrders = new Map<string, { readonly ids: number[]; readonly isComplete: boolean }>();
  readonly unorderedPrefixes: readonly string[];
  readonly maySwapSmallSets: boolean;
  readonly isSloppy: boolean;
  readonly #context: PipelineContext;
  readonly #random: SimRandom;
  readonly #writers: (RandomPipelines | undefined)[] = [];
  /** By their names in the history. */
  readonly #keys = new Map<string, WorkloadKey>();
  #connectionCount = 0;

  constructor(context: PipelineContext) {
    this.unorderedPrefixes = context.unorderedPrefixes;
    this.maySwapSmallSets = context.maySwapSmallSets;
    this.isSloppy = context.isSloppy;
    this.#context = context;
    this.#random = context.world.random.fork('pipelines');
  }

  /** Resolves to whether the writers' function library has been stored. */
  async loadFunctions(): Promise<boolean> {
    for (let attempt = 0; attempt < loadAttemptsMax; attempt++) {
      const { client } = this.#connect() ?? {};
      const reply = await client?.call(['FUNCTION', 'LOAD', 'REPLACE', functionLibrary]);
      client?.close();
      if (reply === 'pipelines') return true;
    }
    return false;
  }

  /** Starts the subscriber. It never reconnects, since messages are ordered only within one subscription. */
  async subscribe(): Promise<void> {
    const { client } = this.#connect() ?? {};
    if (client === undefined) return;
    client.onMessage = (message) => {
      const [, , channel, value] = message as readonly unknown[];
      const id = parseId(value);
      this.#recordWrites(String(channel), [id]);
      // The message proves that its request has taken effect, even if the reply is still held up by earlier ones.
      const request = this.requests[id - 1];
      if (request !== undefined)
        request.endMicros = Math.min(request.endMicros, this.#context.world.scheduler.nowMicros);
    };
    await client.call(['PSUBSCRIBE', 'channel:*']);
  }

  /** Lets all clients work at once for a moment. Resolves when every request has an outcome. */
  async sendBurst(): Promise<void> {
    // Each burst has its own lock, because a fault may leave a lock held for ever.
    const lock: WorkloadKey = { database: 0, name: `lock${this.requests.length}`, type: 'string' };
    await Promise.all([
      ...Array.from({ length: this.#context.workload.clients }, (_, index) => this.#write(index, lock)),
      ...Array.from({ length: observerCount }, () => this.#observe()),
    ]);
  }

  /** Lets one client rewrite a large value, while others poll it with pipelined reads. Their replicas then often disagree. */
  async sendRewrites(): Promise<void> {
    const writer = this.#connect();
    if (writer === undefined) return;
    const { valueBytesMax } = this.#context.workload;
    const key: WorkloadKey = { database: 0, name: `${writer.name}:polled`, type: 'string' };
    this.#keys.set(key.name, key);
    const readers = Array.from({ length: observerCount }, () => this.#connect() ?? []).flat();
    const poll = async (reader: RecordingConnection): Promise<void> => {
      await this.#pause(pollDelayMicrosMax);
      for (let count = this.#random.between(2, 4); count > 0; count--) reader.sendCommand(createRead(key));
      await reader.drained;
    };
    for (let count = 0; count < rewriteCount; count++) {
      writer.sendCommand(
        createSet(key, formatValue(writer.nextId, this.#random.between(valueBytesMax >>> 2, valueBytesMax))),
      );
      await Promise.all([writer.drained, ...readers.map(poll)]);
    }
    for (const { client } of [writer, ...readers]) client.close();
  }

  /**
   * Lets two clients each write a key of its own, perhaps append to a common log, and read the other's key, in one pipeline (Dekker's
   * algorithm). If either command overtakes the write, both clients can miss each other.
   */
  async sendRaces(): Promise<void> {
    const connections = [this.#connect(), this.#connect()].filter((connection) => connection !== undefined);
    const random = this.#random;
    for (let round = 0; round < raceCount; round++) {
      const keys = connections.map(({ name }): WorkloadKey => ({
        database: 0,
        name: `${name}:race${round}`,
        type: random.pick(['string', 'hash'] as const),
      }));
      const hasLog = random.below(2) === 0;
      for (const key of [...keys, protectedKey]) this.#keys.set(key.name, key);
      await Promise.all(
        connections.map(async (connection, index) => {
          await this.#pause(pollDelayMicrosMax);
          const written = keys.slice(index, index + 1).concat(hasLog ? [protectedKey] : []);
          for (const key of written)
            connection.sendCommand(drawWrite(key, formatValue(connection.nextId), random));
          for (const key of keys.toSpliced(index, 1)) connection.sendCommand(createRead(key));
          await connection.drained;
        }),
      );
    }
    for (const { client } of connections) client.close();
  }

  /** Reads every key that was used. Call it once the cluster is quiescent. Resolves to the errors. */
  async readFinalState(): Promise<string[]> {
    const connection = this.#connect();
    if (connection === undefined) return ['no node is serving'];
    const keys = [...new Set(this.requests.flatMap((request) => this.#listKeys(request)))];
    const read = async (key: WorkloadKey): Promise<string | undefined> => {
      connection.select(key.database);
      if (!isAppendOnly(key)) {
        const request = connection.sendCommand(createRead(key));
        await connection.drained;
        return request.error;
      }
      const reply = await connection.client.call(createFullRead(key));
      this.writeOrders.set(qualifyKey(key), { ids: parseEntries(reply), isComplete: true });
      return findErrorText(reply);
    };
    const errors: string[] = [];
    for (const key of keys.sort((left, right) => left.database - right.database)) {
      let error = await read(key);
      // Memory may still be scarce.
      while (error?.startsWith('BUSY') === true) error = await read(key);
      if (error !== undefined) errors.push(`${qualifyKey(key)} cannot be read: ${error}`);
    }
    return errors;
  }

  async #write(index: number, lock: WorkloadKey): Promise<void> {
    if (this.#writers[index]?.connection.client.isClosed !== false)
      this.#writers[index] = this.#createWriter();
    const writer = this.#writers[index];
    if (writer === undefined) return;
    for (let count = 0; count < pipelinesPerBurst; count++) {
      if (this.#random.below(4) === 0) await this.#writeUnderLock(writer.connection, lock);
      else writer.send();
      await (this.#random.below(2) === 0 ? writer.connection.drained : this.#pause());
    }
    await writer.connection.drained;
  }

  async #writeUnderLock(connection: RecordingConnection, lock: WorkloadKey): Promise<void> {
    for (let attempt = 0; attempt < lockAttemptsMax; attempt++) {
      const token = formatValue(connection.nextId);
      const set = createSet(lock, token);
      const acquire = connection.send({
        kind: 'command',
        commands: [[...set.command, 'NX']],
        parts: [set],
        refusal: null,
      });
      connection.sendMultiKey(
        'MGET',
        [protectedKey, { ...protectedKey, name: '{shared}log' }].map(createRead),
      );
      await connection.drained;
      if (acquire.outcome !== 'acknowledged') continue;
      this.#context.world.coverage.count('pipelines.locks');
      connection.sendCommand(drawWrite(protectedKey, formatValue(connection.nextId), this.#random));
      const commands = [['EVAL', unlockScript, '1', lock.name, token]];
      const release = connection.send({ kind: 'one-key script', commands, parts: [createDelete(lock)] });
      // Nobody else can have acquired the lock yet, so the holders are recorded in their true order.
      const ids = this.#recordWrites(lock.name, [acquire.id, release.id]);
      await connection.drained;
      // A refused release leaves the lock held. If another holder follows nevertheless, the checker reports the release.
      if (release.outcome === 'refused' && ids.at(-1) === release.id) ids.pop();
      return;
    }
  }

  async #observe(): Promise<void> {
    const random = this.#random;
    const connection = this.#connect();
    if (connection === undefined) return;
    for (let count = 0; count < observationsPerBurstMax; count++) {
      await this.#pause();
      const writes = this.requests.filter(
        ({ endMicros, accesses }) => endMicros === Infinity && accesses.some(({ kind }) => kind !== 'read'),
      );
      if (writes.length === 0) break;
      const writer = random.pick(writes).connection;
      const oldestWrites = writes.filter((write) => write.connection === writer).slice(0, 4);
      const keys = oldestWrites.flatMap((write) => this.#listKeys(write)).reverse();
      connection.select(keys[0]?.database ?? 0);
      const reads = keys
        .filter(({ database }) => database === connection.database)
        .slice(-4)
        .map(createRead);
      const method = random.pick(['snapshot', 'one by one', 'at once'] as const);
      if (method === 'snapshot') connection.sendTransaction(reads);
      for (const read of method === 'snapshot' ? [] : reads) {
        connection.sendCommand(read);
        if (method === 'one by one') await connection.drained;
      }
      await connection.drained;
    }
    connection.client.close();
  }

  #listKeys({ accesses }: PipelinedRequest): WorkloadKey[] {
    return accesses.flatMap(({ key }) => this.#keys.get(key) ?? []);
  }

  /** Appends to the write order of a lock or a channel, and returns all of it. */
  #recordWrites(key: string, newIds: readonly number[]): number[] {
    const order = this.writeOrders.get(key) ?? { ids: [], isComplete: false };
    order.ids.push(...newIds);
    this.writeOrders.set(key, order);
    return order.ids;
  }

  /** A new connection gets new keys, since its node's clock may be behind that of the last node. */
  #createWriter(): RandomPipelines | undefined {
    const connection = this.#connect();
    if (connection === undefined) return undefined;
    const writer = new RandomPipelines(
      connection,
      this.#random.fork(connection.name),
      this.#context.workload.valueBytesMax,
      this.unorderedPrefixes[0],
    );
    for (const key of writer.keys) if (!this.#keys.has(qualifyKey(key))) this.#keys.set(qualifyKey(key), key);
    return writer;
  }

  #connect(): RecordingConnection | undefined {
    const { world, cluster, redis } = this.#context;
    redis.startAll(cluster.nodes);
    const node = this.#random.pick(cluster.nodes);
    const client = redis.connect(node);
    return (
      client &&
      new RecordingConnection(
        `c${++this.#connectionCount}-${node.id}`,
        client,
        world.scheduler,
        this.requests,
      )
    );
  }

  #pause(microsMax = pauseMicrosMax): Promise<void> {
    return this.#context.world.sleep(this.#random.between(1, microsMax));
  }
}
