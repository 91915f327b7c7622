/**
 * A cluster of real node processes on a `FaultNetwork`. Tests can kill or pause a node, skew its clock, fill its disk, or make its fsyncs
 * fail.
 *
 * The data directories are on tmpfs, so they disappear with the namespaces. Killing a node does not lose data that has reached the kernel,
 * whether or not it was fsynced.
 */

import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync, statfsSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';

import { waitUntilConnected } from '../../../src/server/local-cluster/bring-up.ts';
import { openLocalCluster, type LocalCluster } from '../../../src/server/local-cluster/local-cluster.ts';
import { callRouteOrUndefined } from '../../../src/program/api-client/typed-request.ts';
import { checkHealth } from '../../../src/program/api-client/health-check.ts';
import { TemporaryCluster } from '../../../src/testing/temporary-cluster.ts';
import { waitUntil } from '../../../src/program/wait-until.ts';
import type { NodeConfig } from '../../../src/core/config.ts';
import { latestLevel } from '../../../src/core/cluster/cluster-level.ts';
import { serveArgs, ServeProcess } from '../serve-process.ts';
import { waitTimeoutMs } from '../wait-timeout.ts';
import { FakeClock, fakeClockLibrary } from './fake-clock.ts';
import { FaultNetwork } from './fault-network.ts';

/** The cluster's folder, inside the tmpfs that `FaultNetwork` mounts on `/run`. */
const folder = '/run/mini-dynamo';
const port = 7000;
/** The size limit of each node's tmpfs. This memory is not allocated up front. */
const diskBytes = 1024 * 1024 * 1024;
/** Maximum attempts to shrink a disk while its node is writing. */
const limitAttemptsMax = 10;
/** How long to wait for a node to exit after its fsyncs start to fail. */
const endWithinMs = 15_000;

/** Clocks that are at most this far off count as healthy. */
export const smallClockOffsetMsMax = 200;
/** The nodes' clocks always differ, by more than a write takes. */
const usualClockOffsetsMs = [0, 60, -60, 120, -120];
/** How long a node may keep issuing skewed timestamps after its clock has been corrected. */
const clockSettlesMs = 1_000;

/**
 * Timeouts and intervals that are shorter than the defaults, so that a fault scenario can wait for each of them and still run in seconds.
 */
export const timing = {
  requestTimeoutMs: 1_000,
  heartbeatMs: 200,
  peerDownAfterMs: 700,
  hintRetryMsMin: 100,
  hintRetryMsMax: 1_000,
} as const;

export interface FaultClusterOptions {
  /** The number of nodes; three by default. Each key always has three replicas. */
  readonly nodes?: number;
  /** Defaults to the store's own setting. */
  readonly quorumMode?: NodeConfig['quorumMode'] | undefined;
  /** The path of an earlier release's entry point. Each node runs that release until it is upgraded. */
  readonly formerMain?: string | undefined;
}

export class FaultCluster extends TemporaryCluster {
  readonly network: FaultNetwork;
  readonly #processes = new Map<string, ServeProcess>();
  readonly #clocks = new Map<string, FakeClock>();
  /** For each node, the `performance.now()` time until which its clock counts as badly skewed. */
  readonly #farOffUntilMs = new Map<string, number>();
  /** Whether any clock has been far ahead. Timestamps never decrease, so they stay ahead even after that clock is corrected. */
  #wasFarAhead = false;
  /** The entry point of each node that still runs an earlier release. */
  readonly #formerMains = new Map<string, string>();
  #isUpgraded = false;

  private constructor(network: FaultNetwork, local: LocalCluster, { formerMain }: FaultClusterOptions) {
    super(local, folder);
    this.network = network;
    if (formerMain !== undefined) for (const id of this.ids) this.#formerMains.set(id, formerMain);
    const library = fakeClockLibrary();
    if (library === undefined) throw new Error('libfaketime is not installed');
    for (const id of this.ids) {
      this.#clocks.set(id, new FakeClock(join(folder, `${id}.clock`), library));
      this.resetClock(id);
    }
  }

  /** Creates the network and the nodes file, starts all nodes, and waits until they are settled. */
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
    await cluster.launch();
    await cluster.waitForPeers();
    await cluster.waitUntilSettled();
    if (options.formerMain !== undefined) return cluster;
    if (!(await waitUntil(() => cluster.checkUpgraded(), { timeoutMs: waitTimeoutMs })))
      throw new Error(`the new cluster does not reach the latest level\n${cluster.allLogs()}`);
    return cluster;
  }

  /** Whether hints may count towards R and W. */
  get isSloppy(): boolean {
    const { quorumMode, quorum } = this.local.settings.config;
    return quorumMode === 'sloppy' && this.ids.length > quorum.n;
  }

  /** Whether the nodes ask for a key's timestamp before each write. */
  get hasLinearizableKeys(): boolean {
    return this.local.settings.config.quorumMode === 'strict';
  }

  /** Whether `checkUpgraded` has returned true. */
  get isUpgraded(): boolean {
    return this.#isUpgraded;
  }

  /** Checks whether all nodes report the latest compatibility level and a cluster id. */
  async checkUpgraded(): Promise<boolean> {
    const pages = await Promise.all(
      this.nodes.map(({ address }) => callRouteOrUndefined(address, 'GET /cluster')),
    );
    this.#isUpgraded ||= pages.every((page) => page?.level === latestLevel && page.cluster_id !== null);
    return this.#isUpgraded;
  }

  /** Stops a node with SIGTERM, as a deployment would, and restarts it on the current version. */
  async upgrade(id: string): Promise<void> {
    await this.#processes.get(id)?.end('SIGTERM');
    this.#formerMains.delete(id);
    await this.launch(id);
  }

  isRunning(id: string): boolean {
    return this.#processes.get(id)?.isRunning === true;
  }

  /** Starts the given nodes (by default all), each in its own network namespace, and waits until they pass the health check. */
  override async launch(...ids: readonly string[]): Promise<void> {
    const stopped = (ids.length === 0 ? this.ids : ids).filter((id) => !this.isRunning(id));
    await Promise.all(stopped.map((id) => this.#start(id)));
  }

  override async kill(...ids: readonly string[]): Promise<void> {
    await Promise.all(ids.flatMap((id) => this.#processes.get(id)?.end('SIGKILL') ?? []));
  }

  pause(id: string): void {
    this.#processes.get(id)?.child.kill('SIGSTOP');
  }

  resume(id: string): void {
    this.#processes.get(id)?.child.kill('SIGCONT');
  }

  /** Sets the offset of a node's wall clock from the system clock. */
  setClock(id: string, offsetMs: number): void {
    const clock = this.#clocks.get(id);
    if (clock === undefined) throw new Error(`${id} has the clock of this machine`);
    clock.set(offsetMs);
    this.#wasFarAhead ||= offsetMs > smallClockOffsetMsMax;
    if (Math.abs(offsetMs) > smallClockOffsetMsMax) this.#farOffUntilMs.set(id, Infinity);
    else if (this.#farOffUntilMs.get(id) === Infinity)
      this.#farOffUntilMs.set(id, performance.now() + clockSettlesMs);
  }

  /** Returns a node's clock to its usual, small offset. */
  resetClock(id: string): void {
    this.setClock(
      id,
      usualClockOffsetsMs[this.ids.indexOf(this.node(id).id) % usualClockOffsetsMs.length] ?? 0,
    );
  }

  /** Whether a node's timestamps may have been far from real time at any point since `sinceMs`, a `performance.now()` value. */
  wasClockFarOff(id: string, sinceMs: number): boolean {
    return this.#wasFarAhead || (this.#farOffUntilMs.get(id) ?? -Infinity) >= sinceMs;
  }

  /** Shrinks a node's disk so that `freeBytes` remain free; undefined removes the limit. */
  limitDisk(id: string, freeBytes: number | undefined): void {
    for (let attempt = 1; ; attempt++) {
      const { blocks, bfree, bsize } = statfsSync(dataDirectoryOf(id));
      const bytes = freeBytes === undefined ? diskBytes : (blocks - bfree) * bsize + freeBytes;
      // Name the source explicitly. Otherwise `mount` passes the existing mount options again, which fails in a user namespace.
      const options = ['-t', 'tmpfs', '-o', `remount,size=${bytes}`, 'tmpfs', dataDirectoryOf(id)];
      try {
        execFileSync('mount', options, { stdio: 'pipe' });
        return;
      } catch (error) {
        // The remount fails if the node has written more than `freeBytes` since the measurement, which can happen on a busy machine.
        if (freeBytes === undefined || attempt === limitAttemptsMax) throw error;
      }
    }
  }

  /**
   * Makes every fsync of a node fail with EIO, which should make it exit. Returns false if it keeps running, as when `strace` is missing.
   */
  async failSyncs(id: string): Promise<boolean> {
    const child = this.#processes.get(id)?.child;
    if (child === undefined || !this.isRunning(id)) return false;
    const inject = ['-e', 'trace=fdatasync,fsync', '-e', 'inject=fdatasync,fsync:error=EIO'];
    const strace = spawn('strace', ['-f', '-p', String(child.pid), ...inject, '-o', '/dev/null'], {
      stdio: 'ignore',
    });
    const absent = once(strace, 'error').then(() => false);
    const ended = waitUntil(() => Promise.resolve(!this.isRunning(id)), { timeoutMs: endWithinMs });
    const hasExited = await Promise.race([absent, ended]);
    strace.kill();
    return hasExited;
  }

  /** Clears all faults except clock offsets, and resolves once the nodes are connected to each other. */
  async clearFaults(): Promise<void> {
    await this.network.heal();
    for (const id of this.ids) this.limitDisk(id, undefined);
    for (const id of this.ids) this.resume(id);
    await this.launch();
    await this.waitForPeers();
  }

  override async waitForPeers(): Promise<void> {
    const amiss = await waitUntilConnected(this.nodes, waitTimeoutMs);
    if (amiss.length > 0) throw new Error(`${amiss.join('\n')}\n${this.allLogs()}`);
  }

  /** The last lines of a node's log, which spans all its restarts. */
  logOf(id: string, lines = 25): string {
    return (this.#processes.get(id)?.log ?? '').trim().split('\n').slice(-lines).join('\n');
  }

  allLogs(): string {
    return this.ids.map((id) => `${id} said last:\n${this.logOf(id)}`).join('\n');
  }

  /** Starts a node. If it fails to start, throws an error that includes the tail of its log. */
  async #start(id: string): Promise<void> {
    const node = new ServeProcess(serveArgs(this, id, dataDirectoryOf(id)), {
      logPath: join(folder, `${id}.log`),
      prefix: this.network.commandOf(id),
      main: this.#formerMains.get(id),
      env: this.#clocks.get(id)?.environment,
    });
    this.#processes.set(id, node);
    await node.waitUntil(async () => (await checkHealth(this.node(id).address)).kind === 'ok');
  }
}

function dataDirectoryOf(id: string): string {
  return join(folder, 'data', id);
}
