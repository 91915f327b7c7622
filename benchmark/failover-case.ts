/**
 * One case of the failover drill (`failover.ts`), run in its own network namespace. Prints its `CaseResult`.
 *
 * One client alternates between `INCR` and a `SET` of a new key. The fault is injected on the master's machine. It lasts until the other
 * sentinels have elected a new master and the client has written for three more seconds. The machine then recovers. Once it has rejoined,
 * all acknowledged writes are read back from the master.
 */

import { spawn, type ChildProcess } from 'node:child_process';
import { mkdirSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';

import { Redis } from 'ioredis';

import { childEnvironment } from '../src/program/compile-cache.ts';
import { waitUntil } from '../src/program/wait-until.ts';
import { FaultNetwork } from '../test/e2e/faults/fault-network.ts';
import {
  exitWithParent,
  isInNetworkNamespace,
  runInNetworkNamespace,
} from '../test/e2e/faults/network-namespace.ts';
import { serverPort, systems, type CaseResult, type System } from './failover-systems.ts';

const ids = ['n1', 'n2', 'n3'];
const writePauseMs = 10;
const steadyMs = 3_000;
/** The timeout for each wait. It is long because sentinels retry a split vote only after six minutes. */
const boundMs = 480_000;

class Machines {
  readonly system: System;
  readonly network = new FaultNetwork(ids);
  readonly hosts = ids.map((id) => this.network.hostOf(id));
  readonly #starts = new Map<string, () => readonly ChildProcess[]>();
  readonly #processes = new Map<string, readonly ChildProcess[]>();

  constructor(system: System, root: string) {
    this.system = system;
    for (const id of ids) {
      const folder = join(root, id);
      mkdirSync(folder);
      const commands = system.commandsOf({ host: this.network.hostOf(id), hosts: this.hosts, folder });
      const lines = commands.map((command) => [...this.network.commandOf(id), ...command] as const);
      this.#starts.set(id, () => lines.map((line) => startProcess(line, folder)));
      this.start(id);
    }
  }

  start(id: string): void {
    this.#processes.set(id, this.#starts.get(id)?.() ?? []);
  }

  signal(id: string, signal: NodeJS.Signals): void {
    for (const child of this.#processes.get(id) ?? []) child.kill(signal);
  }

  /** The master that the sentinels on `hosts` agree on; undefined if they disagree, or if any has not yet discovered both of its peers. */
  async namedBy(hosts: readonly string[]): Promise<string | undefined> {
    const asking = hosts.map((host) =>
      call(host, this.system.sentinelPort, 'SENTINEL', 'MASTER', 'mymaster'),
    );
    const entries = (await Promise.all(asking)).map(String);
    const named = entries.map(
      (entry) => /,ip,([\d.]+),.*,flags,master,.*,num-other-sentinels,2,/.exec(entry)?.[1],
    );
    return new Set(named).size === 1 ? named[0] : undefined;
  }

  /** Waits until all sentinels agree on a master and both of its replicas are connected. Returns the master's host. */
  settled(): Promise<string> {
    return until('a master with two replicas', async () => {
      const master = await this.namedBy(this.hosts);
      const info = master && (await call(master, serverPort, 'INFO', 'replication'));
      return this.system.isReplicated(String(info)) ? master : undefined;
    });
  }
}

/** Starts a server process. The case fails if the process exits for any reason other than SIGKILL. */
function startProcess([program, ...words]: readonly [string, ...string[]], cwd: string): ChildProcess {
  const child = spawn(program, words, { cwd, env: childEnvironment() });
  let output = '';
  for (const stream of [child.stdout, child.stderr])
    stream.on('data', (text: Buffer) => (output += String(text)));
  return child.on('close', (code, signal) => {
    if (signal !== 'SIGKILL') throw new Error(`a server has exited with ${code ?? signal}: ${output}`);
  });
}

/** The writing client, with the ioredis settings of docs/operations/client-failover.md. */
class Writer {
  readonly counts: number[] = [];
  readonly keys: string[] = [];
  gapMs = 0;
  lastAtMs: number | undefined;
  readonly #redis: Redis;
  readonly #writing: Promise<void>;
  #isOver = false;

  constructor({ hosts, system }: Machines) {
    this.#redis = new Redis({
      name: 'mymaster',
      sentinels: hosts.map((host) => ({ host, port: system.sentinelPort })),
      connectTimeout: 1_000,
      sentinelCommandTimeout: 1_000,
      socketTimeout: 3_000,
    }).on('error', () => {});
    this.#writing = this.#write();
  }

  async stop(): Promise<void> {
    this.#isOver = true;
    await this.#writing;
    this.#redis.disconnect();
  }

  /** Counts lost writes. An increment was lost if its result was returned twice, or exceeds the counter's final value. */
  async countLost(master: string): Promise<number> {
    const values = await call(master, serverPort, 'MGET', 'count', ...this.keys);
    if (!Array.isArray(values)) throw new Error(`the master can't be read: ${String(values)}`);
    const kept = new Set(this.counts.filter((count) => count <= Number(values[0])));
    return this.counts.length - kept.size + values.slice(1).filter((value) => value === null).length;
  }

  async #write(): Promise<void> {
    for (let number = 0; !this.#isOver; number++, await sleep(writePauseMs)) {
      const key = `key:${number}`;
      const reply = await (number % 2 === 0 ? this.#redis.incr('count') : this.#redis.set(key, 'x')).catch(
        () => undefined,
      );
      if (reply === undefined) continue;
      if (typeof reply === 'number') this.counts.push(reply);
      else this.keys.push(key);
      const nowMs = performance.now();
      this.gapMs = Math.max(this.gapMs, nowMs - (this.lastAtMs ?? nowMs));
      this.lastAtMs = nowMs;
    }
  }
}

async function runCase(machines: Machines, fault: string): Promise<CaseResult> {
  const { network, hosts, system } = machines;
  const host = await machines.settled();
  const id = ids[hosts.indexOf(host)] ?? '';
  const others = hosts.filter((each) => each !== host);
  if (system.isLight) await until('sentinels that know both replicas', () => knowReplicas(others, system));
  const writer = new Writer(machines);
  const writeSteadily = async (): Promise<void> => {
    const sinceMs = performance.now();
    await until('an acknowledgement', () => Promise.resolve((writer.lastAtMs ?? 0) > sinceMs || undefined));
    await sleep(steadyMs);
  };
  await writeSteadily();
  if (fault === 'cut off') await network.isolate(id);
  else machines.signal(id, fault === 'killed' ? 'SIGKILL' : 'SIGSTOP');
  await until('a failover', async () => {
    const named = await machines.namedBy(others);
    return named === host ? undefined : named;
  });
  await writeSteadily();
  if (fault === 'cut off') await network.heal();
  else if (fault === 'killed') machines.start(id);
  else machines.signal(id, 'SIGCONT');
  const master = await machines.settled();
  await writeSteadily();
  await writer.stop();
  const acknowledged = writer.counts.length + writer.keys.length;
  return { acknowledged, lost: await writer.countLost(master), gapMs: Math.round(writer.gapMs) };
}

/** Whether the sentinels on `hosts` have discovered both replicas. In Redis, this takes up to ten seconds after a replica connects. */
async function knowReplicas(hosts: readonly string[], { sentinelPort }: System): Promise<true | undefined> {
  const lists = await Promise.all(
    hosts.map((host) => call(host, sentinelPort, 'SENTINEL', 'REPLICAS', 'mymaster')),
  );
  return lists.every((list) => String(list).match(/master-link-status,ok/g)?.length === 2) || undefined;
}

async function until<Value>(what: string, look: () => Promise<Value | undefined>): Promise<Value> {
  let value: Value | undefined;
  await waitUntil(async () => (value = await look()) !== undefined, { timeoutMs: boundMs, intervalMs: 500 });
  if (value === undefined) throw new Error(`gave up waiting for ${what}`);
  return value;
}

/** Sends one command on a new connection. Resolves to the reply or to the error. */
async function call(host: string, port: number, command: string, ...words: string[]): Promise<unknown> {
  const options = {
    protocol: 2,
    retryStrategy: null,
    enableReadyCheck: false,
    commandTimeout: 10_000,
  } as const;
  const redis = new Redis({ host, port, ...options }).on('error', () => {});
  const reply = await redis.call(command, ...words).catch((error: unknown) => error);
  redis.disconnect();
  return reply;
}

const [name, fault = '', root] = process.argv.slice(2);
const system = systems.find((each) => each.name === name);
if (system === undefined) throw new Error('run benchmark/failover.ts');
if (isInNetworkNamespace() && root !== undefined) {
  exitWithParent();
  console.log(JSON.stringify(await runCase(new Machines(system, root), fault)));
  // The servers exit when their namespace is destroyed.
  process.exit(0);
}
const folder = mkdtempSync(join(tmpdir(), 'mini-dynamo-failover-'));
process.exitCode = await runInNetworkNamespace([import.meta.filename, system.name, fault, folder]);
rmSync(folder, { recursive: true, force: true, maxRetries: 5 });
