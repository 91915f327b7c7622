/**
 * A test harness for the Redis frontend. A loopback listener hands its sockets to the frontend, as the server's port-sharing code does. A
 * raw client sends exact bytes and reads replies one at a time.
 *
 * Not for production use. Every socket is closed when the test ends.
 */

import { once } from 'node:events';
import { setImmediate as yieldToEventLoop } from 'node:timers/promises';
import { connect, createServer, type AddressInfo, type Socket } from 'node:net';
import type { TestContext } from 'node:test';
import { replyEnd } from '../../../src/sim/clients/reply-framing.ts';
import { encodeCommand } from '../../../src/tools/redis-migration/resp.ts';
import { parseReply, splitArgs } from './command-keys.ts';
import type { NodeChoice } from '../frontends/test-harness.ts';
import { SimRandom } from '../../../src/sim/kernel/sim-random.ts';
import {
  createRedisFrontend,
  type RedisFrontend,
  type RedisFrontendConfig,
} from '../../../src/redis/server/redis-server.ts';
import { startTestNode, type TestNode } from '../node/test-node.ts';
import { afterTest } from '../after-test.ts';

export interface RedisHarness {
  readonly node: TestNode;
  readonly port: number;
  readonly frontend: RedisFrontend;
  /** The counters that the frontend has reported, by name. */
  readonly counts: ReadonlyMap<string, number>;
  /** The lines that the frontend has logged. */
  readonly logged: readonly string[];
  /** The server-side socket of each connection, oldest first. */
  readonly sockets: readonly Socket[];
  connect(): Promise<RawRedisClient>;
  /** Sends one request on a new connection and returns the raw reply. */
  call(...args: readonly (string | Uint8Array)[]): Promise<string>;
}

/** Starts a frontend on a real node. */
export async function startRedisHarness(
  test: TestContext,
  { siblings = [], groups = [], node: givenNode, ...config }: Partial<RedisFrontendConfig> & NodeChoice = {},
): Promise<RedisHarness> {
  const { valueBytesMax = 1 << 20 } = config;
  const node = givenNode ?? (await startTestNode(test, { siblings, groups, valueBytesMax }));
  const counts = new Map<string, number>();
  const logged: string[] = [];
  const frontend = createRedisFrontend({
    node,
    config: {
      valueBytesMax,
      version: '1.2.3',
      members: [1, 2, 3].map((index) => ({ ids: [`n${index}`], host: '127.0.0.1', port: 9_000 + index })),
      ...config,
      limits: { lingerMs: 100, stopGraceMs: 500, ...config.limits },
    },
    observer: {
      log: (level, event, message) => void logged.push(`${level} ${event} ${message}`),
      count: (name, by = 1) => counts.set(name, (counts.get(name) ?? 0) + by),
    },
    random: new SimRandom(1),
  });
  // The frontend reads its settings at startup.
  await yieldToEventLoop();
  const sockets: Socket[] = [];
  const listener = createServer({ allowHalfOpen: true }, (socket) => {
    sockets.push(socket);
    frontend.accept(socket);
  });
  const clients = new Set<RawRedisClient>();
  listener.listen(0, '127.0.0.1');
  await once(listener, 'listening');
  const port = (listener.address() as AddressInfo).port;
  async function connectClient(): Promise<RawRedisClient> {
    const client = new RawRedisClient(port);
    clients.add(client);
    await client.connected;
    return client;
  }
  async function call(...args: readonly (string | Uint8Array)[]): Promise<string> {
    const client = await connectClient();
    client.send(multibulk(...args));
    const reply = await client.reply();
    client.close();
    return reply;
  }
  afterTest(test, async () => {
    for (const client of clients) client.close();
    listener.close();
    await frontend.stop();
  });
  return { node, port, frontend, counts, logged, sockets, connect: connectClient, call };
}

/** Encodes a request as a RESP array of bulk strings, as client libraries do. */
export function multibulk(...args: readonly (string | Uint8Array)[]): Buffer {
  return encodeCommand(args);
}

/** A TCP client that sends arbitrary bytes. */
export class RawRedisClient {
  readonly socket: Socket;
  readonly connected: Promise<unknown>;
  #received = '';
  #closed = false;
  #wake: () => void = () => {};

  constructor(port: number) {
    this.socket = connect({ port, host: '127.0.0.1', allowHalfOpen: true });
    this.connected = once(this.socket, 'connect');
    this.socket.setEncoding('latin1');
    this.socket.on('data', (text: string) => {
      this.#received += text;
      this.#wake();
    });
    // A rejected client that keeps sending gets a connection reset. Ignore the error: tests check the bytes received before the reset.
    this.socket.on('error', () => {});
    for (const event of ['close', 'end']) {
      this.socket.on(event, () => {
        this.#closed = true;
        this.#wake();
      });
    }
  }

  send(bytes: string | Uint8Array): void {
    this.socket.write(bytes);
  }

  close(): void {
    this.socket.destroy();
  }

  /** Reads the next raw reply as latin1. Rejects if the connection closes before the reply is complete. */
  async reply(): Promise<string> {
    for (;;) {
      const end = replyEnd(this.#received, 0);
      if (end > 0) {
        const reply = this.#received.slice(0, end);
        this.#received = this.#received.slice(end);
        return reply;
      }
      if (this.#closed) throw new Error(`closed after ${JSON.stringify(this.#received)}`);
      await this.#waitForData();
    }
  }

  async replies(count: number): Promise<string[]> {
    const replies: string[] = [];
    while (replies.length < count) replies.push(await this.reply());
    return replies;
  }

  /** Waits until the server closes its side of the connection. Resolves to the bytes that `reply` has not consumed. */
  async ended(): Promise<string> {
    while (!this.#closed) await this.#waitForData();
    return this.#received;
  }

  #waitForData(): Promise<void> {
    return new Promise((resolve) => (this.#wake = resolve));
  }
}

/** Sends a command, written as for `redis-cli`, and returns the parsed reply. */
export async function call(client: RawRedisClient, request: string): Promise<unknown> {
  client.send(multibulk(...splitArgs(request)));
  return parseReply(await client.reply());
}

/** Reads and parses the next reply, for example to a blocked command. */
export async function next(client: RawRedisClient | undefined): Promise<unknown> {
  return parseReply((await client?.reply()) ?? '');
}

/**
 * Disconnects a blocked client just before it is served. `client` must be the most recently connected client.
 *
 * `act` triggers three updates: its own write, the update that takes data for the blocked client, and the update that puts the data back.
 * The client disconnects after the second update, and the promise resolves after the third.
 */
export async function disconnectBeforeServed(
  { node, sockets }: RedisHarness,
  client: RawRedisClient | undefined,
  act: () => Promise<unknown>,
): Promise<void> {
  const disconnected = new Promise((resolve) => sockets.at(-1)?.once('end', resolve));
  const change = node.updateKeys.bind(node);
  const restored = Promise.withResolvers<void>();
  let changes = 0;
  node.updateKeys = async (request) => {
    const outcome = await change(request);
    if (++changes === 3) restored.resolve();
    if (changes === 2) {
      client?.close();
      await disconnected;
    }
    return outcome;
  };
  await act();
  await restored.promise;
  node.updateKeys = change;
}
