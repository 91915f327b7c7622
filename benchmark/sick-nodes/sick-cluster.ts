/**
 * The real nodes of one trial, on a `FaultNetwork`. Unlike `FaultCluster`, they have the default timing, a real disk, a Sentinel port and
 * a supervisor, as in production. Use this module only inside the private namespaces of `network-namespace.ts`.
 *
 *   n1       falls sick. It is the Sentinel master, and the first of every list of addresses
 *   n2, n3   serve the load. Any further nodes are only replicas
 *   u1…u3    the follower region, if there is one
 */

import { execFile, execFileSync } from 'node:child_process';
import { cpSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { setDefaultCACertificates } from 'node:tls';
import { promisify } from 'node:util';

import defaults from '../../nodes.json' with { type: 'json' };
import { formatAddress, type Address } from '../../src/program/address.ts';
import { credentialsVariable } from '../../src/program/api-client/credentials.ts';
import { checkHealth, checkReadiness } from '../../src/program/api-client/health-check.ts';
import { openLocalCluster } from '../../src/server/local-cluster/local-cluster.ts';
import { waitUntilSettled } from '../../src/testing/cluster-readiness.ts';
import { FaultNetwork } from '../../test/e2e/faults/fault-network.ts';
import { RedisConnections, type RedisAccess } from '../../test/e2e/faults/redis-connections.ts';
import { mainPath, runCommand, startCommand } from '../../test/e2e/run-command.ts';
import { ServeProcess } from '../../test/e2e/serve-process.ts';
import { until } from '../../test/support/wait.ts';
import type { StatusRun } from './status-verdict.ts';

export const sickId = 'n1';
export const sentinelPort = 26_379;
export const masterName = 'mymaster';

const port = 9001;
const peerPort = 9101;
const statusMsMax = 30_000;
/** `RestartSec` and `RestartPreventExitStatus` of deploy/mini-dynamo.service. */
const supervisor = { restartMs: 2_000, finalExitCode: 2 } as const;

export interface ClusterPlan {
  readonly nodes: number;
  readonly workers: number;
  readonly hasRegions: boolean;
  /** Whether the cluster has the settings, certificates and users that `init` writes. */
  readonly hasTls: boolean;
  /** The rate of each activity of the load. */
  readonly requestsPerSecond: number;
  /** The nodes that run an earlier release, and the entry point of that release. */
  readonly earlier: { readonly ids: readonly string[]; readonly main: string } | undefined;
  readonly dataFolder: string;
  readonly logFolder: string;
  /** The path of the compiled sick-disk.c. */
  readonly diskLibrary: string;
}

/** Runs a shell script that stops at its first error, and resolves to its output. */
export async function shell(script: string): Promise<string> {
  const env = { ...process.env, PATH: `${process.env['PATH'] ?? ''}:/usr/sbin:/sbin` };
  return (await promisify(execFile)('sh', ['-ec', script], { env })).stdout;
}

export class SickCluster {
  /** The nodes of the sick node's region. */
  readonly ids: readonly string[];
  readonly followerIds: readonly string[];
  readonly allIds: readonly string[];
  readonly network: FaultNetwork;
  /** Where sick-disk.c looks for its flag files. */
  readonly flagFolder: string;
  /** The nodes that exited by themselves, each with its exit code. */
  readonly exits: string[] = [];
  readonly access: RedisAccess;
  readonly #plan: ClusterPlan;
  readonly #processes = new Map<string, ServeProcess>();
  readonly #sentinel: RedisConnections;
  /** The administrator's `name:password`, if the cluster has users. */
  #admin: string | undefined;

  constructor(plan: ClusterPlan) {
    this.#plan = plan;
    this.ids = Array.from({ length: plan.nodes }, (_, index) => `n${index + 1}`);
    this.followerIds = plan.hasRegions ? ['u1', 'u2', 'u3'] : [];
    this.allIds = [...this.ids, ...this.followerIds];
    this.network = new FaultNetwork(this.allIds);
    this.flagFolder = this.folderOf('flags');
    for (const name of ['flags', ...this.allIds]) mkdirSync(this.folderOf(name), { recursive: true });
    this.access = plan.hasTls ? this.#initialize() : {};
    const [username, password] = this.#admin?.split(':') ?? [];
    this.#sentinel = new RedisConnections(2_000, { ...this.access, username, password });
  }

  /** The folder that holds a node's data directory. */
  folderOf(id: string): string {
    return join(this.#plan.dataFolder, id);
  }

  addressOf(id: string): Address {
    return { host: this.network.hostOf(id), port, ...(this.#plan.hasTls && { tls: {} }) };
  }

  /** Starts all nodes, links the regions, and makes the sick node the master. */
  async startAll(): Promise<void> {
    // With one segment per packet, filters and queues see what a wire would carry. A bridge without an address of its own borrows one from
    // a port, and would change it when a fault moves that port.
    await shell('ip link set hub address 02:00:00:00:00:fe gso_max_segs 1');
    for (const id of this.allIds) await shell(`ip -n ${id} link set eth0 gso_max_segs 1`);
    await this.#startRegion(this.ids);
    const [follower] = this.followerIds;
    if (follower !== undefined) {
      await this.#startRegion(this.followerIds);
      const words = ['regions', 'add', 'us', formatAddress(this.addressOf(follower)), '--here', 'eu'];
      const { code, stderr } = await runCommand([...words, '--config', this.#configOf(sickId)]);
      if (code !== 0) throw new Error(`the regions were not linked: ${stderr}`);
      for (const id of this.followerIds) await until(() => this.isReady(id), `${id} is not ready`);
    }
    await until(async () => {
      if ((await this.findMaster()) === sickId) return true;
      await this.#askSentinel('FAILOVER');
      await sleep(1_000);
      return false;
    }, `${sickId} is not the master`);
  }

  /** Starts a node, and starts it again whenever it exits by itself. */
  start(id: string): void {
    const { earlier, logFolder, diskLibrary } = this.#plan;
    const serve = [
      'serve',
      '--id',
      id,
      '--config',
      this.#configOf(id),
      '--data-dir',
      join(this.folderOf(id), 'data'),
    ];
    const node = new ServeProcess([...serve, '--sentinel-listen', `:${sentinelPort}`], {
      logPath: join(logFolder, `${id}.log`),
      prefix: this.network.commandOf(id),
      main: earlier?.ids.includes(id) === true ? earlier.main : mainPath,
      env: id === sickId ? { LD_PRELOAD: diskLibrary, SICK_DISK_FLAGS: this.flagFolder } : {},
    });
    this.#processes.set(id, node);
    node.child.once('exit', (code, signal) => {
      this.#processes.delete(id);
      if (signal === 'SIGKILL') return;
      this.exits.push(`${id}: ${code ?? signal}`);
      if (code !== supervisor.finalExitCode) setTimeout(() => this.start(id), supervisor.restartMs);
    });
  }

  /** Sends a signal to all processes of a node, if it is running. */
  signal(id: string, signal: NodeJS.Signals): void {
    for (const pid of this.listProcesses(id)) process.kill(pid, signal);
  }

  async kill(id: string): Promise<void> {
    const node = this.#processes.get(id);
    this.signal(id, 'SIGKILL');
    await node?.ended;
  }

  /** The ids of a node's main process and of its workers; none if it is not running. */
  listProcesses(id: string): readonly number[] {
    const pid = this.#processes.get(id)?.child.pid;
    if (pid === undefined) return [];
    const children = readFileSync(`/proc/${pid}/task/${pid}/children`, 'utf8').match(/\d+/g) ?? [];
    return [pid, ...children.map(Number)];
  }

  async isReady(id: string): Promise<boolean> {
    return (await checkReadiness(this.addressOf(id))).kind === 'ok';
  }

  /** The master according to n3: null if it names none, and undefined if it does not reply. */
  async findMaster(): Promise<string | null | undefined> {
    const reply = await this.#askSentinel('GET-MASTER-ADDR-BY-NAME');
    if (Array.isArray(reply)) return this.ids.find((id) => this.network.hostOf(id) === reply[0]) ?? null;
    return /^\{"error":"(?:UNKNOWN|TRYAGAIN)/.test(JSON.stringify(reply)) ? undefined : null;
  }

  /** Runs `mini-dynamo status --json` on the clients' machine. */
  async runStatus(): Promise<StatusRun> {
    const startedMs = performance.now();
    const words = ['status', '--json', '--config', this.#configOf(sickId)];
    if (this.#admin !== undefined) words.push('--user', this.#admin);
    const { code, stdout } = await startCommand(words, { boundMs: statusMsMax }).result;
    const report = code === 0 ? (JSON.parse(stdout) as StatusRun['report']) : undefined;
    return { durationMs: Math.round(performance.now() - startedMs), report };
  }

  /** Runs `init`, and makes this process trust the cluster's CA and log in as its administrator. Returns the application's login. */
  #initialize(): RedisAccess {
    const { dataFolder } = this.#plan;
    const folder = this.folderOf('init');
    const machines = this.ids.map((id) => `${id}=${this.network.hostOf(id)}`);
    execFileSync(process.execPath, [mainPath, 'init', folder, ...machines]);
    // All nodes share one nodes file, which names their certificates by relative paths.
    for (const id of this.ids) cpSync(join(folder, id), dataFolder, { recursive: true });
    const read = (name: string): string => readFileSync(join(folder, name), 'utf8').trim();
    setDefaultCACertificates([read('ca.crt')]);
    this.#admin = read('admin.env').replace(`${credentialsVariable}=`, '');
    process.env[credentialsVariable] = this.#admin;
    return { tls: {}, username: 'app', password: read('app.token') };
  }

  #askSentinel(subcommand: string): Promise<unknown> {
    const address = { host: this.network.hostOf('n3'), port: sentinelPort };
    return this.#sentinel.send(address, [['SENTINEL', subcommand, masterName]]);
  }

  #configOf(id: string): string {
    return join(this.#plan.dataFolder, this.ids.includes(id) ? 'eu.json' : 'us.json');
  }

  async #startRegion(ids: readonly string[]): Promise<void> {
    const { workers, hasTls, dataFolder } = this.#plan;
    const nodesFile = hasTls
      ? (JSON.parse(readFileSync(join(dataFolder, 'nodes.json'), 'utf8')) as object)
      : defaults;
    const entries = ids.map((id) => ({
      id,
      addr: formatAddress(this.addressOf(id)),
      ...(workers > 1 && { workers, peerAddr: `${this.network.hostOf(id)}:${peerPort}` }),
    }));
    const config = this.#configOf(ids[0] ?? sickId);
    writeFileSync(config, JSON.stringify({ ...nodesFile, nodes: entries }));
    for (const id of ids) this.start(id);
    const { settings } = await openLocalCluster({ config, dataDir: dataFolder });
    for (const { id, address } of settings.nodes)
      await until(async () => (await checkHealth(address)).kind === 'ok', `${id} has not started`);
    await waitUntilSettled({ settings, running: settings.nodes });
  }
}
