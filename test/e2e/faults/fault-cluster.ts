/**
 * Real nodes in a fault network: each can be killed, paused, given another clock, or a disk that is
 * full or fails to fsync.
 *
 * Their data is in memory, so it disappears with their namespaces. As with any kill, data that reached the kernel survives, fsynced or not.
 */

import { execFileSync, spawn, type ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { closeSync, mkdirSync, openSync, readFileSync, statfsSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';

import { waitUntilConnected } from '../../../src/server/local-cluster/bring-up.ts';
import { childEnvironment } from '../../../src/program/compile-cache.ts';
import { heapFlags } from '../../../src/program/program-process.ts';
import { openLocalCluster, type LocalCluster } from '../../../src/server/local-cluster/local-cluster.ts';
import { pageOf } from '../../../src/program/api-client/typed-request.ts';
import { healthOf } from '../../../src/program/api-client/health-check.ts';
import { ThrowawayCluster } from '../../../src/testing/throwaway-cluster.ts';
import { waitUntil } from '../../../src/program/wait-until.ts';
import type { NodeConfig } from '../../../src/core/config.ts';
import { latestLevel } from '../../../src/core/ring/cluster-level.ts';
import { boundMs } from '../wait-bound.ts';
import { mainPath } from '../run-command.ts';
import { FakeClock, fakeClockLibrary } from './fake-clock.ts';
import { FaultNetwork } from './fault-network.ts';

/** Inside the memory file system that the fault network has mounted. */
const folder = '/run/mini-dynamo';
const port = 7000;
/** A limit, not memory that is taken. */
const diskBytes = 1024 * 1024 * 1024;
/** Attempts to shrink a disk while its node writes. */
const limitAttemptsMax = 10;
/** How long to wait for a node to exit after its fsyncs start to fail. */
const endWithinMs = 15_000;

/** Clocks that are at most this far off count as healthy. */
export const smallClockOffsetMsMax = 200;
/** How long after its clock is right again a node may still give timestamps from the wrong time. */
const clockSettlesMs = 1_000;

/** Shorter than the defaults, so that a story that waits for each of them takes seconds. */
export const timing = {
  requestTimeoutMs: 1_000,
  heartbeatMs: 200,
  peerDownAfterMs: 700,
  hintRetryMsMin: 100,
  hintRetryMsMax: 1_000,
} as const;

export interface FaultClusterOptions {
  /** Three by default; each key has three replicas. */
  readonly nodes?: number;
  /** Gives nodes clocks that can be set; needs libfaketime. */
  readonly fakeClocks?: boolean;
  /** Defaults to the store's own setting. */
  readonly quorumMode?: NodeConfig['quorumMode'] | undefined;
  /** The program of an earlier release, which each node runs until it is upgraded. */
  readonly formerMain?: string | undefined;
}

export class FaultCluster extends ThrowawayCluster {
  readonly network: FaultNetwork;
  readonly #processes = new Map<string, ChildProcess>();
  readonly #clocks = new Map<string, FakeClock>();
  /** Until when the clock of each node was far off, in `performance.now()`. */
  readonly #farOffUntilMs = new Map<string, number>();
  /** Timestamps never go back, so they stay ahead after a clock that was ahead is reset. */
  #wasFarAhead = false;
  /** The programs of the nodes that run an earlier release. */
  readonly #formerMains = new Map<string, string>();
  #isUpgraded = false;

  private constructor(
    network: FaultNetwork,
    local: LocalCluster,
    { fakeClocks = false, formerMain }: FaultClusterOptions,
  ) {
    super(local, folder);
    this.network = network;
    if (formerMain !== undefined) for (const id of this.ids) this.#formerMains.set(id, formerMain);
    const library = fakeClocks ? fakeClockLibrary() : undefined;
    if (library === undefined) return;
    for (const id of this.ids) this.#clocks.set(id, new FakeClock(join(folder, `${id}.clock`), library));
  }

  /** Makes the network and the nodes file, starts all nodes and waits until they see each other. */
  static async start(options: FaultClusterOptions = {}): Promise<FaultCluster> {
    const ids = Array.from({ length: options.nodes ?? 3 }, (_, index) => `n${index + 1}`);
    const network = new FaultNetwork(ids);
    for (const id of ids) {
      mkdirSync(dataDirectoryOf(id), { recursive: true });
      execFileSync('mount', ['-t', 'tmpfs', '-o', `size=${diskBytes}`, 'tmpfs', dataDirectoryOf(id)]);
    }
    const nodes = ids.map((id) => ({ id, addr: `${network.hostOf(id)}:${port}` }));
    const file = { nodes, n: 3, r: 2, w: 2, quorumMode: options.quorumMode, timing };
    const config = join(folder, 'nodes.json');
    writeFileSync(config, JSON.stringify(file));
    const local = await openLocalCluster({ config, dataDir: join(folder, 'data') });
    const cluster = new FaultCluster(network, local, options);
    await cluster.start();
    await cluster.connected();
    if (options.formerMain === undefined && !(await waitUntil(() => cluster.checkUpgraded(), { boundMs }))) {
      throw new Error(`the new cluster does not reach the latest level\n${cluster.allLogs()}`);
    }
    return cluster;
  }

  /** Whether hints may count towards R and W. */
  get isSloppy(): boolean {
    const { quorumMode, quorum } = this.local.settings.config;
    return quorumMode === 'sloppy' && this.ids.length > quorum.n;
  }

  /** Whether `checkUpgraded` has succeeded. */
  get isUpgraded(): boolean {
    return this.#isUpgraded;
  }

  /** Asks all nodes whether they have the latest compatibility level and a cluster id. */
  async checkUpgraded(): Promise<boolean> {
    const pages = await Promise.all(this.nodes.map(({ address }) => pageOf(address, 'GET /cluster')));
    this.#isUpgraded ||= pages.every((page) => page?.level === latestLevel && page.cluster_id !== null);
    return this.#isUpgraded;
  }

  /** Stops a node as a deployment does, and starts it with the current program. */
  async upgrade(id: string): Promise<void> {
    await this.#end('SIGTERM', [id]);
    this.#formerMains.delete(id);
    await this.start(id);
  }

  isRunning(id: string): boolean {
    const child = this.#processes.get(id);
    return child !== undefined && child.exitCode === null && child.signalCode === null;
  }

  /** Starts all nodes, or these, each in its own network, and waits until they answer. */
  override async start(...ids: readonly string[]): Promise<void> {
    const stopped = (ids.length === 0 ? this.ids : ids).filter((id) => !this.isRunning(id));
    await Promise.all(stopped.map((id) => this.#start(id)));
  }

  override async kill(...ids: readonly string[]): Promise<void> {
    await this.#end('SIGKILL', ids);
  }

  async #end(signal: NodeJS.Signals, ids: readonly string[]): Promise<void> {
    const children = ids.filter((id) => this.isRunning(id)).flatMap((id) => this.#processes.get(id) ?? []);
    for (const child of children) child.kill(signal);
    await Promise.all(children.map((child) => once(child, 'exit')));
  }

  pause(id: string): void {
    this.#processes.get(id)?.kill('SIGSTOP');
  }

  resume(id: string): void {
    this.#processes.get(id)?.kill('SIGCONT');
  }

  /** Sets a node's wall clock this far from the machine's. */
  setClock(id: string, offsetMs: number): void {
    const clock = this.#clocks.get(id);
    if (clock === undefined) throw new Error(`${id} has the clock of this machine`);
    clock.set(offsetMs);
    this.#wasFarAhead ||= offsetMs > smallClockOffsetMsMax;
    if (Math.abs(offsetMs) > smallClockOffsetMsMax) this.#farOffUntilMs.set(id, Infinity);
    else if (this.#farOffUntilMs.get(id) === Infinity)
      this.#farOffUntilMs.set(id, performance.now() + clockSettlesMs);
  }

  /** Whether the timestamps of a node may have been far from real time since `sinceMs`, a time of `performance.now()`. */
  wasClockFarOff(id: string, sinceMs: number): boolean {
    return this.#wasFarAhead || (this.#farOffUntilMs.get(id) ?? -Infinity) >= sinceMs;
  }

  /** Limits the free space on a node's disk; undefined lifts the limit. Retries if the node writes more than that meanwhile. */
  limitDisk(id: string, freeBytes: number | undefined): void {
    for (let attempt = 1; ; attempt++) {
      const { blocks, bfree, bsize } = statfsSync(dataDirectoryOf(id));
      const bytes = freeBytes === undefined ? diskBytes : (blocks - bfree) * bsize + freeBytes;
      // With its source named, the other options of the mount are left as they are: a user namespace may not repeat them.
      const options = ['-t', 'tmpfs', '-o', `remount,size=${bytes}`, 'tmpfs', dataDirectoryOf(id)];
      try {
        execFileSync('mount', options, { stdio: 'pipe' });
        return;
      } catch (error) {
        // On a busy machine the node may have written more than that before the mount was asked for.
        if (freeBytes === undefined || attempt === limitAttemptsMax) throw error;
      }
    }
  }

  /** Makes every fsync of a node fail with EIO, so that it exits; false if it keeps running, as without `strace`. */
  async failSyncs(id: string): Promise<boolean> {
    const child = this.#processes.get(id);
    if (child === undefined || !this.isRunning(id)) return false;
    const inject = ['-e', 'trace=fdatasync,fsync', '-e', 'inject=fdatasync,fsync:error=EIO'];
    const strace = spawn('strace', ['-f', '-p', String(child.pid), ...inject, '-o', '/dev/null'], {
      stdio: 'ignore',
    });
    const absent = once(strace, 'error').then(() => false);
    const ended = waitUntil(() => Promise.resolve(!this.isRunning(id)), { boundMs: endWithinMs });
    const hasExited = await Promise.race([absent, ended]);
    strace.kill();
    return hasExited;
  }

  /** Clears all faults except those of the clocks, and resolves once the nodes see each other. */
  async mend(): Promise<void> {
    await this.network.heal();
    for (const id of this.ids) this.limitDisk(id, undefined);
    for (const id of this.ids) this.resume(id);
    await this.start();
    await this.connected();
  }

  override async connected(): Promise<void> {
    const amiss = await waitUntilConnected(this.nodes, boundMs);
    if (amiss.length > 0) throw new Error(`${amiss.join('\n')}\n${this.allLogs()}`);
  }

  /** The last lines that a node logged, over all its starts. */
  logOf(id: string, lines = 25): string {
    return readFileSync(logPathOf(id), 'utf8').trim().split('\n').slice(-lines).join('\n');
  }

  allLogs(): string {
    return this.ids.map((id) => `${id} said last:\n${this.logOf(id)}`).join('\n');
  }

  /** Throws with the end of the node's log if it does not start. */
  async #start(id: string): Promise<void> {
    this.#processes.set(id, this.#spawn(id));
    const answers = async (): Promise<boolean> => (await healthOf(this.node(id).address)).kind === 'yes';
    const isInTime = await waitUntil(async () => !this.isRunning(id) || (await answers()), { boundMs });
    if (!isInTime || !this.isRunning(id)) throw new Error(`${id} did not start. It said:\n${this.logOf(id)}`);
  }

  #spawn(id: string): ChildProcess {
    const log = openSync(logPathOf(id), 'a');
    const [command, ...words] = this.network.commandOf(id);
    const options = ['--id', id, '--config', this.local.configPath, '--data-dir', dataDirectoryOf(id)];
    const main = this.#formerMains.get(id) ?? mainPath;
    try {
      return spawn(command, [...words, process.execPath, ...heapFlags, main, 'serve', ...options], {
        stdio: ['ignore', log, log],
        env: { ...childEnvironment(), ...this.#clocks.get(id)?.environment },
      });
    } finally {
      closeSync(log);
    }
  }
}

function dataDirectoryOf(id: string): string {
  return join(folder, 'data', id);
}

function logPathOf(id: string): string {
  return join(folder, `${id}.log`);
}
