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

import type { Violation } from '../checkers/broken-promise.ts';
import { type KeysOfNode, copiesAreExactlyN } from '../checkers/copies-are-exactly-n.ts';
import { type IndexOfNode, indexSurvivesRestarts } from '../checkers/index-survives-restarts.ts';
import { keysAreRegisters } from '../checkers/keys-are-registers.ts';
import { mayBeLostToPower, lossesStayWithinTheLevel } from '../checkers/losses-stay-within-the-level.ts';
import {
  nothingIsLeftOver,
  type LoadBounds,
  type LoadSample,
  type NetworkLoad,
  nothingPilesUp,
} from '../checkers/nothing-piles-up.ts';
import { readsNeverGoBack } from '../checkers/reads-never-go-back.ts';
import { replicasConverge, type CopiesOfKey, type SumsOfPartition } from '../checkers/replicas-converge.ts';
import { stampsFollowTime } from '../checkers/stamps-follow-time.ts';
import { whoHasGoneWritesNothing } from '../checkers/who-has-gone-writes-nothing.ts';
import { slowDisk } from '../disk/disk-latency.ts';
import { FaultInjector, pauseMicrosMax } from '../fault-injector.ts';
import type { History, Operation, ReadOperation, WriteOperation } from '../clients/history.ts';
import { copiesOf, indexOf, keysHeld, ownersOf, readKeys, scrubAll, sumsOf } from '../held-by-nodes.ts';
import { LoadWatch } from '../load-watch.ts';
import { plannedCluster } from '../plans/planned-cluster.ts';
import { SimClient } from '../clients/sim-client.ts';
import type { SimCluster } from '../sim-cluster.ts';
import type { World } from '../kernel/simulation.ts';
import {
  frailAmong,
  isSloppy,
  losesDurableBytes,
  powerTakesWrites,
  type SwarmPlan,
} from '../plans/swarm-plan.ts';
import { rest } from './rest.ts';
import { mixedCaches, MixedLoad } from './mixed-load.ts';
import type { Scenario, ScenarioReport, ScenarioRun } from './scenario.ts';
import {
  impatientMicrosMin,
  keyName,
  keyNames,
  requestsAtOnceMax,
  runWorkload,
} from '../clients/workload.ts';
import { letHoursPass, mendMicros } from './under-faults.ts';
import { acknowledgedWritesSurvive } from '../checkers/acknowledged-writes-survive.ts';
import { causallyLaterWins } from '../checkers/causally-later-wins.ts';
import { clocksNeverRunBack } from '../checkers/clocks-never-run-back.ts';
import { everythingIsServed } from '../checkers/everything-is-served.ts';
import { hintsDrain } from '../checkers/hints-drain.ts';
import { noInventedValues } from '../checkers/no-invented-values.ts';
import { restartsAreLetIn } from '../checkers/restarts-are-let-in.ts';
import { valuesExpireOnTime } from '../checkers/values-expire-on-time.ts';

const rarePaths: readonly string[] = [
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
const startWithinMicros = 5_000_000;
/** Maximum time for all nodes to reconnect. A silent connection times out within six seconds, and is redialled within another second. */
const readyWithinMicros = 10_000_000;
/** Maximum read latency in a healthy cluster: a few round trips and an fsync. */
const servedWithinMicros = 200_000;
/**
 * Two writes that are more than this far apart must get timestamps in real-time order. Correct clocks differ by less than half a second,
 * but a node's readings of its peers' clocks may be several seconds old.
 */
const timestampToleranceMicros = 3_000_000;
/** Upper bound on how far a node's clock and timestamps are ahead of true time, in runs without large clock jumps. */
const clocksAheadMsMax = 600;
/** The number of consecutive process pauses to allow for. Each pause delays the fsync timer by its full length. */
const pausesInARow = 4;
/** Time allowed for the read repairs that the final reads trigger. */
const repairMicros = 5_000_000;

export const durableWrites: Scenario = {
  name: 'durable-writes',
  rarePaths,
  planFrom: (drawn) => drawn,
  play: (run) => new DurableWrites(run).run(),
};

class DurableWrites {
  readonly #world: World;
  readonly #plan: SwarmPlan;
  readonly #cluster: SimCluster;
  readonly #history: History;
  readonly #client: SimClient;
  readonly #mixed: MixedLoad;
  readonly #troubles: string[] = [];
  /** Nodes whose disks may have lost durable data. The durability and index checks do not rely on their copies. */
  readonly #frail: ReadonlySet<string>;

  constructor({ world, plan, openStore, history }: ScenarioRun) {
    this.#world = world;
    this.#plan = plan;
    this.#history = history;
    this.#cluster = plannedCluster(world, plan, openStore, mixedCaches(plan));
    this.#mixed = new MixedLoad({ world, plan, cluster: this.#cluster });
    const frail = losesDurableBytes(plan) ? frailAmong(this.#cluster.nodes, plan) : [];
    this.#frail = new Set(frail.map((node) => node.id));
    const random = world.random.fork('checking client');
    this.#client = new SimClient({ world, history: this.#history, random });
  }

  async run(): Promise<ScenarioReport> {
    const { operations } = this.#history;
    const { bounds, samples, faults } = await this.#letThingsFail();
    const { clockSteps, clockStepsOfAll } = this.#plan.faults;
    const haveStepped = clockSteps || clockStepsOfAll;
    if (haveStepped) await this.#writeByRightClocks();
    const faultyHistory = [...operations];
    const powerLosses = this.#cluster.nodes.flatMap((node) => node.powerLosses);
    if (haveStepped) letHoursPass(this.#world, this.#cluster);
    await this.#forgiveFailedDisks();
    await this.#rest();
    // Capture the replicas' state before any read can repair it. Anti-entropy alone must have delivered all versions that hinted handoff
    // missed.
    const levelled = await this.#whatIsHeld();
    const firstReads = await this.#readAll({});
    const hints = this.#cluster.nodes.map((node) => ({ node: node.id, hints: node.store?.hints() ?? [] }));
    await this.#readAll({ r: this.#plan.quorum.n });
    await this.#world.sleep(repairMicros);
    const repaired = await this.#whatIsHeld();
    const leftOver = nothingIsLeftOver({ ...this.#loadNow(), bounds });
    await this.#losePowerOnceMore();
    const afterPower = await this.#whatIsHeld();
    const lastReads = await this.#readAll({});
    const fromLog = await this.#startFromLogAlone();
    const finalReads = [...firstReads, ...lastReads];
    this.#countRarePaths();
    const mayBeLost = (write: WriteOperation): boolean => mayBeLostToPower(write, powerLosses, this.#frail);
    return {
      broken: [
        ...acknowledgedWritesSurvive({
          history: faultyHistory,
          finalReads,
          ...(powerTakesWrites(this.#plan) ? { mayBeLost } : {}),
        }),
        ...lossesStayWithinTheLevel({
          durability: this.#plan.durability,
          powerLosses,
          slackMicros: syncSlackMicros(this.#plan),
        }),
        ...this.#judgeHistory(operations),
        ...hintsDrain({ hints }),
        ...restartsAreLetIn({
          plan: this.#plan,
          doubted: this.#world.sometimes.read('log node.rolled-back'),
        }),
        ...[levelled, repaired, afterPower].flatMap((held) => replicasConverge(held)),
        ...copiesAreExactlyN({
          holdings: levelled.holdings,
          ownersOf: (key) => ownersOf(this.#cluster, key),
        }),
        ...indexSurvivesRestarts({
          before: repaired.indexes,
          after: afterPower.indexes,
          startedFrom: 'checkpoint and log',
        }),
        ...indexSurvivesRestarts({
          before: repaired.indexes,
          after: fromLog,
          startedFrom: 'the log alone',
        }),
        ...nothingPilesUp({ samples, bounds }),
        ...leftOver,
        ...everythingIsServed({
          troubles: this.#troubles,
          finalOperations: finalReads,
          withinMicros: servedWithinMicros,
        }),
        ...(await this.#mixed.judge()),
      ],
      operations: operations.length,
      acknowledged: faultyHistory.filter((operation) => operation.end?.outcome.kind === 'stored').length,
      faults,
    };
  }

  /** Runs the client workload under fault injection. Stops injecting faults when the workload has finished. */
  async #letThingsFail(): Promise<{
    readonly bounds: LoadBounds;
    readonly samples: readonly LoadSample[];
    readonly faults: number;
  }> {
    const { workload } = this.#plan;
    const [world, cluster] = [this.#world, this.#cluster];
    await cluster.startAll(startWithinMicros);
    const watch = new LoadWatch({ world, cluster });
    void watch.run();
    const injector = new FaultInjector({ world, cluster, plan: this.#plan });
    injector.start();
    const areImpatient = this.#plan.faults.pauses;
    await this.#mixed.beside(() =>
      runWorkload({ world, cluster, workload, history: this.#history, areImpatient }),
    );
    injector.stop();
    watch.stop();
    // While a node is paused, a client with a short timeout may time out repeatedly. Each timeout leaves a pending request on the node.
    const impatience = areImpatient ? { requestsOfClient: pauseMicrosMax / impatientMicrosMin } : {};
    const bounds = {
      clients: requestsAtOnceMax(workload) + 2 * this.#plan.mixedKeys,
      nodes: this.#plan.nodes,
      hasFrontends: this.#plan.mixedKeys > 0,
      ...impatience,
    };
    return { bounds, samples: watch.samples, faults: injector.injected };
  }

  /** Checks the guarantees that need only the history. */
  #judgeHistory(history: readonly Operation[]): Violation[] {
    const { r, n } = this.#plan.quorum;
    const readQuorumsMeet = 2 * r > n;
    const holdersKeep = this.#frail.size === 0 && !powerTakesWrites(this.#plan);
    const registers = !isSloppy(this.#plan) && holdersKeep;
    // A disk that fakes fsyncs or is rolled back also loses the persisted upper bound on its node's timestamps. The node notices the loss
    // only when it connects to a peer, so its timestamps may go backwards until then.
    const { lyingSyncs, oldDisks } = this.#plan.faults;
    const forgetful: ReadonlySet<string> = lyingSyncs || oldDisks ? this.#frail : new Set();
    return [
      ...noInventedValues({ history }),
      ...valuesExpireOnTime({ history }),
      ...(registers ? readsNeverGoBack({ history, readQuorumsMeet }) : []),
      // Timestamps follow real time exactly only in a single-node cluster. With several nodes, a write is guaranteed to supersede only the
      // versions that its client has seen.
      ...(registers && readQuorumsMeet
        ? keysAreRegisters({ history, stampsFollowTime: this.#plan.nodes === 1 })
        : []),
      ...(this.#mostClocksAreRight()
        ? stampsFollowTime({ history, toleranceMicros: timestampToleranceMicros })
        : []),
      ...(this.#noClockIsSet() ? whoHasGoneWritesNothing({ history, toleranceMs: clocksAheadMsMax }) : []),
      ...causallyLaterWins({ history }),
      ...clocksNeverRunBack({ history: history.filter(({ node }) => !forgetful.has(node)) }),
    ];
  }

  /**
   * Checks that writes succeed after the clocks have been corrected, even if the clocks were ahead before.
   *
   * After a jump of all clocks, one node may still refuse writes, because it may be the only node that remembers a future timestamp. Two
   * nodes must not refuse: once two members have issued or accepted a future timestamp, the whole cluster adopts that time.
   */
  async #writeByRightClocks(): Promise<void> {
    const { nodes } = this.#cluster;
    await this.#cluster.startAll(startWithinMicros);
    await this.#cluster.waitUntil(() => this.#cluster.isConnected, readyWithinMicros);
    await this.#world.sleep(mendMicros);
    const refusals: string[] = [];
    for (const node of nodes) {
      const { end } = await this.#client.put(node, keyName(0), this.#plan.workload.valueBytesMin);
      const outcome = end?.outcome;
      if (outcome?.kind !== 'refused' || outcome.code !== 'CLOCK_AHEAD') continue;
      refusals.push(`${node.id} refuses writes, although all clocks are correct: ${outcome.message}`);
    }
    const refusalsMax = this.#plan.faults.clockStepsOfAll && nodes.length > 1 ? 1 : 0;
    if (refusals.length > refusalsMax) this.#troubles.push(...refusals);
  }

  /** Discards the failed starts recorded during disk faults, because a node may legitimately fail to start on a failing disk. */
  async #forgiveFailedDisks(): Promise<void> {
    const { diskErrors, readErrors, fullDisks } = this.#plan.faults;
    if (!diskErrors && !readErrors && !fullDisks) return;
    await this.#world.sleep(mendMicros);
    this.#cluster.failedStarts.length = 0;
  }

  /** Waits until all nodes are serving and the cluster is quiescent. Records a failure if a node misses its deadline. */
  async #rest(): Promise<void> {
    const [world, cluster] = [this.#world, this.#cluster];
    if (!(await this.#startAll())) return;
    if (!(await cluster.waitUntil(() => cluster.isConnected, readyWithinMicros))) {
      for (const { id, api } of cluster.nodes)
        this.#troubles.push(`${id} is not ready: ${api?.readiness().message}`);
    }
    await this.#readFrailDisks();
    this.#troubles.push(...(await rest({ world, cluster, plan: this.#plan })));
  }

  async #startAll(): Promise<boolean> {
    const { nodes, failedStarts } = this.#cluster;
    if (await this.#cluster.startAll(startWithinMicros)) return true;
    const down = nodes.filter((node) => node.api === undefined).map((node) => node.id);
    this.#troubles.push(`these nodes did not start in time: ${down.join(', ')}`, ...failedStarts);
    return false;
  }

  /**
   * Reads all data that may be corrupt, to trigger its repair. A flipped bit is detected only when the record is read from disk, and the
   * record is then repaired from the other replicas. Likewise, on any node, a record that had a read error is treated as corrupt until it
   * is read successfully.
   */
  async #readFrailDisks(): Promise<void> {
    const { faults, logTailBytes } = this.#plan;
    const frail = this.#cluster.nodes.filter(({ id }) => faults.readErrors || this.#frail.has(id));
    await readKeys(frail, keyNames(this.#plan.workload));
    // The reads above skip the keys of the mixed workload, and do not touch the disk for records in the cached log tail. A scrub covers
    // both.
    if (logTailBytes > 0 || this.#plan.mixedKeys > 0) await scrubAll(frail);
  }

  /** Cuts the power of all nodes. Everything that was read and repaired must be durable by then. */
  async #losePowerOnceMore(): Promise<void> {
    const { nodes } = this.#cluster;
    if (this.#plan.durability.mode !== 'always') {
      await Promise.all(nodes.map(async (node) => await node.store?.sync()));
    }
    this.#world.narrator?.tell('all nodes lose power once more');
    this.#cluster.powerLoss('lose');
    await this.#rest();
  }

  /** Restarts all nodes without their checkpoints, so that they rebuild their indexes from the log. Returns the indexes. */
  async #startFromLogAlone(): Promise<readonly IndexOfNode[]> {
    this.#world.narrator?.tell('all nodes are killed, and restart from their logs without checkpoints');
    for (const node of this.#cluster.nodes) {
      node.crash({ kind: 'killed', unsynced: 'lose' });
      for (const path of node.disk.paths()) {
        if (path.startsWith('snapshot/')) node.disk.removeNow(path);
      }
    }
    await this.#startAll();
    return await this.#indexes();
  }

  /** Returns the index of each node, except for nodes whose disks may have lost durable data. */
  async #indexes(): Promise<IndexOfNode[]> {
    const nodes = this.#cluster.nodes.filter(({ id }) => !this.#frail.has(id));
    return await Promise.all(nodes.map((node) => indexOf(node)));
  }

  async #whatIsHeld(): Promise<{
    readonly copies: readonly CopiesOfKey[];
    readonly sums: readonly SumsOfPartition[];
    readonly holdings: readonly KeysOfNode[];
    readonly indexes: readonly IndexOfNode[];
  }> {
    return {
      copies: await copiesOf(this.#cluster, keyNames(this.#plan.workload)),
      sums: sumsOf(this.#cluster, this.#plan.partitions),
      holdings: await keysHeld(this.#cluster),
      indexes: await this.#indexes(),
    };
  }

  #readAll(options: { readonly r?: number }): Promise<ReadOperation[]> {
    const random = this.#world.random.fork(`final reads ${this.#history.nextId}`);
    return Promise.all(
      keyNames(this.#plan.workload).map((key) =>
        this.#client.get(random.pick(this.#cluster.nodes), key, options),
      ),
    );
  }

  #loadNow(): { readonly samples: readonly LoadSample[]; readonly network: NetworkLoad } {
    const [world, cluster] = [this.#world, this.#cluster];
    const { connections, heldBytes } = cluster.network;
    const network = { connections, heldBytes, events: world.scheduler.pending };
    return { samples: new LoadWatch({ world, cluster }).look(), network };
  }

  /** Adds coverage counts for rare events that are visible only in the simulated network or the client history. */
  #countRarePaths(): void {
    const { sometimes } = this.#world;
    sometimes.count('network.frame-cut', this.#cluster.network.framesCut);
    for (const { end } of this.#history.operations) {
      if (end?.outcome.kind !== 'missing' || end.outcome.fingerprint === undefined) continue;
      if (!end.outcome.fingerprint.tombstone) sometimes.count('reads.expired');
    }
  }

  /**
   * Whether most clocks are correct and every write needs a majority of the nodes. If so, an isolated node with a wrong clock cannot get a
   * write acknowledged.
   */
  #mostClocksAreRight(): boolean {
    const { nodes, quorum, faults } = this.#plan;
    return nodes > 2 && 2 * quorum.w > nodes && !faults.clockStepsOfAll;
  }

  #noClockIsSet(): boolean {
    const { clockSteps, clockStepsOfAll } = this.#plan.faults;
    return !clockSteps && !clockStepsOfAll;
  }
}

/** Maximum extra time that a scheduled fsync may need, allowing for slow disks and for process pauses. */
function syncSlackMicros({ disk, faults }: SwarmPlan): number {
  const slowest = faults.slowDisks ? slowDisk : disk;
  const pauses = faults.pauses ? pausesInARow * pauseMicrosMax : 0;
  return 50_000 + 4 * slowest.syncMicrosMax + 20 * slowest.operationMicrosMax + pauses;
}
