/**
 * The cases of the failover table in which many clients press on the proxy from `init`. Each has a bar of its own, beside those of the
 * applications that run meanwhile. The bars hold only if nothing else runs on the machine.
 */

import { connect, type Socket } from 'node:net';
import { text } from 'node:stream/consumers';
import { setTimeout as sleep } from 'node:timers/promises';

import { waitUntil } from '../../src/program/wait-until.ts';
import { waitTimeoutMs } from '../e2e/wait-timeout.ts';
import { ports } from './servers.ts';

export const loads = ['crowd', 'pool', 'burst', 'burst-3-proxies', 'churn', 'half-close'] as const;
export type Load = (typeof loads)[number];

export interface LoadResult {
  /** The figure for the table, with its unit. */
  readonly figure: string;
  readonly meetsBar: boolean;
}

interface Controls {
  /** Freezes the master until the case ends. */
  freeze(): Promise<void>;
  /** Starts another proxy with the same file. */
  startProxy(port: number): Promise<void>;
}

/** How soon after a freeze every client must be served again. */
export const recoveryMsMax = 10_000;
/** How long after a freeze the clients keep trying. A lock-out outlasts this. */
const observedMs = 30_000;
/** The default of redis-rb 5. */
const impatientMs = 1_000;
const patientMs = 120_000;
const crowdClients = 2_000;
const poolRequestsPerSecond = 400;
const burstConnections = 3_000;
const churn = { workers: 64, durationMs: 10_000, perSecondMin: 400 } as const;
const halfClosedConnections = 100;

export const isLoad = (name: string): name is Load => loads.some((load) => load === name);

/** Each function runs its load to the end, and closes its connections. */
export const runLoad: Readonly<Record<Load, (controls: Controls) => Promise<LoadResult>>> = {
  crowd: runCrowd,
  pool: runPool,
  burst: () => runBurst([ports.proxy]),
  'burst-3-proxies': async (controls) => {
    const others = [ports.proxy + 1, ports.proxy + 2];
    await Promise.all(others.map((port) => controls.startProxy(port)));
    return await runBurst([ports.proxy, ...others]);
  },
  churn: runChurn,
  'half-close': runHalfClose,
};

/** Each client has one connection, sends a request about every two seconds, and reconnects after an error. */
async function runCrowd(controls: Controls): Promise<LoadResult> {
  const state = { timeoutMs: patientMs, frozenAtMs: Infinity, isRunning: true };
  const connected = new Set<number>();
  const recoveredAtMs = new Map<number, number>();
  const work = async (index: number): Promise<void> => {
    const client = new Client();
    // The clients start one after another, as those of a running application have.
    await sleep(index * 10);
    while (state.isRunning) {
      const isAfterFreeze = performance.now() > state.frozenAtMs;
      const isServed = await client.request('PING', state.timeoutMs);
      if (isServed) connected.add(index);
      // A client that fails again has not recovered.
      if (!isServed) recoveredAtMs.delete(index);
      else if (isAfterFreeze && !recoveredAtMs.has(index)) recoveredAtMs.set(index, performance.now());
      await sleep((isServed ? 2_000 : 100) * (0.5 + Math.random()));
    }
    client.close();
  };
  const workers = Array.from({ length: crowdClients }, (_, index) => work(index));
  if (
    !(await waitUntil(() => Promise.resolve(connected.size === crowdClients), { timeoutMs: waitTimeoutMs }))
  )
    throw new Error(`only ${connected.size} clients have connected before the freeze`);
  state.timeoutMs = impatientMs;
  await controls.freeze();
  state.frozenAtMs = performance.now();
  await sleep(observedMs);
  state.isRunning = false;
  await Promise.all(workers);
  if (recoveredAtMs.size < crowdClients)
    return { figure: `${crowdClients - recoveredAtMs.size} locked out`, meetsBar: false };
  return judgeRecovery(Math.max(...recoveredAtMs.values()) - state.frozenAtMs);
}

/** Requests arrive at a steady rate. Each takes an idle connection, or opens one. The pool has recovered after its last error. */
async function runPool(controls: Controls): Promise<LoadResult> {
  const idle: Client[] = [];
  const requests: Promise<void>[] = [];
  let failedAtMs = 0;
  const request = async (): Promise<void> => {
    const client = idle.pop() ?? new Client();
    if (await client.request('GET absent', impatientMs)) idle.push(client);
    else failedAtMs = performance.now();
  };
  const sendFor = async (durationMs: number): Promise<void> => {
    const startMs = performance.now();
    for (let count = 0; performance.now() < startMs + durationMs; await sleep(5)) {
      const dueCount = ((performance.now() - startMs) * poolRequestsPerSecond) / 1_000;
      for (; count < dueCount; count++) requests.push(request());
    }
  };
  await sendFor(3_000);
  await controls.freeze();
  const frozenAtMs = performance.now();
  await sendFor(observedMs);
  await Promise.all(requests);
  for (const client of idle) client.close();
  return judgeRecovery(failedAtMs - frozenAtMs);
}

/** All connections open at once, in equal shares at the proxies, and stay open until the last has its reply. */
async function runBurst(proxyPorts: readonly number[]): Promise<LoadResult> {
  const startMs = performance.now();
  const clients = Array.from(
    { length: burstConnections },
    (_, index) => new Client(proxyPorts[index % proxyPorts.length]),
  );
  const served = await Promise.all(clients.map((client) => client.request('PING', patientMs)));
  const durationMs = performance.now() - startMs;
  const errorCount = clients.filter((client, index) => served[index] !== true || !client.isConnected).length;
  for (const client of clients) client.close();
  return { figure: `${errorCount} errors in ${formatSeconds(durationMs)}`, meetsBar: errorCount === 0 };
}

/** Each worker connects for every request, as PHP does. */
async function runChurn(): Promise<LoadResult> {
  const startMs = performance.now();
  const counts = { served: 0, failed: 0 };
  const work = async (): Promise<void> => {
    while (performance.now() < startMs + churn.durationMs) {
      const client = new Client();
      const isServed = await client.request('GET absent', patientMs);
      counts[isServed ? 'served' : 'failed']++;
      client.close();
    }
  };
  await Promise.all(Array.from({ length: churn.workers }, work));
  const perSecond = Math.floor((counts.served * 1_000) / (performance.now() - startMs));
  return {
    figure: `${counts.failed} errors at ${perSecond.toLocaleString('en')} a second`,
    meetsBar: counts.failed === 0 && perSecond >= churn.perSecondMin,
  };
}

/** One client after another closes its sending side with its request, as `nc` does. */
async function runHalfClose(): Promise<LoadResult> {
  let errorCount = 0;
  for (let count = 0; count < halfClosedConnections; count++) {
    const socket = connect(ports.proxy, '127.0.0.1').end(`${formatLogin()}\r\nGET absent\r\n`);
    if ((await text(socket).catch(String)) !== '+OK\r\n$-1\r\n') errorCount++;
  }
  return { figure: `${errorCount} errors`, meetsBar: errorCount === 0 };
}

/** A client that connects and logs in when it has a request, and drops its connection after any error. Replies must be one short line. */
class Client {
  readonly #port: number;
  #socket: Socket | undefined;

  constructor(port: number = ports.proxy) {
    this.#port = port;
  }

  get isConnected(): boolean {
    return this.#socket?.destroyed === false;
  }

  /** Resolves to whether the request has succeeded. The timeout applies to the login and to the command separately. */
  async request(command: string, timeoutMs: number): Promise<boolean> {
    const commands = this.#socket === undefined ? [formatLogin(), command] : [command];
    const socket = (this.#socket ??= connect(this.#port, '127.0.0.1').on('error', () => {}));
    for (const line of commands) {
      if (await exchange(socket, line, timeoutMs)) continue;
      this.close();
      return false;
    }
    return true;
  }

  close(): void {
    this.#socket?.destroy();
    this.#socket = undefined;
  }
}

function exchange(socket: Socket, command: string, timeoutMs: number): Promise<boolean> {
  if (socket.destroyed) return Promise.resolve(false);
  return new Promise((resolve) => {
    const finish = (reply?: unknown): void => {
      clearTimeout(timer);
      socket.off('data', finish).off('close', finish);
      resolve(reply instanceof Buffer && !reply.toString().startsWith('-'));
    };
    const timer = setTimeout(finish, timeoutMs);
    socket.on('data', finish).on('close', finish).write(`${command}\r\n`);
  });
}

function judgeRecovery(durationMs: number): LoadResult {
  return { figure: `served after ${formatSeconds(durationMs)}`, meetsBar: durationMs <= recoveryMsMax };
}

function formatLogin(): string {
  return `AUTH app ${process.env['REDIS_PASSWORD'] ?? ''}`;
}

function formatSeconds(durationMs: number): string {
  return `${(durationMs / 1_000).toFixed(1)} s`;
}
