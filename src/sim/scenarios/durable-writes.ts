/**
 * Scenario: no acknowledged write is lost. Clients write while nodes crash, the whole cluster loses power, and the network fails. Then all
 * faults are healed, the cluster becomes quiescent, and every guarantee is checked.
 *
 * Next, all nodes lose power once more, to check that every value read so far is durable. The nodes then restart from the log alone,
 * without checkpoints, to check that the index matches the disk.
 *
 * Some plans weaken the guarantees, and the checks are relaxed accordingly. Unless the durability mode is `always`, a power loss may
 * destroy acknowledged writes. While replicas lose data, a read quorum may miss an acknowledged write. After anti-entropy, all guarantees
 * hold again.
 */

import { parseDot } from '../../core/record/dot.ts';
import type { Violation } from '../checkers/violation.ts';
import { type NodeKeys, checkReplicaCount } from '../checkers/replica-count.ts';
import { type NodeIndex, checkIndexSurvivesRestarts } from '../checkers/index-survives-restarts.ts';
import { checkKeysAreRegisters } from '../checkers/keys-are-registers.ts';
import { mayBeLostInPowerLoss, checkDurabilityBounds } from '../checkers/durability-bounds.ts';
import {
  checkNoLeaks,
  type LoadBounds,
  type LoadSample,
  type NetworkLoad,
  checkLoadBounds,
} from '../checkers/resource-bounds.ts';
import { checkMonotonicReads } from '../checkers/monotonic-reads.ts';
import {
  checkReplicasConverge,
  type KeyCopies,
  type PartitionHashes,
} from '../checkers/replicas-converge.ts';
import { checkTimestampsFollowTime } from '../checkers/timestamps-follow-time.ts';
import { checkNoWritesAfterDisconnect } from '../checkers/no-writes-after-disconnect.ts';
import { slowDisk } from '../disk/disk-latency.ts';
import { FaultInjector, pauseMicrosMax } from '../fault-injector.ts';
import type { History, Operation, ReadOperation, WriteOperation } from '../clients/history.ts';
import {
  readCopies,
  dumpIndex,
  listStoredKeys,
  findReplicas,
  touchKeys,
  scrubAll,
  collectPartitionHashes,
} from '../cluster-inspection.ts';
import { LoadSampler } from '../load-sampler.ts';
import { createPlannedCluster } from '../plans/planned-cluster.ts';
import { SimClient } from '../clients/sim-client.ts';
import type { SimCluster } from '../sim-cluster.ts';
import type { SimNode } from '../sim-node.ts';
import type { World } from '../kernel/simulation.ts';
import {
  selectUnreliableNodes,
  hasLinearizableKeys,
  isSloppy,
  canLoseDurableData,
  canPowerLossDropWrites,
  type SwarmPlan,
} from '../plans/swarm-plan.ts';
import { awaitClockBounds, awaitQuiescence } from './quiescence.ts';
import { mixedCacheConfig, MixedLoad } from './mixed-load.ts';
import type { Scenario, ScenarioReport, ScenarioRun } from './scenario.ts';
import {
  shortTimeoutMicrosMin,
  keyName,
  keyNames,
  inFlightRequestsMax,
  runWorkload,
} from '../clients/workload.ts';
import { skipPastClockSteps, settleMicros } from './fault-phase.ts';
import { checkAcknowledgedWritesSurvive } from '../checkers/acknowledged-writes-survive.ts';
import { checkCausalOrder } from '../checkers/causal-order.ts';
import { checkClocksMonotonic } from '../checkers/monotonic-clocks.ts';
import { checkLiveness } from '../checkers/liveness.ts';
import { checkHintsDrained } from '../checkers/hints-drain.ts';
import { checkNoInventedValues } from '../checkers/no-invented-values.ts';
import { checkRestartsAdmitted } from '../checkers/restarts-are-admitted.ts';
import { checkValuesExpireOnTime } from '../checkers/values-expire-on-time.ts';

const coveragePoints: readonly string[] = [
  'anti-entropy.fetched',
  'clock.lagging',
  'clock.refused',
  'crash.in-midst-of-code',
  'crash.killed',
  'crash.powerLost',
  'crash.while-starting',
  'disk.replaced',
  'disk.rolled-back',
  'evidence.restored',
  'exit.sync-failed',
  'fault.bitRot',
  'fault.clockSteps',
  'fault.clockStepsOfAll',
  'fault.rollingRestarts',
  'gets.reconciled',
  'hints.delivered',
  'hints.written',
  'log node.rolled-back',
  'log checkpoint.written',
  'log log.full',
  'log log.quarantined',
  'log log.read-only',
  'log log.writable',
  'log.file-reused',
  'network.frame-cut',
  'puts.unknown',
  'read-repairs.done',
  'reads.expired',
  'reads.written-back',
  'refused.DISK_READ_FAILED',
  'refused.DISK_SYNC_FAILED',
  'refused.RECORD_CORRUPT',
  'store.compacted',
];

/**
 * Maximum startup time of a node. A restarted node may wait two seconds for its wall clock to pass every timestamp that it issued earlier.
 */
const startTimeoutMicros = 5_000_000;
/** Maximum time for all nodes to reconnect. A silent connection times out within six seconds, and is redialled within another second. */
const readyTimeoutMicros = 10_000_000;
/** Maximum read latency in a healthy cluster: a few round trips and an fsync. */
const readLatencyMicrosMax = 200_000;
/**
 * Two writes that are more than this far apart must get timestamps in real-time order. Correct clocks differ by less than half a second,
 * but a node's readings of its peers' clocks may be several seconds old.
 */
const timestampToleranceMicros = 3_000_000;
/** Upper bound on how far a node's clock and timestamps are ahead of true time, in runs without large clock jumps. */
const clockLeadMsMax = 600;
/** The number of consecutive process pauses to allow for. Each pause delays the fsync timer by its full length. */
const consecutivePausesMax = 4;
/** Time allowed for the read repairs that the final reads trigger. */
const repairWaitMicros = 5_000_000;
/** How long a node may keep the timers of its startup. */
const startupMicrosMax = 1_000_000;
/** The longest time that the checks take after the cluster has become quiescent. */
const checksMicrosMax = repairWaitMicros + startTimeoutMicros;

export const durableWrites: Scenario = {
  name: 'durable-writes',
  coveragePoints,
  adaptPlan: (basePlan) => basePlan,
  runScenario: (run) => new DurableWritesScenario(run).run(),
};

class DurableWritesScenario {
  readonly #world: World;
  readonly #plan: SwarmPlan;
  readonly #cluster: SimCluster;
  readonly #history: History;
  readonly #client: SimClient;
  readonly #mixedLoad: MixedLoad;
  readonly #errors: string[] = [];
  /** Nodes whose disks may have lost durable data. The durability and index checks do not rely on their copies. */
  readonly #unreliableIds: ReadonlySet<string>;

  constructor({ world, plan, openStore, history }: ScenarioRun) {
    this.#world = world;
    this.#plan = plan;
    this.#history = history;
    this.#cluster = createPlannedCluster(world, plan, openStore, mixedCacheConfig(plan));
    this.#mixedLoad = new MixedLoad({ world, plan, cluster: this.#cluster });
    const unreliableNodes = canLoseDurableData(plan) ? selectUnreliableNodes(this.#cluster.nodes, plan) : [];
    this.#unreliableIds = new Set(unreliableNodes.map((node) => node.id));
    const random = world.random.fork('checking client');
    this.#client = new SimClient({ world, history: this.#history, random });
  }

  async run(): Promise<ScenarioReport> {
    const { operations } = this.#history;
    const { bounds, samples, faults } = await this.#runUnderFaults();
    const { clockSteps, clockStepsOfAll } = this.#plan.faults;
    const hasClockSteps = clockSteps || clockStepsOfAll;
    if (hasClockSteps) await this.#checkWritesAfterClockFix();
    const faultPhaseHistory = [...operations];
    const powerLosses = this.#cluster.nodes.flatMap((node) => node.powerLosses);
    if (hasClockSteps) skipPastClockSteps(this.#world, this.#cluster);
    await this.#discardDiskStartFailures();
    await this.#awaitQuiescence();
    // Capture the replicas' state before any read can repair it. Anti-entropy alone must have delivered all versions that hinted handoff
    // missed.
    const afterAntiEntropy = await this.#captureState();
    const firstReads = await this.#readAllKeys({});
    const hints = this.#cluster.nodes.map((node) => ({ node: node.id, hints: node.store?.hints() ?? [] }));
    await this.#readAllKeys({ r: this.#plan.quorum.n });
    await this.#world.sleep(repairWaitMicros);
    const afterReadRepair = await this.#captureState();
    const leaks = checkNoLeaks({ ...this.#sampleLoad(), bounds });
    await this.#powerCycleAll();
    const afterPowerLoss = await this.#captureState();
    const postCrashReads = await this.#readAllKeys({});
    const rebuiltIndexes = await this.#restartWithoutCheckpoints();
    const finalReads = [...firstReads, ...postCrashReads];
    this.#countCoverage();
    const mayBeLost = (write: WriteOperation): boolean =>
      mayBeLostInPowerLoss(write, powerLosses, this.#unreliableIds);
    return {
      violations: [
        ...checkAcknowledgedWritesSurvive({
          history: faultPhaseHistory,
          finalReads,
          ...(canPowerLossDropWrites(this.#plan) ? { mayBeLost } : {}),
        }),
        ...checkDurabilityBounds({
          durability: this.#plan.durability,
          powerLosses,
          slackMicros: syncSlackMicros(this.#plan),
        }),
        ...this.#checkHistory(operations),
        ...checkHintsDrained({ hints }),
        ...checkRestartsAdmitted({
          plan: this.#plan,
          rejectionCount: this.#world.coverage.read('log node.rolled-back'),
        }),
        ...[afterAntiEntropy, afterReadRepair, afterPowerLoss].flatMap((state) =>
          checkReplicasConverge(state),
        ),
        ...checkReplicaCount({
          nodeKeys: afterAntiEntropy.nodeKeys,
          replicasOf: (key) => findReplicas(this.#cluster, key),
        }),
        ...checkIndexSurvivesRestarts({
          before: afterReadRepair.indexes,
          after: afterPowerLoss.indexes,
          recoverySource: 'checkpoint and log',
          isEvicted: (line) => this.#isEvicted(line),
        }),
        ...checkIndexSurvivesRestarts({
          before: afterReadRepair.indexes,
          after: rebuiltIndexes,
          recoverySource: 'the log alone',
          isEvicted: (line) => this.#isEvicted(line),
        }),
        ...checkLoadBounds({ samples, bounds }),
        ...leaks,
        ...checkLiveness({
          startErrors: this.#errors,
          finalOperations: finalReads,
          timeoutMicros: readLatencyMicrosMax,
        }),
        ...(await this.#mixedLoad.check()),
      ],
      operations: operations.length,
      acknowledged: faultPhaseHistory.filter((operation) => operation.end?.outcome.kind === 'stored').length,
      faults,
    };
  }

  /** Runs the client workload under fault injection. Stops injecting faults when the workload has finished. */
  async #runUnderFaults(): Promise<{
    readonly bounds: LoadBounds;
    readonly samples: readonly LoadSample[];
    readonly faults: number;
  }> {
    const { workload } = this.#plan;
    const [world, cluster] = [this.#world, this.#cluster];
    await cluster.startAll(startTimeoutMicros);
    const sampler = new LoadSampler({ world, cluster });
    void sampler.run();
    const injector = new FaultInjector({ world, cluster, plan: this.#plan });
    injector.start();
    const hasShortTimeouts = this.#plan.faults.pauses;
    await this.#mixedLoad.runAlongside(() =>
      runWorkload({ world, cluster, workload, history: this.#history, hasShortTimeouts }),
    );
    injector.stop();
    sampler.stop();
    // While a node is paused, a client with a short timeout may time out repeatedly. Each timeout leaves a pending request on the node.
    const retryBounds = hasShortTimeouts ? { requestsPerClient: pauseMicrosMax / shortTimeoutMicrosMin } : {};
    const bounds = {
      clientCount: inFlightRequestsMax(workload) + 2 * this.#plan.mixedKeys,
      nodeCount: this.#plan.nodes,
      hasFrontends: this.#plan.mixedKeys > 0,
      ...retryBounds,
    };
    return { bounds, samples: sampler.peakSamples, faults: injector.faultCount };
  }

  /** Checks the guarantees that need only the history. */
  #checkHistory(history: readonly Operation[]): Violation[] {
    const { r, n } = this.#plan.quorum;
    const readQuorumsIntersect = 2 * r > n;
    const isDurable = this.#unreliableIds.size === 0 && !canPowerLossDropWrites(this.#plan);
    const isRegister = !isSloppy(this.#plan) && isDurable;
    // A disk that fakes fsyncs or is rolled back also loses the persisted upper bound on its node's timestamps. The node notices the loss
    // only when it connects to a peer, so its timestamps may go backwards until then.
    const { lyingSyncs, oldDisks } = this.#plan.faults;
    const clockRewindIds: ReadonlySet<string> = lyingSyncs || oldDisks ? this.#unreliableIds : new Set();
    return [
      ...checkNoInventedValues({ history }),
      ...checkValuesExpireOnTime({ history }),
      ...(isRegister ? checkMonotonicReads({ history, readQuorumsIntersect }) : []),
      ...(isDurable && hasLinearizableKeys(this.#plan) ? checkKeysAreRegisters({ history }) : []),
      ...(this.#hasCorrectClockMajority()
        ? checkTimestampsFollowTime({ history, toleranceMicros: timestampToleranceMicros })
        : []),
      ...(this.#hasNoClockSteps() && !this.#hasMintedAhead()
        ? checkNoWritesAfterDisconnect({ history, toleranceMs: clockLeadMsMax })
        : []),
      ...checkCausalOrder({ history }),
      ...checkClocksMonotonic({ history: history.filter(({ node }) => !clockRewindIds.has(node)) }),
    ];
  }

  /**
   * Checks that writes succeed after the clocks have been corrected, even if the clocks were ahead before.
   *
   * After a jump of all clocks, one node may still refuse writes, because it may be the only node that remembers a future timestamp. Two
   * nodes must not refuse: once two members have issued or accepted a future timestamp, the whole cluster adopts that time.
   */
  async #checkWritesAfterClockFix(): Promise<void> {
    const { nodes } = this.#cluster;
    await this.#cluster.startAll(startTimeoutMicros);
    await this.#cluster.waitUntil(() => this.#cluster.isConnected, readyTimeoutMicros);
    await this.#world.sleep(settleMicros);
    if (this.#plan.faults.hungDisks)
      await awaitClockBounds({ world: this.#world, cluster: this.#cluster, plan: this.#plan });
    const refusals: string[] = [];
    for (const node of nodes) {
      const { end } = await this.#client.put(node, keyName(0), this.#plan.workload.valueBytesMin);
      const outcome = end?.outcome;
      if (outcome?.kind !== 'refused' || outcome.code !== 'CLOCK_AHEAD') continue;
      refusals.push(`${node.id} refuses writes, although all clocks are correct: ${outcome.message}`);
    }
    const refusalsMax = this.#plan.faults.clockStepsOfAll && nodes.length > 1 ? 1 : 0;
    if (refusals.length > refusalsMax) this.#errors.push(...refusals);
  }

  /** Discards the failed starts recorded during disk faults, because a node may legitimately fail to start on a failing disk. */
  async #discardDiskStartFailures(): Promise<void> {
    const { diskErrors, readErrors, fullDisks } = this.#plan.faults;
    if (!diskErrors && !readErrors && !fullDisks) return;
    await this.#world.sleep(settleMicros);
    this.#cluster.failedStarts.length = 0;
  }

  /** Waits until all nodes are serving and the cluster is quiescent. Records a failure if a node misses its deadline. */
  async #awaitQuiescence(): Promise<void> {
    const [world, cluster] = [this.#world, this.#cluster];
    if (!(await this.#startAll())) return;
    if (!(await cluster.waitUntil(() => cluster.isConnected, readyTimeoutMicros))) {
      for (const { id, api } of cluster.nodes)
        this.#errors.push(`${id} is not ready: ${api?.readiness().message}`);
    }
    await this.#readUnreliableDisks();
    this.#errors.push(...(await awaitQuiescence({ world, cluster, plan: this.#plan })));
    // An upgrade restarts nodes at a fixed time, which must not fall into the checks.
    const untilUpgradeMicros = (this.#plan.upgradedAtMicros ?? Infinity) - world.scheduler.nowMicros;
    if (untilUpgradeMicros <= -startupMicrosMax || untilUpgradeMicros > checksMicrosMax) return;
    await world.sleep(untilUpgradeMicros + startupMicrosMax);
    await this.#awaitQuiescence();
  }

  async #startAll(): Promise<boolean> {
    const { nodes, failedStarts } = this.#cluster;
    if (await this.#cluster.startAll(startTimeoutMicros)) return true;
    const downIds = nodes.filter((node) => node.api === undefined).map((node) => node.id);
    this.#errors.push(`these nodes did not start in time: ${downIds.join(', ')}`, ...failedStarts);
    return false;
  }

  /**
   * Reads all data that may be corrupt, to trigger its repair. A flipped bit is detected only when the record is read from disk, and the
   * record is then repaired from the other replicas. Likewise, on any node, a record that had a read error is treated as corrupt until it
   * is read successfully.
   */
  async #readUnreliableDisks(): Promise<void> {
    const { faults, logTailBytes } = this.#plan;
    const unreliableNodes = this.#cluster.nodes.filter(
      ({ id }) => faults.readErrors || this.#unreliableIds.has(id),
    );
    await touchKeys(unreliableNodes, keyNames(this.#plan.workload));
    // The reads above skip the keys of the mixed workload, and do not touch the disk for records in the cached log tail. A scrub covers
    // both.
    if (logTailBytes > 0 || this.#plan.mixedKeys > 0) await scrubAll(unreliableNodes);
  }

  /** Cuts the power of all nodes. Everything that was read and repaired must be durable by then. */
  async #powerCycleAll(): Promise<void> {
    const { nodes } = this.#cluster;
    if (this.#plan.durability.mode !== 'always') {
      await Promise.all(nodes.map(async (node) => await node.store?.sync()));
    }
    this.#world.narrator?.log('all nodes lose power once more');
    this.#cluster.cutPower('lose');
    await this.#awaitQuiescence();
  }

  /** Restarts all nodes without their checkpoints, so that they rebuild their indexes from the log. Returns the indexes. */
  async #restartWithoutCheckpoints(): Promise<readonly NodeIndex[]> {
    this.#world.narrator?.log('all nodes are killed, and restart from their logs without checkpoints');
    for (const node of this.#cluster.nodes) {
      node.crash({ kind: 'killed', unsynced: 'lose' });
      for (const path of node.disk.paths()) {
        if (path.startsWith('snapshot/')) node.disk.removeNow(path);
      }
    }
    // The unreliable nodes start last. Their logs may hold unacknowledged writes that a read error kept out of their checkpoints, and
    // anti-entropy would copy those into the other indexes.
    await this.#cluster.startAll(startTimeoutMicros, this.#reliableNodes);
    const indexes = await this.#dumpIndexes();
    await this.#startAll();
    return indexes;
  }

  get #reliableNodes(): readonly SimNode[] {
    return this.#cluster.nodes.filter(({ id }) => !this.#unreliableIds.has(id));
  }

  /** Returns the index of each node, except for nodes whose disks may have lost durable data. */
  async #dumpIndexes(): Promise<NodeIndex[]> {
    return await Promise.all(this.#reliableNodes.map((node) => dumpIndex(node)));
  }

  /** Takes a line of `dumpIndex`. */
  #isEvicted(line: string): boolean {
    const [key = '', version = ''] = line.split(' ');
    const dot = parseDot(version);
    return dot !== undefined && this.#mixedLoad.isEvicted(key, dot);
  }

  async #captureState(): Promise<{
    readonly copies: readonly KeyCopies[];
    readonly hashes: readonly PartitionHashes[];
    readonly nodeKeys: readonly NodeKeys[];
    readonly indexes: readonly NodeIndex[];
  }> {
    return {
      copies: await readCopies(this.#cluster, keyNames(this.#plan.workload)),
      hashes: collectPartitionHashes(this.#cluster, this.#plan.partitions),
      nodeKeys: await listStoredKeys(this.#cluster),
      indexes: await this.#dumpIndexes(),
    };
  }

  #readAllKeys(options: { readonly r?: number }): Promise<ReadOperation[]> {
    const random = this.#world.random.fork(`final reads ${this.#history.nextId}`);
    return Promise.all(
      keyNames(this.#plan.workload).map((key) =>
        this.#client.get(random.pick(this.#cluster.nodes), key, options),
      ),
    );
  }

  #sampleLoad(): { readonly samples: readonly LoadSample[]; readonly network: NetworkLoad } {
    const [world, cluster] = [this.#world, this.#cluster];
    const { connectionCount, heldBytes } = cluster.network;
    const network = { connections: connectionCount, heldBytes, events: world.scheduler.pendingCount };
    return { samples: new LoadSampler({ world, cluster }).sampleNow(), network };
  }

  /** Adds coverage counts for rare events that are visible only in the simulated network or the client history. */
  #countCoverage(): void {
    const { coverage } = this.#world;
    coverage.count('network.frame-cut', this.#cluster.network.framesCut);
    for (const { end } of this.#history.operations) {
      if (end?.outcome.kind !== 'missing' || end.outcome.fingerprint === undefined) continue;
      if (!end.outcome.fingerprint.tombstone) coverage.count('reads.expired');
    }
  }

  /**
   * Whether most clocks are correct and every write needs a majority of the nodes. If so, an isolated node with a wrong clock cannot get a
   * write acknowledged.
   */
  #hasCorrectClockMajority(): boolean {
    const { nodes, quorum, faults } = this.#plan;
    return nodes > 2 && 2 * quorum.w > nodes && !faults.clockStepsOfAll;
  }

  /** A single node continues from a future clock bound at once, since no other node's writes can lose to it. */
  #hasMintedAhead(): boolean {
    return this.#plan.nodes === 1 && this.#cluster.nodes.some(({ startsAhead }) => startsAhead.length > 0);
  }

  #hasNoClockSteps(): boolean {
    const { clockSteps, clockStepsOfAll } = this.#plan.faults;
    return !clockSteps && !clockStepsOfAll;
  }
}

/** Maximum extra time that a scheduled fsync may need, allowing for slow disks and for process pauses. */
function syncSlackMicros({ disk, faults }: SwarmPlan): number {
  const slowestDisk = faults.slowDisks ? slowDisk : disk;
  const totalPauseMicros = faults.pauses ? consecutivePausesMax * pauseMicrosMax : 0;
  return 50_000 + 4 * slowestDisk.syncMicrosMax + 20 * slowestDisk.operationMicrosMax + totalPauseMicros;
}
