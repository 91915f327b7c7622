/** The three machines of the failover table, each in a network namespace, and the programs that run on them. */

import assert from 'node:assert/strict';
import { spawn, type ChildProcess } from 'node:child_process';
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { createInterface } from 'node:readline';

import { Redis } from 'ioredis';

import { slotOf } from '../../src/core/ring/partitioner.ts';
import { childEnvironment } from '../../src/program/compile-cache.ts';
import { waitUntil } from '../../src/program/wait-until.ts';
import { FaultNetwork } from '../e2e/faults/fault-network.ts';
import { waitTimeoutMs } from '../e2e/wait-timeout.ts';
import type { CommandLine } from './install.ts';
import { prepareMachine, hostOf, machines, ports, type System } from './servers.ts';

/** The master when a fault begins. */
export const victim = machines[0];
const publishEveryMs = 250;
/** Redis's sentinels retry a split vote only after six minutes. */
const failoverMsMax = 480_000;
/** Matches the stack traces of Java, Node and Python, which would push everything else out of a log. */
const stackFrame = /^(?:\s|$)/;

/** A child process. Its lines go to `onLine`, or to its log if that returns false. */
export class Program {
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

export class Site {
  readonly #system: System;
  readonly #folder: string;
  readonly network = new FaultNetwork(machines);
  readonly #login: object;
  readonly #tls: object;
  readonly #commands = new Map<string, readonly CommandLine[]>();
  readonly #programs = new Map<string, readonly Program[]>();

  constructor(system: System, folder: string, password: string, ca: string) {
    [this.#system, this.#folder] = [system, folder];
    this.#login = { username: 'app', password };
    this.#tls = { ca };
    for (const machine of machines)
      this.#commands.set(machine, prepareMachine(system, machine, folder, password));
  }

  start(machine: string): void {
    const inside = this.network.commandOf(machine);
    const lines = this.#commands.get(machine) ?? [];
    this.#programs.set(
      machine,
      lines.map((line) => new Program([...inside, ...line], join(this.#folder, machine))),
    );
  }

  listProcesses(machine: string): readonly ChildProcess[] {
    return (this.#programs.get(machine) ?? []).map(({ child }) => child);
  }

  signal(machine: string, signal: NodeJS.Signals): void {
    for (const child of this.listProcesses(machine)) child.kill(signal);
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

  /** Waits until the sentinels of the other machines name one of those as the master. */
  async failedOver(): Promise<void> {
    const others = machines.filter((machine) => machine !== victim).map(hostOf);
    const namesOther = async (host: string): Promise<boolean> => {
      const reply = await this.call(host, ports.sentinel, 'SENTINEL', 'GET-MASTER-ADDR-BY-NAME', 'mymaster');
      return Array.isArray(reply) && others.includes(String(reply[0]));
    };
    for (const host of others)
      assert.ok(
        await waitUntil(() => namesOther(host), { timeoutMs: failoverMsMax, intervalMs: 500 }),
        `${host} names no new master`,
      );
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
    const redis = this.connect(hostOf(victim), ports.client);
    await redis.client('SETNAME', 'cluster-mode');
    const ranges = await redis.cluster('SLOTS').finally(() => redis.disconnect());
    const tags = Array.from({ length: 100 }, (_, index) => `{${index}}`);
    const isAtVictim = (tag: string): boolean =>
      ranges.find(([, to]) => slotOf(Buffer.from(tag)) <= to)?.[2]?.[0] === hostOf(victim);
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
    let current: Redis | undefined;
    setInterval(() => {
      // In Redis, only a message that is published at the master reaches all servers. In mini-dynamo, any does.
      const connected = publishers.filter(({ status }) => status === 'ready');
      // Do not return to a node that has just started: its messages reach nobody until its peers have connected.
      if (current?.status !== 'ready' || current.options.host === hostOf(victim)) current = connected.at(-1);
      for (const publisher of this.#system === 'mini-dynamo' ? [current] : connected)
        publisher?.publish(channel, 'text').catch(() => {});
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
}
