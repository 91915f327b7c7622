/**
 * A harness for the tests of the HTTP frontend. It has a loopback listener that hands over sockets as the port-sharing code does, and a
 * client that sends raw bytes.
 *
 * Not for production use. Every socket is closed when the test ends.
 */

import assert from 'node:assert/strict';
import { once } from 'node:events';
import { connect, createServer, type AddressInfo, type Socket } from 'node:net';
import type { TestContext } from 'node:test';
import {
  createHttpFrontend,
  type HttpFrontend,
  type HttpFrontendConfig,
} from '../../../src/http/http-server.ts';
import { startTestCluster, startTestNode, type TestNode, type TestNodeOptions } from '../node/test-node.ts';
import { afterTest } from '../after-test.ts';

export interface Reply {
  readonly status: number;
  /** The response headers, by lower-case name. */
  readonly headers: Readonly<Record<string, string>>;
  readonly body: Buffer;
}

export interface Harness {
  readonly node: TestNode;
  readonly frontend: HttpFrontend;
  readonly port: number;
  /** The accepted connections, in the order in which their first bytes arrived. */
  readonly sockets: readonly Socket[];
  /** The counters that the frontend has reported, by name. */
  readonly counts: ReadonlyMap<string, number>;
  /** The lines that the frontend has logged. */
  readonly logged: readonly string[];
  /** Opens a connection. `halfOpen` keeps the client's side open after the server has closed its side. */
  connect(options?: { readonly halfOpen: boolean }): Promise<RawClient>;
  /** Sends one request on a new connection. */
  request(method: string, target: string, options?: RequestOptions): Promise<Reply>;
  stop(): Promise<void>;
  /** If set, receives the connections of Redis clients. */
  acceptRedis?: (socket: Socket) => void;
}

export interface RequestOptions {
  readonly headers?: Readonly<Record<string, string>>;
  readonly body?: string | Uint8Array;
}

/** A running node, or else the settings of a new one. */
export interface NodeChoice extends Pick<TestNodeOptions, 'siblings' | 'groups'> {
  readonly node?: TestNode;
}

const asterisk = 0x2a;

/** Starts a frontend on a real node. */
export async function startHarness(
  test: TestContext,
  { siblings = [], groups = [], node: givenNode, ...config }: Partial<HttpFrontendConfig> & NodeChoice = {},
): Promise<Harness> {
  const { valueBytesMax = 1 << 20 } = config;
  const node = givenNode ?? (await startTestNode(test, { siblings, groups, valueBytesMax }));
  const counts = new Map<string, number>();
  const logged: string[] = [];
  const sockets: Socket[] = [];
  const frontend = createHttpFrontend({
    node,
    config: { valueBytesMax, ...config, limits: { lingerMs: 100, ...config.limits } },
    observer: {
      log: (level, event, message) => void logged.push(`${level} ${event} ${message}`),
      count: (name, by = 1) => counts.set(name, (counts.get(name) ?? 0) + by),
    },
  });
  const listener = createServer({ allowHalfOpen: true, pauseOnConnect: true }, handOver);
  const clients = new Set<RawClient>();
  listener.listen(0, '127.0.0.1');
  await once(listener, 'listening');
  const port = (listener.address() as AddressInfo).port;

  /** Peeks at the first bytes to choose the protocol, as the real shared port does. */
  function handOver(socket: Socket): void {
    // After an abort, `fetch` opens a connection that it may never use. No frontend closes it, so it must not keep the process alive.
    socket.unref();
    socket.once('error', () => socket.destroy());
    socket.once('data', (first: Buffer) => {
      socket.ref();
      socket.pause();
      socket.unshift(first);
      sockets.push(socket);
      if (first[0] === asterisk && harness.acceptRedis !== undefined) harness.acceptRedis(socket);
      else frontend.accept(socket);
      socket.resume();
    });
    socket.resume();
  }
  async function connectClient(options = { halfOpen: false }): Promise<RawClient> {
    const client = new RawClient(port, options.halfOpen);
    clients.add(client);
    await client.connected;
    return client;
  }
  async function request(method: string, target: string, options: RequestOptions = {}): Promise<Reply> {
    const client = await connectClient();
    client.send(buildRequest(method, target, options));
    const reply = await client.reply(method === 'HEAD');
    client.close();
    return reply;
  }
  async function stop(): Promise<void> {
    listener.close();
    await frontend.stop();
  }
  afterTest(test, async () => {
    for (const client of clients) client.close();
    await stop();
  });
  const harness: Harness = {
    ...{ node, frontend, port, sockets, counts, logged },
    ...{ connect: connectClient, request, stop },
  };
  return harness;
}

/** Starts a frontend on `n1` of a cluster of three. */
export async function startClusterHarness(
  test: TestContext,
  config: Partial<HttpFrontendConfig> = {},
): Promise<Harness> {
  const [node] = await startTestCluster(test);
  return await startHarness(test, { ...config, node });
}

/** The bytes of a request, with `Host` and `Content-Length` added. */
export function buildRequest(method: string, target: string, options: RequestOptions = {}): Buffer {
  const body = Buffer.from(options.body ?? '');
  let head = `${method} ${target} HTTP/1.1\r\nHost: test\r\n`;
  for (const [name, value] of Object.entries(options.headers ?? {})) head += `${name}: ${value}\r\n`;
  if (options.body !== undefined) head += `Content-Length: ${body.length}\r\n`;
  return Buffer.concat([Buffer.from(`${head}\r\n`, 'latin1'), body]);
}

/** A TCP client that sends any bytes and parses the replies. */
export class RawClient {
  readonly socket: Socket;
  readonly connected: Promise<unknown>;
  #chunks: Buffer[] = [];
  #bytes = 0;
  #closed = false;
  #wake: () => void = () => {};

  constructor(port: number, halfOpen: boolean) {
    this.socket = connect({ port, host: '127.0.0.1', allowHalfOpen: halfOpen });
    this.connected = once(this.socket, 'connect');
    this.socket.on('data', (chunk: Buffer) => {
      this.#chunks.push(chunk);
      this.#bytes += chunk.length;
      this.#wake();
    });
    // A rejected client that keeps sending gets a connection reset. Ignore the error, since the tests check `closed`.
    this.socket.on('error', () => {});
    this.socket.on('close', () => {
      this.#closed = true;
      this.#wake();
    });
  }

  send(bytes: string | Uint8Array): void {
    this.socket.write(bytes);
  }

  close(): void {
    this.socket.destroy();
  }

  /** Reads the next reply. Rejects if the connection closes before the reply is complete. */
  async reply(withoutBody = false): Promise<Reply> {
    let requiredBytes = 1;
    for (;;) {
      if (this.#bytes >= requiredBytes) {
        const received = this.#received();
        const parsed = parseReply(received, withoutBody);
        if (parsed.reply !== undefined) {
          this.#chunks = [received.subarray(parsed.bytes)];
          this.#bytes -= parsed.bytes;
          return parsed.reply;
        }
        requiredBytes = Math.max(parsed.bytes, this.#bytes + 1);
      }
      if (this.#closed) throw new Error(`closed after "${this.#received().toString('latin1')}"`);
      await this.#waitForData();
    }
  }

  /** Waits until the server closes the connection, and returns the bytes that `reply` has not consumed. */
  async closed(): Promise<string> {
    while (!this.#closed) await this.#waitForData();
    return this.#received().toString('latin1');
  }

  #received(): Buffer {
    const received = Buffer.concat(this.#chunks);
    this.#chunks = [received];
    return received;
  }

  #waitForData(): Promise<void> {
    return new Promise((resolve) => (this.#wake = resolve));
  }
}

/** Parses the first reply in `bytes`, and returns it with its length. If it is incomplete, returns only a lower bound on its length. */
function parseReply(bytes: Buffer, withoutBody: boolean): { readonly reply?: Reply; readonly bytes: number } {
  const end = bytes.indexOf('\r\n\r\n');
  if (end < 0) return { bytes: 0 };
  const [statusLine = '', ...lines] = bytes.subarray(0, end).toString('latin1').split('\r\n');
  const headers: Record<string, string> = {};
  for (const line of lines) {
    const colon = line.indexOf(':');
    headers[line.slice(0, colon).toLowerCase()] = line.slice(colon + 1).trim();
  }
  const status = Number(statusLine.split(' ')[1]);
  const length = withoutBody || status < 200 ? 0 : Number(headers['content-length'] ?? 0);
  const total = end + 4 + length;
  if (bytes.length < total) return { bytes: total };
  return { reply: { status, headers, body: bytes.subarray(end + 4, total) }, bytes: total };
}

/**
 * Polls a condition on every event-loop iteration. It gives up only after both many iterations and 10 s, because a fast processor runs all
 * of those iterations before a timer of one second fires, and a test may move the clock.
 */
export async function until(condition: () => boolean): Promise<void> {
  const deadlineMs = performance.now() + 10_000;
  for (let tick = 0; !condition(); tick++) {
    assert.ok(tick < 1_000_000 || performance.now() < deadlineMs, 'what was waited for did not happen');
    await new Promise((resolve) => setImmediate(resolve));
  }
}

/** Waits until the frontend has no requests in flight, and no buffered replies or request bodies. */
export async function waitForIdle({ frontend: { load } }: Harness): Promise<void> {
  await until(() => load.requests + load.outputBytes + load.bodyBytes === 0);
}
