/**
 * One simulated machine: its disk and clock, which outlive the process, and the current incarnation.
 *
 * An incarnation is the real node process (`node/node-process.ts`) over a simulated disk, clock and network. A crash kills it between
 * two events, or in the middle of a disk operation or a send. The kind of crash determines which data the disk loses.
 */

import type { NodeConfig, NodeId } from '../core/config.ts';
import { crc32 } from '../core/bytes/crc32.ts';
import { firstLevel, latestLevel } from '../core/cluster/cluster-level.ts';
import type { ClusterRecord } from '../core/cluster/cluster-record.ts';
import { createPartitioner } from '../core/ring/partitioner.ts';
import { errorMessageOf, StoreError } from '../core/errors.ts';
import type { Clock } from '../ports/clock.ts';
import type { Disk } from '../ports/disk.ts';
import type { Observer } from '../ports/observer.ts';
import type { Transport } from '../ports/transport.ts';
import { toHandshakeSettings } from '../protocol/handshake/handshake-policy.ts';
import type { CacheTrimmer } from '../node/caches/cache-trimmer.ts';
import type { NodeApi } from '../node/node-api.ts';
import type { NodeEnvironment, NodeProcess } from '../node/node-process.ts';
import type { StoreCaches } from '../storage/caches/store-caches.ts';
import { clusterFilePath } from '../storage/node-files/cluster-file.ts';
import { nodeStatePath } from '../storage/node-files/node-state.ts';
import type { Store } from '../storage/store.ts';
import { withClockBoundCheck } from './checkers/clock-bounds.ts';
import type { FloorChecker } from './checkers/floors-and-strays.ts';
import { DiskHang } from './disk/disk-hang.ts';
import { drawLatencyMicros, typicalDisk, type DiskLatency } from './disk/disk-latency.ts';
import { withNarration } from './narrated-store.ts';
import { measureLoad, type NodeLoad } from './node-load.ts';
import { describePowerLoss, type PowerLoss } from './disk/power-loss.ts';
import { ProcessScope } from './kernel/process-scope.ts';
import { SimClock, SimClockHardware } from './kernel/sim-clock.ts';
import { SimDisk, type DiskSnapshot } from './disk/sim-disk.ts';
import type { UnsyncedPolicy } from './disk/sim-inode.ts';
import type { SimNetwork } from './network/sim-network.ts';
import type { SimTransportOptions } from './network/sim-transport.ts';
import type { SimRandom } from './kernel/sim-random.ts';
import type { World } from './kernel/simulation.ts';
import { emulateRelease, type OtherRelease } from './other-release.ts';

/** The dependencies needed to open a store. */
interface StoreDependencies {
  readonly config: NodeConfig;
  readonly disk: Disk;
  readonly clock: Clock;
  readonly random: SimRandom;
  readonly observer: Observer;
  /** Called after a failed fsync. The process must exit, because the state of the disk is unknown until a restart reads it again. */
  readonly onFailed: () => void;
  /** The release that the node runs; the current release by default. */
  readonly otherRelease?: OtherRelease | undefined;
  /** The state of the node's caches; undefined if the cluster has none. */
  readonly caches?: StoreCaches | undefined;
}

export type OpenStore = (dependencies: StoreDependencies) => Promise<Store>;

/** Picks the earlier release for the next incarnation of a node, or undefined for the current release. */
type EarlierReleasePicker = (random: SimRandom) => OtherRelease | undefined;

export interface CrashMode {
  /** With `killed`, only the process dies, so the operating system keeps its unsynced data. */
  readonly kind: 'killed' | 'powerLost';
  /** The effect of a power loss on unsynced writes. */
  readonly unsynced: Exclude<UnsyncedPolicy, 'keep'>;
}

interface Incarnation {
  readonly clock: SimClock;
  readonly scope: ProcessScope;
  readonly release: OtherRelease;
  readonly runsEarlierRelease: boolean;
  servingSinceMicros: number | undefined;
  isStopping: boolean;
  isStartDelayed?: boolean;
  store?: Store;
  process?: NodeProcess;
  cacheTrimmer?: CacheTrimmer;
}

/** Where an aged node starts: a few messages, and 16 seconds, before its 32-bit counters and its 16-bit message ticks wrap. */
const nearWraparound = { serialStart: 2 ** 32 - 4, uptimeMs: 2 ** 32 - 16_000 };

/**
 * A start from a persisted clock bound that is still in the future when the node serves. A hung disk lengthens the bound's lead
 * (node-clock.ts), so this follows a crash soon after a hang.
 */
interface StartAhead {
  readonly micros: number;
  readonly leadMs: number;
}

export class SimNode {
  readonly id: NodeId;
  readonly disk: SimDisk;
  readonly hardware: SimClockHardware;
  diskLatency: DiskLatency = typicalDisk;
  /** If set, each random choice of the node is the middle one. No read then samples all replicas, and backoffs are predictable. */
  avoidsChance = false;
  readonly diskHang: DiskHang;
  /** The addresses that the node announces after its next start. The simulated network ignores them. */
  ownAddresses: { readonly address: string; readonly clients: string } | undefined;
  /** Every power loss of this machine, including those while the process was down. */
  readonly powerLosses: PowerLoss[] = [];
  readonly startsAhead: StartAhead[] = [];
  readonly #world: World;
  readonly #network: SimNetwork;
  #config: NodeConfig;
  /** The cluster record that the node received when it joined; undefined for the cluster's initial members. */
  readonly #joinRecord: ClusterRecord | undefined;
  readonly #openStore: OpenStore;
  readonly #floorChecker: FloorChecker | undefined;
  readonly #pickEarlierRelease: EarlierReleasePicker;
  readonly #random: SimRandom;
  readonly #serialStart: number;
  #incarnation: Incarnation | undefined;
  #incarnationCount = 0;
  #runsEarlierRelease = false;
  /** A scheduled ("armed") crash, and the number of disk operations and sends left until it happens; undefined if none is armed. */
  #crashCountdown: { operations: number; readonly mode: CrashMode } | undefined;

  constructor(options: {
    readonly world: World;
    readonly network: SimNetwork;
    readonly config: NodeConfig;
    readonly joinRecord?: ClusterRecord | undefined;
    readonly openStore: OpenStore;
    readonly floorChecker?: FloorChecker | undefined;
    readonly pickEarlierRelease: EarlierReleasePicker;
    readonly clockOffsetMs?: number;
    readonly clockDriftPerMillion?: number;
    /** See `ClusterOptions.startsNearWraparound`. */
    readonly startsNearWraparound?: boolean | undefined;
  }) {
    const { world, config } = options;
    this.id = config.id;
    this.#world = world;
    this.#network = options.network;
    this.#config = config;
    this.#joinRecord = options.joinRecord;
    this.#openStore = options.openStore;
    this.#floorChecker = options.floorChecker;
    this.#pickEarlierRelease = options.pickEarlierRelease;
    this.#random = world.random.fork(`node ${config.id}`);
    this.#serialStart = options.startsNearWraparound === true ? nearWraparound.serialStart : 0;
    this.hardware = new SimClockHardware({
      uptimeMs: options.startsNearWraparound === true ? nearWraparound.uptimeMs : 0,
      scheduler: world.scheduler,
      offsetMs: options.clockOffsetMs ?? 0,
      driftPerMillion: options.clockDriftPerMillion ?? 0,
    });
    const diskRandom = world.random.fork(`disk ${config.id}`);
    const { trace } = world.scheduler;
    this.diskHang = new DiskHang(world.scheduler);
    this.disk = new SimDisk({
      random: diskRandom.fork('crash'),
      afterCrash: 'hang',
      nowMicros: () => world.scheduler.nowMicros,
      schedule: (operation, bytes, complete) => {
        const scope = this.#incarnation?.scope;
        const delay = drawLatencyMicros(this.diskLatency, diskRandom, operation, bytes);
        world.scheduler.after(delay, () => this.diskHang.pass(operation, () => scope?.enter(complete)));
      },
      observe: (operation, path, position, bytes) => {
        trace.addText(operation);
        trace.addText(path);
        trace.add(position);
        trace.add(bytes);
        world.traceLog?.add('disk', this.id, { operation, path, position, bytes });
      },
    });
    this.disk.beforeOperation = () => this.beforeIo();
  }

  /** The node's API while it is serving; undefined otherwise. */
  get api(): NodeApi | undefined {
    return this.#incarnation?.process?.node;
  }

  get store(): Store | undefined {
    return this.#incarnation?.process?.node === undefined ? undefined : this.#incarnation.store;
  }

  /** The evictor that keeps the node's caches within their size limits; undefined if the cluster has no caches. */
  get cacheTrimmer(): CacheTrimmer | undefined {
    return this.#incarnation?.process?.node === undefined ? undefined : this.#incarnation.cacheTrimmer;
  }

  /** The running process, if any. */
  get scope(): ProcessScope | undefined {
    return this.#incarnation?.scope;
  }

  /** The clock of the running process, if any. */
  get clock(): Clock | undefined {
    return this.#incarnation?.clock;
  }

  /** The node's load while it serves; undefined otherwise. */
  get load(): NodeLoad | undefined {
    const incarnation = this.#incarnation;
    return (
      incarnation &&
      measureLoad({ ...incarnation, node: incarnation.process?.node, store: incarnation.store }, this.disk)
    );
  }

  /** Whether the node accepts requests and is not shutting down. */
  get isServing(): boolean {
    return this.#incarnation?.process?.node !== undefined && !this.#incarnation.isStopping;
  }

  /** True if the node has announced that it waits for its clock bound, and does not serve yet. */
  get isStartDelayed(): boolean {
    return this.#incarnation?.isStartDelayed === true && !this.isServing;
  }

  get isStopping(): boolean {
    return this.#incarnation?.isStopping === true;
  }

  /** Whether the node's latest incarnation, even if it has exited, was started with an earlier release. */
  get runsEarlierRelease(): boolean {
    return this.#runsEarlierRelease;
  }

  get isRunning(): boolean {
    return this.#incarnation !== undefined;
  }

  /** The configuration of the next incarnation. */
  get config(): NodeConfig {
    return this.#config;
  }

  /** Sets the configuration of the next incarnation. */
  configure(config: NodeConfig): void {
    this.#config = config;
  }

  /** Starts the process. Resolves once it is serving and rejects if startup fails. Never settles if the process crashes during startup. */
  async start(): Promise<void> {
    if (this.#incarnation !== undefined) throw new StoreError('INTERNAL', `${this.id} is already running`);
    const world = this.#world;
    this.#incarnationCount += 1;
    const scope = new ProcessScope(`${this.id}#${this.#incarnationCount}`, world.scheduler);
    const random = this.#random.fork(`life ${this.#incarnationCount}`);
    const clock = new SimClock({
      hardware: this.hardware,
      scheduler: world.scheduler,
      random: random.fork('clock'),
      scope,
    });
    const earlierRelease = this.#pickEarlierRelease(random.fork('release'));
    // An earlier release cannot start if the disk is already at a compatibility level that the release does not support.
    const runsEarlierRelease = earlierRelease !== undefined && earlierRelease.level >= this.#levelOnDisk;
    const release = runsEarlierRelease ? earlierRelease : emulateRelease(latestLevel);
    const incarnation: Incarnation = {
      scope,
      clock,
      release,
      runsEarlierRelease,
      servingSinceMicros: undefined,
      isStopping: false,
    };
    this.#runsEarlierRelease = runsEarlierRelease;
    this.#incarnation = incarnation;
    this.#report(
      'starts',
      runsEarlierRelease ? `starts an earlier release (compatibility level ${release.level})` : 'starts',
    );
    if (runsEarlierRelease) {
      world.coverage.count('starts.earlier-release');
      world.coverage.count(`starts.level-${release.level}`);
    }
    try {
      incarnation.process = await release.NodeProcess.start(this.#buildEnvironment(incarnation, random));
    } catch (error) {
      // Errors of a dead process must not reach any caller.
      if (this.#incarnation !== incarnation) return await new Promise(() => undefined);
      this.#exitNow();
      throw new StoreError('INTERNAL', `${this.id} did not start: ${errorMessageOf(error)}`, {
        cause: error,
      });
    }
  }

  /**
   * The cluster's compatibility level as stored on this disk: the `format` field of the cluster file, or the level of the join record, which
   * a real node reads from `joined.json`.
   */
  get #levelOnDisk(): number {
    const head = new TextDecoder().decode(this.disk.readNow(clusterFilePath)?.subarray(0, 32));
    return Number(/^\{"format":(\d+),/.exec(head)?.[1] ?? this.#joinRecord?.level ?? firstLevel);
  }

  get #clockBoundMsOnDisk(): number {
    const state = new TextDecoder().decode(this.disk.readNow(nodeStatePath));
    return Number(/"clockBoundWallMs":(\d+)/.exec(state)?.[1] ?? 0);
  }

  /** Builds the simulated environment (disk, clock, network and store) for one incarnation. */
  #buildEnvironment(incarnation: Incarnation, random: SimRandom): NodeEnvironment {
    const config = this.#config;
    const { clock, scope, release } = incarnation;
    const maxLevel = release.level;
    const observer = createObserver(this.id, incarnation, this.#world);
    const disk = this.disk.session();
    const clockBoundMs = this.#clockBoundMsOnDisk;
    const hasCaches = config.caches !== undefined;
    const storeCaches = hasCaches ? new release.StoreCaches({ disk, clock, observer }) : undefined;
    return {
      config,
      disk,
      clock,
      cpuMeter: scope,
      random: { below: (bound) => (this.avoidsChance ? Math.floor(bound / 2) : random.below(bound)) },
      observer,
      checksum: crc32,
      maxLevel,
      serialStart: this.#serialStart,
      addressesOf: () => undefined,
      ownAddresses: this.ownAddresses,
      joinRecord: this.#joinRecord,
      lockDisk: async (closers) => closers.add(await disk.lock()),
      openStore: async () => {
        const onFailed = (): void => this.#exitAfterSyncFailure(incarnation);
        const storePromise = this.#openStore({
          config,
          disk,
          clock,
          random,
          observer,
          onFailed,
          otherRelease: release,
          caches: storeCaches,
        });
        const openedStore = await (storeCaches?.open(storePromise) ?? storePromise);
        const store = this.#floorChecker?.watch(config, openedStore) ?? openedStore;
        const { narrator, traceLog } = this.#world;
        const isObserved = narrator !== undefined || traceLog !== undefined;
        incarnation.store = isObserved ? withNarration(this.id, store, { narrator, traceLog }) : store;
        return incarnation.store;
      },
      createNetwork: ({ self, admission, peers, record }) => ({
        transport: this.#attachTransport({
          self,
          scope,
          admission,
          settings: toHandshakeSettings(config, record),
          peers,
          record,
          maxLevel,
        }),
        startFrontends: async (node, closers) => {
          if (storeCaches !== undefined)
            incarnation.cacheTrimmer = await release.serveCaches(
              { node, caches: storeCaches, config, clock, observer },
              closers,
            );
          incarnation.servingSinceMicros ??= this.#world.scheduler.nowMicros;
          const leadMs = clockBoundMs - clock.wallNow();
          if (leadMs > config.timing.clockSkewMsMax)
            this.startsAhead.push({ micros: incarnation.servingSinceMicros, leadMs });
          this.#report('serves', `serves, incarnation ${self.incarnation}`);
        },
      }),
      onFatal: (reason) => {
        this.#world.coverage.count('exit.by-itself');
        this.#report('ends', `exits: ${reason}`);
        this.#world.scheduler.after(1, () => {
          if (this.#incarnation === incarnation) this.#exitNow();
        });
      },
    };
  }

  #attachTransport(options: SimTransportOptions): Transport {
    const transport = this.#network.attach(options);
    const { onViolation } = this.#world;
    if (onViolation === undefined) return transport;
    const sender = {
      actor: `${this.id}.${options.self.log.generation}`,
      partitioner: createPartitioner(this.#config),
      readBoundMs: () => (options.scope.isAlive ? this.#clockBoundMsOnDisk : undefined),
    };
    return withClockBoundCheck(transport, sender, onViolation);
  }

  /** Shuts the process down cleanly. Rejects if the shutdown fails; the process exits either way. */
  async stop(): Promise<void> {
    const incarnation = this.#incarnation;
    if (incarnation?.process?.node === undefined)
      throw new StoreError('INTERNAL', `${this.id} is not serving`);
    this.#report('stops', 'stops');
    incarnation.isStopping = true;
    try {
      await incarnation.process.stop();
    } finally {
      if (this.#incarnation === incarnation) this.#exitNow();
    }
  }

  /** Exits the process; the operating system closes its files and connections. */
  #exitNow(): void {
    this.#world.traceLog?.add('process', this.id, { event: 'exits' });
    this.disk.crash({ unsynced: 'keep' });
    this.#endIncarnation('killed');
  }

  /** Crashes the process now. */
  crash(mode: CrashMode): void {
    if (this.#incarnation === undefined) return;
    const { coverage } = this.#world;
    coverage.count(`crash.${mode.kind}`);
    if (this.#incarnation.process === undefined) coverage.count('crash.while-starting');
    this.#report(mode.kind, mode.kind === 'killed' ? 'is killed' : `loses power (${mode.unsynced})`);
    if (mode.kind === 'powerLost') this.#recordPowerLoss();
    this.disk.crash({ unsynced: mode.kind === 'killed' ? 'keep' : mode.unsynced });
    this.#endIncarnation(mode.kind);
  }

  #recordPowerLoss(): void {
    const micros = this.#world.scheduler.nowMicros;
    this.powerLosses.push(describePowerLoss(micros, this, this.#incarnation?.servingSinceMicros));
  }

  /** Cuts the power while the process is down. Unsynced data from an earlier incarnation may be lost. */
  losePowerWhileDown(unsynced: CrashMode['unsynced']): void {
    if (this.#incarnation !== undefined) return;
    this.#recordPowerLoss();
    this.disk.crash({ unsynced });
  }

  /** Returns the data that would survive a power loss now. */
  snapshotDisk(): DiskSnapshot {
    return this.disk.snapshot();
  }

  /** Replaces the disk with an empty disk. If the node is running, it loses power first. */
  replaceDisk(): void {
    this.#swapDiskContent('disk.replaced', 'gets an empty disk');
  }

  /** Restores the disk from an earlier snapshot, as from a backup. If the node is running, it loses power first. */
  rollBackDisk(snapshot: DiskSnapshot): void {
    this.#swapDiskContent('disk.rolled-back', 'has its disk rolled back', snapshot);
  }

  #swapDiskContent(event: string, text: string, content?: DiskSnapshot): void {
    this.crash({ kind: 'powerLost', unsynced: 'lose' });
    this.#world.coverage.count(event);
    this.#report(event, text);
    this.disk.replace(content);
    this.#floorChecker?.forgetFloors(this.id);
  }

  /** Schedules a crash just before the nth disk operation or send from now, where n is `operationCount`. */
  armCrash(operationCount: number, mode: CrashMode): void {
    this.#crashCountdown = { operations: operationCount, mode };
  }

  disarmCrash(): void {
    this.#crashCountdown = undefined;
  }

  /** Exits the process after a failed fsync, as `mini-dynamo serve` does. */
  #exitAfterSyncFailure(incarnation: Incarnation): void {
    this.#world.coverage.count('exit.sync-failed');
    this.#world.scheduler.after(1, () => {
      if (this.#incarnation === incarnation) this.crash({ kind: 'killed', unsynced: 'lose' });
    });
  }

  /** Called before every disk operation and send of this node. Counts down to the armed crash, if any, and triggers it. */
  beforeIo(): void {
    const countdown = this.#crashCountdown;
    if (countdown === undefined || this.#incarnation === undefined || --countdown.operations > 0) return;
    this.#crashCountdown = undefined;
    this.#world.coverage.count('crash.in-midst-of-code');
    this.crash(countdown.mode);
  }

  #report(event: string, text: string): void {
    this.#world.narrator?.log(`${this.id} ${text}`);
    this.#world.traceLog?.add('process', this.id, { event, text });
  }

  #endIncarnation(mode: 'killed' | 'powerLost'): void {
    const compactions = this.#incarnation?.store?.status().compactions ?? 0;
    if (compactions > 0) this.#world.coverage.count('store.compacted', compactions);
    this.#incarnation?.scope.kill();
    this.#incarnation = undefined;
    this.#network.onProcessExit(this.id, mode);
  }
}

function createObserver(node: NodeId, incarnation: Incarnation, world: World): Observer {
  const { scope, runsEarlierRelease } = incarnation;
  const { coverage, narrator, traceLog } = world;
  return {
    log: (level, event, message) => {
      if (!scope.isAlive) return;
      coverage.count(`log ${event}`);
      if (event === 'clock.start-delayed') incarnation.isStartDelayed = true;
      traceLog?.add('log', node, { level, event, message });
      if (level === 'warn' || level === 'error') narrator?.logNodeEvent(node, event, message);
    },
    count: (counter, amount) => {
      if (!scope.isAlive) return;
      coverage.count(counter, amount);
      if (runsEarlierRelease) coverage.count(`earlier-release ${counter}`, amount);
    },
  };
}
