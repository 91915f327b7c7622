/**
 * One case of the failover table (`failover-table.ts`): all applications use one cluster at once, and its master fails.
 *
 * The master is always the first machine, which is also the first sentinel in every client's list. That is the worst case, since a client
 * then has to time out twice. The fault lasts until all applications have recovered. The machine then rejoins, and every acknowledged write
 * is read back. The case runs in a network namespace of its own, and exchanges JSON files with its caller.
 */

import assert from 'node:assert/strict';
import { execFileSync, spawn, type ChildProcess } from 'node:child_process';
import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { setTimeout as sleep } from 'node:timers/promises';

import { Redis } from 'ioredis';

import { slotOf } from '../../src/core/ring/partitioner.ts';
import { childEnvironment } from '../../src/program/compile-cache.ts';
import { waitUntil } from '../../src/program/wait-until.ts';
import { FaultNetwork } from '../e2e/faults/fault-network.ts';
import {
  exitWithParent,
  isInNetworkNamespace,
  runInNetworkNamespace,
} from '../e2e/faults/network-namespace.ts';
import { waitTimeoutMs } from '../e2e/wait-timeout.ts';
import type { CommandLine, InstalledApplication } from './install.ts';
import { prepareMachine, hostOf, initialize, machines, ports, repository, type System } from './servers.ts';

/** The faults of the master alone. */
export const masterFaults = ['kill', 'freeze', 'cable'] as const;
/** `quorum` kills the master and a second machine, and `isolation` kills both other machines. Each lasts `faultMsMin`. */
export const faults = [...masterFaults, 'quorum', 'isolation'] as const;
export type Fault = (typeof faults)[number];

/** Whether the fault takes two of the three machines, so that no application has to work until it ends. */
export const losesQuorum = (fault: Fault): boolean => fault === 'quorum' || fault === 'isolation';

export interface Case {
  readonly system: System;
  readonly fault: Fault;
  readonly applications: readonly InstalledApplication[];
  /** The fault lasts at least this long, so that an application that stalls again after its first success is noticed. */
  readonly faultMsMin: number;
  /** The fault ends after this time, even if an application has not recovered. */
  readonly faultMsMax: number;
}

export interface Outcome {
  readonly name: string;
  /** The longest time without an acknowledged write, and without a message. The latter is absent if the application has no subscriber. */
  readonly commandGapMs: number;
  readonly messageGapMs?: number;
  readonly acknowledged: number;
  readonly lost: number;
  /** How often it has had to restart its worker. */
  readonly restarts: number;
  /** Why the application has not recovered by itself; absent if it has. */
  readonly failure?: string;
  /** The end of its other output. */
  readonly log: string;
}

export async function runCase(given: Case): Promise<readonly Outcome[]> {
  const folder = await mkdtemp(join(tmpdir(), 'mini-dynamo-clients-'));
  try {
    await writeFile(join(folder, 'case.json'), JSON.stringify(given));
    const code = await runInNetworkNamespace([import.meta.filename, folder]);
    if (code !== 0) throw new Error(`the case "${given.fault}" of ${given.system} has exited with ${code}`);
    return JSON.parse(await readFile(join(folder, 'outcomes.json'), 'utf8')) as Outcome[];
  } finally {
    await rm(folder, { recursive: true, force: true, maxRetries: 5 });
  }
}

const [victim] = machines;
const failingMachines: Readonly<Record<Fault, readonly string[]>> = {
  kill: [victim],
  freeze: [victim],
  cable: [victim],
  quorum: machines.slice(0, 2),
  isolation: machines.slice(1),
};
const publishEveryMs = 250;
/** Matches the stack traces of Java, Node and Python, which would push everything else out of a log. */
const stackFrame = /^(?:\s|$)/;

/** A child process. Its lines go to `onLine`, or to its log if that returns false. */
class Program {
  readonly child: ChildProcess;
  log = '';

  constructor([program, ...words]: CommandLine, cwd: string, onLine = (_line: string): boolean => false) {
    // Linux shares the CPU equally among sessions. With a session each, the applications' start does not starve the nodes.
    const child = (this.child = spawn(program, words, { cwd, env: childEnvironment(), detached: true }));
    for (const stream of [child.stdout, child.stderr]) {
      createInterface(stream).on('line', (line) => {
        if (!onLine(line) && !stackFrame.test(line))
          this.log = `${this.log}${new Date().toISOString().slice(14, 21)} ${line.slice(0, 300)}\n`.slice(
            -6_000,
          );
      });
    }
  }

  get hasExited(): boolean {
    return this.child.exitCode !== null || this.child.signalCode !== null;
  }
}

/** A running application, and what it has reported. */
class Observed {
  readonly application: InstalledApplication;
  readonly program: Program;
  /** The wall-clock times at which each write began and was acknowledged, and at which messages arrived. */
  readonly writes: { readonly beganMs: number; readonly atMs: number }[] = [];
  readonly messages: number[] = [];
  restarts = 0;
  failure: string | undefined;

  constructor(application: InstalledApplication, folder: string) {
    this.application = application;
    this.program = new Program(application.command, folder, (line) => {
      if (line === 'restarted') return ++this.restarts > 0;
      if (line === 'heard') return this.messages.push(Date.now()) > 0;
      return (
        /^wrote \d+$/.test(line) && this.writes.push({ beganMs: Number(line.slice(6)), atMs: Date.now() }) > 0
      );
    });
  }

  /** What keeps the application from counting as working since `sinceMs`; undefined if nothing does. */
  problemSince(sinceMs: number): string | undefined {
    if (this.program.hasExited) return 'it has exited';
    if (this.writes.filter(({ beganMs }) => beganMs > sinceMs).length < 5) return 'its commands stall';
    const isDeaf = this.application.subscribes && this.messages.filter((atMs) => atMs > sinceMs).length < 5;
    return isDeaf ? 'its subscriber is silent' : undefined;
  }
}

class Site {
  readonly #given: Case;
  readonly #folder: string;
  readonly #network = new FaultNetwork(machines);
  readonly #login: object;
  readonly #tls: object;
  readonly #commands = new Map<string, readonly CommandLine[]>();
  readonly #programs = new Map<string, readonly Program[]>();

  constructor(given: Case, folder: string, password: string, ca: string) {
    [this.#given, this.#folder] = [given, folder];
    this.#login = { username: 'app', password };
    this.#tls = { ca };
    for (const machine of machines)
      this.#commands.set(machine, prepareMachine(given.system, machine, folder, password));
  }

  start(machine: string): void {
    const inside = this.#network.commandOf(machine);
    const lines = this.#commands.get(machine) ?? [];
    this.#programs.set(
      machine,
      lines.map((line) => new Program([...inside, ...line], join(this.#folder, machine))),
    );
  }

  inject(): void {
    if (this.#given.fault === 'cable') this.#setLink('down');
    else this.#signal(this.#given.fault === 'freeze' ? 'SIGSTOP' : 'SIGKILL');
  }

  repair(): void {
    if (this.#given.fault === 'cable') this.#setLink('up');
    else if (this.#given.fault === 'freeze') this.#signal('SIGCONT');
    else for (const machine of failingMachines[this.#given.fault]) this.start(machine);
  }

  /** Waits until all sentinels know each other and two replicas, and agree on a master. Resolves to the master's host. */
  async settled(): Promise<string> {
    let views: readonly string[] = [];
    const hosts = (): readonly (string | undefined)[] =>
      views.map(
        (view) => /^name,mymaster,ip,([\d.]+),.*,flags,master,.*,num-other-sentinels,2,/.exec(view)?.[1],
      );
    const isSettled = async (): Promise<boolean> => {
      const viewOf = async (machine: string): Promise<string> =>
        String(
          await Promise.all(
            ['MASTER', 'REPLICAS'].map((word) =>
              this.call(hostOf(machine), ports.sentinel, 'SENTINEL', word, 'mymaster'),
            ),
          ),
        );
      views = await Promise.all(machines.map(viewOf));
      const hasReplicas = views.every((view) => view.match(/master-link-status,ok/g)?.length === 2);
      return hasReplicas && hosts().every((host) => host !== undefined && host === hosts()[0]);
    };
    if (await waitUntil(isSettled, { timeoutMs: waitTimeoutMs, intervalMs: 500 })) return hosts()[0] ?? '';
    const logs = [...this.#programs.values()].flat().map(({ log }) => log);
    throw new Error(`the sentinels don't agree:\n${[...views, ...logs].join('\n')}`);
  }

  /** Forces a failover of mini-dynamo, and resolves to the master's host after it. */
  async failOver(): Promise<string> {
    const [, username, password] = (await readFile(join(this.#folder, 'admin.env'), 'utf8'))
      .trim()
      .split(/[=:]/);
    const admin = this.connect(hostOf(victim), ports.sentinel, { username, password });
    await admin.call('SENTINEL', 'FAILOVER', 'mymaster').catch(console.error);
    admin.disconnect();
    return await this.settled();
  }

  /** Finds a hash tag that cluster-mode clients send to the machine that will fail. */
  async findVictimTag(): Promise<string> {
    const ranges = (await this.call(hostOf(victim), ports.client, 'CLUSTER', 'SLOTS')) as [
      number,
      number,
      [string],
    ][];
    const tags = Array.from({ length: 100 }, (_, index) => `{${index}}`);
    const isAtVictim = (tag: string): boolean =>
      ranges.find(([, to]) => slotOf(Buffer.from(tag)) <= to)?.[2][0] === hostOf(victim);
    return tags.find(isAtVictim) ?? assert.fail(`${victim} has no slots`);
  }

  /** Publishes at every machine, without failover of its own. A gap in a subscriber's messages is thus that subscriber's own. */
  publish(channel: string): void {
    const publishers = machines.map((machine) =>
      this.connect(hostOf(machine), ports.client, {
        enableOfflineQueue: false,
        retryStrategy: () => 500,
        socketTimeout: 2_000,
      }),
    );
    setInterval(() => {
      // In Redis, only a message that is published at the master reaches all servers. In mini-dynamo, any does.
      for (const publisher of this.#given.system === 'redis' ? publishers : publishers.slice(-1))
        publisher.publish(channel, 'text').catch(() => {});
    }, publishEveryMs);
  }

  connect(host: string, port: number, options: object = {}): Redis {
    const login = port === ports.client ? this.#login : {};
    const settings = {
      protocol: 2,
      retryStrategy: null,
      enableReadyCheck: false,
      commandTimeout: 10_000,
    } as const;
    return new Redis({ host, port, tls: this.#tls, ...settings, ...login, ...options }).on('error', () => {});
  }

  /** Sends one command on a new connection. Resolves to the reply or to the error. */
  async call(host: string, port: number, command: string, ...words: string[]): Promise<unknown> {
    const redis = this.connect(host, port);
    return await redis
      .call(command, ...words)
      .catch((error: unknown) => error)
      .finally(() => redis.disconnect());
  }

  #signal(signal: NodeJS.Signals): void {
    for (const machine of failingMachines[this.#given.fault])
      for (const { child } of this.#programs.get(machine) ?? []) child.kill(signal);
  }

  /** Sets the state of the switch's port, so that the machine loses its carrier, and no packet reports the failure. */
  #setLink(state: 'up' | 'down'): void {
    execFileSync('ip', ['link', 'set', victim, state]);
  }
}

async function runInFolder(given: Case, folder: string): Promise<readonly Outcome[]> {
  const password = initialize(folder);
  const ca = join(folder, 'ca.crt');
  Object.assign(process.env, {
    REDIS_PASSWORD: password,
    LOSES_QUORUM: String(losesQuorum(given.fault)),
    MINI_DYNAMO_CA: ca,
    NODE_EXTRA_CA_CERTS: ca,
    PATH: `${process.env['PATH'] ?? ''}:/usr/sbin:/sbin`,
  });
  const site = new Site(given, folder, password, await readFile(ca, 'utf8'));
  for (const machine of machines) site.start(machine);
  await site.settled();
  site.publish('news');
  if (given.applications.some(({ language }) => language === 'java')) {
    const store = ['-keystore', 'ca.p12', '-storepass', 'changeit'];
    execFileSync('keytool', ['-importcert', '-noprompt', '-file', 'ca.crt', ...store], {
      cwd: folder,
      stdio: 'pipe',
    });
  }
  const all = given.applications
    .filter(({ isProxied, isClusterMode }) => !isProxied && !isClusterMode)
    .map((application) => new Observed(application, folder));
  const allWork = async (when: string, withinMs: number): Promise<void> => {
    const sinceMs = Date.now();
    const isDone = ({ failure, program }: Observed): boolean => failure !== undefined || program.hasExited;
    await waitUntil(
      () => Promise.resolve(all.every((each) => isDone(each) || each.problemSince(sinceMs) === undefined)),
      { timeoutMs: withinMs },
    );
    for (const each of all) {
      const problem = each.problemSince(sinceMs);
      if (problem === undefined || each.failure !== undefined) continue;
      each.failure = `${problem} ${when}`;
      console.error(`${each.application.name}: ${each.failure}\n${each.program.log}`);
    }
  };
  await allWork('before the fault', waitTimeoutMs);
  // On a busy machine, the start of the applications can delay heartbeats enough to move the master, and to leave connections on any node.
  // A forced failover closes the connections of the former master, so one round through the nodes gathers them all on the first.
  for (
    let count = 1, master = '';
    given.system === 'mini-dynamo' && (count <= machines.length || master !== hostOf(victim));
    count++
  ) {
    master = await site.failOver();
    await allWork('after SENTINEL FAILOVER', waitTimeoutMs);
  }
  const proxied = given.applications.filter(({ isProxied }) => isProxied);
  if (proxied.length > 0) await startHaproxy(folder);
  const clustered = given.applications.filter(({ isClusterMode }) => isClusterMode);
  const tag = clustered.length > 0 ? await site.findVictimTag() : '';
  process.env['VICTIM_TAG'] = tag;
  if (clustered.length > 0) site.publish(tag);
  all.push(...[...proxied, ...clustered].map((application) => new Observed(application, folder)));
  await allWork('before the fault', waitTimeoutMs);

  const faultAtMs = Date.now();
  site.inject();
  if (losesQuorum(given.fault)) await sleep(given.faultMsMin);
  else {
    await Promise.all([allWork('during the fault', given.faultMsMax), sleep(given.faultMsMin)]);
    await allWork('during the fault', given.faultMsMax);
  }
  site.repair();
  const master = await site.settled();
  await allWork('after the repair', given.faultMsMax);
  const endMs = Date.now();
  return await Promise.all(
    all.map((each) =>
      outcomeOf(each, { faultAtMs, endMs }, (key) =>
        site.call(master, ports.client, 'SMEMBERS', each.application.isClusterMode ? tag + key : key),
      ),
    ),
  );
}

/** Starts HAProxy with the shipped configuration. Throws if it refuses that configuration. */
async function startHaproxy(folder: string): Promise<void> {
  const haproxy = new Program(
    ['haproxy', '-db', '-n', '100', '-f', join(repository, 'deploy', 'haproxy.cfg')],
    folder,
  );
  await sleep(1_000);
  if (haproxy.hasExited) throw new Error(haproxy.log);
}

async function outcomeOf(
  { application, program, writes, messages, restarts, failure }: Observed,
  { faultAtMs, endMs }: { readonly faultAtMs: number; readonly endMs: number },
  membersOf: (key: string) => Promise<unknown>,
): Promise<Outcome> {
  const { name, key = name, subscribes } = application;
  const acknowledged = writes.map(({ beganMs }) => String(beganMs));
  let members: unknown;
  if (
    !(await waitUntil(async () => Array.isArray((members = await membersOf(key))), {
      timeoutMs: waitTimeoutMs,
    }))
  )
    throw new Error(String(members));
  const stored = new Set(members as string[]);
  const longestGapMs = (times: readonly number[]): number => {
    const marks = [faultAtMs, ...times.filter((atMs) => atMs > faultAtMs && atMs < endMs), endMs];
    return Math.max(...marks.map((atMs, index) => atMs - (marks[index - 1] ?? atMs)));
  };
  return {
    name,
    commandGapMs: longestGapMs(writes.map(({ atMs }) => atMs)),
    ...(subscribes && { messageGapMs: longestGapMs(messages) }),
    restarts,
    acknowledged: acknowledged.length,
    lost: acknowledged.filter((time) => !stored.has(time)).length,
    ...(failure !== undefined && { failure }),
    log: program.log,
  };
}

const [, entry, folder] = process.argv;
if (isInNetworkNamespace() && entry === import.meta.filename && folder !== undefined) {
  exitWithParent();
  const given = JSON.parse(await readFile(join(folder, 'case.json'), 'utf8')) as Case;
  await writeFile(
    join(folder, 'outcomes.json'),
    JSON.stringify(await runInFolder(given, join(folder, 'shop'))),
  );
  // The servers and the applications exit when their namespace is destroyed.
  process.exit(0);
}
