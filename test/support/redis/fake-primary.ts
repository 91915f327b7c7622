/**
 * A fake Redis primary for replication tests. It supports the commands of a `RedisHarness`, plus `PSYNC`. Write through `change`, which
 * also propagates the command to the replicas.
 */

import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { connect, createServer, type AddressInfo, type Server, type Socket } from 'node:net';
import type { TestContext } from 'node:test';

import { computeCrc64 } from '../../../src/redis/data-types/dump/crc64.ts';
import { encodeLength, encodeText } from '../../../src/redis/data-types/dump/dump-primitives.ts';
import type { DumpReader } from '../../../src/redis/data-types/dump/compact-encodings.ts';
import { IncrementalReader } from '../../../src/tools/redis-migration/incremental-reader.ts';
import { encodeCommand, readCommand, readReply } from '../../../src/tools/redis-migration/resp.ts';
import { multibulk, startRedisHarness, type RedisHarness } from './test-harness.ts';
import type { StoredRecord } from '../../../src/core/record/record.ts';
import { afterTest } from '../after-test.ts';

interface Saved {
  readonly records: readonly StoredRecord[];
  readonly id: string;
  readonly offset: number;
}

export class FakePrimary {
  readonly port: number;
  readonly #listener: Server;
  readonly #harness: RedisHarness;
  readonly #replicas = new Set<Socket>();
  /** All bytes written to the replication stream so far. */
  #history: Buffer = Buffer.alloc(0);
  /** The oldest offset from which a replica can resume. */
  #backlogStart = 0;
  #id = randomId();
  #runId = randomId();
  #saved: Saved = { records: [], id: '', offset: -2 };
  /** The saved state loaded at the last restart. `INFO` reports it as `master_replid2` and `second_repl_offset`. */
  #loaded = this.#saved;
  readonly #sockets = new Set<Socket>();
  /** Whether to imitate a future Redis version, whose RDB snapshots begin with a value of an unknown type. */
  isFutureVersion = false;
  /** Further lines of the reply to `INFO`, for example those of a replica. */
  infoLines: readonly string[] = [];
  /** The database that snapshots name in `repl-stream-db`. */
  streamDatabase: number | undefined;
  /** The number of full resynchronisations. */
  snapshots = 0;
  /** A hook that intercepts client commands. It can return a raw reply to override the server's, or a promise to delay the command. */
  intercept: ((args: readonly string[]) => string | undefined | Promise<undefined>) | undefined;

  private constructor(listener: Server, harness: RedisHarness) {
    this.port = (listener.address() as AddressInfo).port;
    this.#listener = listener;
    this.#harness = harness;
  }

  static async start(t: TestContext): Promise<FakePrimary> {
    const harness = await startRedisHarness(t);
    const listener = createServer((socket) => server.#accept(socket));
    listener.listen(0, '127.0.0.1');
    await once(listener, 'listening');
    const server = new FakePrimary(listener, harness);
    afterTest(t, () => server.stop());
    return server;
  }

  /** Runs a command on database 0 without replicating it. */
  async run(...args: readonly string[]): Promise<void> {
    await this.#harness.call(...args);
  }

  /** Runs a command on database 0, and sends it to the replicas. */
  async write(...args: readonly string[]): Promise<void> {
    await this.run(...args);
    this.propagate(...args);
  }

  /** Sends a command to the replicas without running it. */
  propagate(...args: readonly string[]): void {
    const bytes = multibulk(...args);
    this.#history = Buffer.concat([this.#history, bytes]);
    for (const replica of this.#replicas) replica.write(bytes);
  }

  /** Closes the connections of all replicas. */
  drop(): void {
    for (const replica of this.#replicas) replica.destroy();
    this.#replicas.clear();
  }

  /** Makes the server unreachable. */
  stop(): void {
    this.#listener.close();
    for (const socket of this.#sockets) socket.destroy();
  }

  /** Changes the replication id, which makes a partial resynchronisation impossible. */
  resetReplicationId(id = randomId()): void {
    this.#id = id;
  }

  /** Simulates an overflow of the backlog: no replica can resume from an earlier offset. */
  trimBacklog(): void {
    this.#backlogStart = this.#history.length;
  }

  /** Simulates saving to disk: records all keys and the replication offset. The replication id is saved only if replicas are connected. */
  async save(): Promise<void> {
    this.#saved = {
      records: await this.#harness.node.records.list(),
      id: this.#replicas.size === 0 ? '' : this.#id,
      offset: this.#history.length,
    };
  }

  /** Simulates a restart: restores the keys from the last `save` and closes all connections. */
  async restart(): Promise<void> {
    await this.#harness.node.records.reset(this.#saved.records);
    [this.#loaded, this.#id, this.#runId] = [this.#saved, randomId(), randomId()];
    for (const socket of this.#sockets) socket.destroy();
  }

  #accept(socket: Socket): void {
    this.#sockets.add(socket);
    const upstream = connect({ port: this.#harness.port, host: '127.0.0.1' });
    upstream.on('error', () => undefined).on('close', () => socket.destroy());
    socket
      .on('error', () => undefined)
      .on('close', () => {
        upstream.destroy();
        this.#sockets.delete(socket);
        this.#replicas.delete(socket);
      });
    this.#serve(socket, upstream).catch(() => socket.destroy());
  }

  async #serve(socket: Socket, upstream: Socket): Promise<void> {
    const [requests, replies] = [socket, upstream].map(
      (each) => new IncrementalReader(each, { isLive: true }),
    );
    assert.ok(requests !== undefined && replies !== undefined);
    for (;;) {
      const args = await requests.read(readCommand);
      const texts = args.map(String);
      const [name, first, second] = texts;
      const reply = await this.intercept?.(texts);
      if (reply !== undefined) socket.write(`${reply}\r\n`);
      else if (name === 'INFO') socket.write(await this.#info());
      else if (name === 'PSYNC') await this.#sync(socket, String(first), Number(second));
      else if (name !== 'REPLCONF') {
        upstream.write(encodeCommand(args));
        socket.write(await replies.read(readRawReply));
      } else if (first !== 'ACK') socket.write('+OK\r\n');
    }
  }

  async #info(): Promise<Buffer> {
    const keys = (await this.#harness.node.records.list()).filter(({ version }) => !version.tombstone);
    const lines = [
      'redis_version:7.0.0',
      `run_id:${this.#runId}`,
      'aof_enabled:0',
      `master_replid:${this.#id}`,
      `master_repl_offset:${this.#history.length}`,
      `master_replid2:${this.#loaded.id}`,
      `second_repl_offset:${this.#loaded.offset + 1}`,
      `db0:keys=${keys.length},expires=0`,
      ...this.infoLines,
    ];
    const text = lines.map((line) => `${line}\r\n`).join('');
    return Buffer.from(`$${text.length}\r\n${text}\r\n`);
  }

  async #sync(replica: Socket, id: string, from: number): Promise<void> {
    if (id === this.#id && from > this.#backlogStart) {
      replica.write(`+CONTINUE\r\n`);
      replica.write(this.#history.subarray(from - 1));
    } else {
      this.snapshots++;
      const snapshot = await this.#snapshot();
      replica.write(`+FULLRESYNC ${this.#id} ${this.#history.length}\r\n\n$${snapshot.length}\r\n`);
      replica.write(snapshot);
    }
    this.#replicas.add(replica);
  }

  async #dump(...args: readonly string[]): Promise<Buffer | undefined> {
    const reply = Buffer.from(await this.#harness.call(...args), 'latin1');
    return reply[1] === 0x2d ? undefined : reply.subarray(reply.indexOf('\r\n') + 2, -2);
  }

  async #snapshot(): Promise<Buffer> {
    const libraries = (await this.#dump('FUNCTION', 'DUMP')) ?? Buffer.alloc(0);
    const version = this.isFutureVersion ? 'REDIS0099' : 'REDIS0010';
    const parts: Uint8Array[] = [Buffer.from(version)];
    if (this.streamDatabase !== undefined)
      parts.push(Buffer.of(0xfa), ...['repl-stream-db', String(this.streamDatabase)].flatMap(encodeText));
    parts.push(libraries.subarray(0, -10), Buffer.of(0xfe, 0));
    if (this.isFutureVersion)
      parts.push(Buffer.of(0x60), encodeLength(5), Buffer.from('later'), Buffer.of(1, 2, 3));
    for (const key of await this.#harness.node.records.keys()) {
      // Redis does not keep its function libraries in a key.
      if (key === '@db0/functions') continue;
      const dump = await this.#dump('DUMP', key);
      if (dump === undefined) continue;
      parts.push(
        dump.subarray(0, 1),
        encodeLength(Buffer.byteLength(key)),
        Buffer.from(key),
        dump.subarray(1, -10),
      );
    }
    const body = Buffer.concat([...parts, Buffer.of(0xff)]);
    return Buffer.concat([body, computeCrc64(body)]);
  }
}

/** Reads one complete reply and returns its raw bytes. */
function readRawReply(reader: DumpReader): Buffer {
  const start = reader.offset;
  readReply(reader);
  return Buffer.from(reader.bytes.subarray(start, reader.offset));
}

function randomId(): string {
  return randomBytes(20).toString('hex');
}
