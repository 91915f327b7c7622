/**
 * The mixed workload for a simulated cluster. It runs plain writes (some at `w=1`), deletes, expiries, appends, conditional writes that
 * fail, transactions, Lua scripts and reads, all on the same keys. About half of the keys are in a cache, which evicts unused keys. The
 * cache renews (rewrites) recently read keys to protect them from eviction.
 *
 * This is the main workload of the `mixed-writes` scenario. If the plan's `mixedKeys` is above 0, other scenarios run it as an additional
 * workload, on separate keys. The checker (`only-later-writes-win.ts`) uses only the replies that clients received. Transactions
 * on further keys (`marker-workload.ts`) check that no request takes effect in part, or after it was refused.
 *
 * Only the guarantees that apply to a run are checked. These are left out:
 *
 * - the freshness of quorum reads until the cluster converges, if R is below a majority or hints count towards W;
 * - the survival of writes at `w=1`, if a disk is lost;
 * - the timestamp order of writes, if clocks jump by hours;
 * - the mutual exclusion of locks, if a clock jumps forwards.
 */

import type { NodeConfig } from '../../core/config.ts';
import { checkAllOrNothing } from '../checkers/all-or-nothing.ts';
import type { Violation } from '../checkers/violation.ts';
import { describeOperation, checkOnlyLaterWritesWin } from '../checkers/only-later-writes-win.ts';
import { History } from '../clients/history.ts';
import { MarkerWorkload } from '../clients/marker-workload.ts';
import { MixedClient, type MixedCluster } from '../clients/mixed-client.ts';
import { readFinalState, sendMixedRequests } from '../clients/mixed-workload.ts';
import { defaultTimeoutMicros, latencyMicrosMax, SimClient } from '../clients/sim-client.ts';
import { SimRedis } from '../clients/sim-redis.ts';
import { StoreErrorInjector } from '../clients/store-error-injector.ts';
import type { Dot } from '../../core/record/dot.ts';
import { latestLevel } from '../../core/cluster/cluster-level.ts';
import { clockLagMsMax } from '../fault-injector.ts';
import { hasLinearizableKeys, isSloppy, canLoseDurableData, type SwarmPlan } from '../plans/swarm-plan.ts';
import type { SimNode } from '../sim-node.ts';
import { awaitQuiescence } from './quiescence.ts';
import { toViolations, type ScenarioContext } from './fault-phase.ts';

const second = 1_000_000;
const backgroundDurationMicros = 12 * second;
const levelTimeoutMicros = 60 * second;
const cachePrefix = 'mixed-cache:';
/**
 * The cache size, and the number and size of the filler values that force evictions. With these settings, an unread key is evicted after
 * about half the workload's duration. A read renews a key if the key is older than a quarter of that duration.
 */
const cacheBytes = 4_000;
const fillerCount = 24;
const fillerBytes = 300;

const encoder = new TextEncoder();

/** Returns the cache configuration that the mixed workload needs. Pass it to `createPlannedCluster`. */
export function mixedCacheConfig({ mixedKeys }: SwarmPlan): Pick<NodeConfig, 'caches'> {
  return mixedKeys === 0 ? {} : { caches: [{ prefix: cachePrefix, bytes: cacheBytes }] };
}

export class MixedLoad {
  readonly client: MixedClient;
  readonly keys: readonly string[];
  readonly #context: ScenarioContext;
  readonly #storeErrors: StoreErrorInjector;
  readonly #markerWorkload: MarkerWorkload;
  #roundCount = 0;
  #endMicros = 0;

  /** Set `changesMembership` if the scenario adds nodes, or removes nodes along with their data. */
  constructor(
    context: ScenarioContext,
    { changesMembership = false }: { readonly changesMembership?: boolean } = {},
  ) {
    const { plan } = context;
    this.#context = context;
    this.#storeErrors = new StoreErrorInjector(context.world);
    this.client = new MixedClient(
      connectClients(context, { changesMembership, storeErrors: this.#storeErrors }),
    );
    this.#markerWorkload = new MarkerWorkload(this.client.cluster);
    this.keys = Array.from({ length: plan.mixedKeys }, (_, index) => keyName(index));
  }

  /**
   * Runs a scenario's own `work` concurrently with the mixed workload. The mixed workload starts once the cluster has reached the latest
   * compatibility level.
   */
  async runAlongside(work: () => Promise<unknown>): Promise<void> {
    const { cluster } = this.#context;
    const isAtLatestLevel = (): boolean =>
      cluster.nodes.every(({ api }) => api?.members.record.level === latestLevel);
    const runMixedLoad = async (): Promise<void> => {
      if (this.keys.length === 0) return;
      if (this.#roundCount > 0 || (await cluster.waitUntil(isAtLatestLevel, levelTimeoutMicros)))
        await this.send(backgroundDurationMicros);
    };
    await Promise.all([work(), runMixedLoad()]);
  }

  /** Sends requests on all workload keys for `durationMicros`, while writing filler values to the cache to force evictions. */
  async send(
    durationMicros: number,
    burstOptions: { readonly extraBurstAfterMicros?: number } = {},
  ): Promise<void> {
    const { world } = this.#context;
    const random = world.random.fork(`mixed writes ${++this.#roundCount}`);
    const fill = async (_: unknown, index: number): Promise<void> => {
      await world.sleep(Math.floor((index * durationMicros) / fillerCount));
      await this.client.cluster.sendRedis([
        ['SET', `${cachePrefix}filler-${index}`, 'x'.repeat(fillerBytes)],
      ]);
    };
    this.#storeErrors.isEnabled = this.#context.plan.faults.storeErrors;
    await Promise.all([
      this.#markerWorkload.send(
        this.#context.plan.transactionBursts,
        durationMicros,
        random.fork('transactions'),
      ),
      sendMixedRequests(this.client, { keys: this.keys, durationMicros, random, ...burstOptions }),
      ...Array.from({ length: fillerCount }, fill),
    ]);
    this.#storeErrors.isEnabled = false;
    this.#endMicros = world.scheduler.nowMicros;
  }

  /** Whether the cache's eviction cutoff has passed a version, on any node. */
  isEvicted(key: string, { wallMs }: Dot): boolean {
    const caches = this.#context.cluster.nodes.flatMap(({ api }) => api?.caches?.status().caches ?? []);
    return key.startsWith(cachePrefix) && caches.some(({ cutoffMs }) => wallMs <= cutoffMs);
  }

  /** Waits until the cluster is quiescent, reads every key, and checks all requests. Call it after the last fault. */
  async check(): Promise<Violation[]> {
    if (this.#roundCount === 0) return [];
    const errors = await awaitQuiescence(this.#context);
    const unreadableKeys = errors.length === 0 ? await readFinalState(this.client, this.keys) : [];
    if (errors.length === 0) unreadableKeys.push(...(await this.#markerWorkload.readFinalState()));
    return [
      ...checkAllOrNothing(this.#markerWorkload),
      ...checkOnlyLaterWritesWin({
        operations: this.client.operations,
        skewMicros: computeSkewMicros(this.#context.plan, this.#endMicros),
        isLinearizable: hasLinearizableKeys(this.#context.plan),
        isEvictable: (key) => key.startsWith(cachePrefix),
      }),
      ...toViolations('changes-come-to-rest', [
        ...errors,
        ...unreadableKeys.map((key) => `${key} cannot be read`),
      ]),
    ];
  }
}

/**
 * The name of a workload key. Of every six keys, three are in the cache, two are not, and one has a `{tag}`. Every second tagged key is in
 * the cache too.
 */
function keyName(index: number): string {
  if (index % 6 === 5) return `${index % 12 === 5 ? 'mixed:' : cachePrefix}{${index % 24}}${index}`;
  return `${index % 2 === 0 ? cachePrefix : 'mixed:'}${index}`;
}

/**
 * Upper bound on the skew between the timestamps of two nodes. It covers clock offsets, drift and lag. It also covers restarts, after which
 * a node's timestamps may be ahead by `clockSkewMsMax`.
 */
function computeSkewMicros(plan: SwarmPlan, elapsedMicros: number): number {
  if (plan.faults.clockSteps || plan.faults.clockStepsOfAll) return Infinity;
  const driftMicros = (elapsedMicros * plan.clockDriftPerMillionMax) / second;
  const lagMs = plan.faults.clockLags ? clockLagMsMax : 0;
  return 2 * driftMicros + 1_000 * (2 * plan.clockOffsetMsMax + lagMs + plan.timing.clockSkewMsMax);
}

/** The simulated cluster as clients see it. Each request goes to a random node. */
export function connectClients(
  { world, cluster, plan }: ScenarioContext,
  options: {
    readonly changesMembership?: boolean;
    readonly storeErrors?: StoreErrorInjector;
    readonly randomLabel?: string;
    readonly skipsDownNodes?: boolean;
    /** How long a Redis client waits for its replies. */
    readonly timeoutMicros?: number;
  },
): MixedCluster & { readonly frontends: SimRedis } {
  const {
    changesMembership = false,
    storeErrors,
    randomLabel = 'mixed clients',
    skipsDownNodes = false,
    timeoutMicros = defaultTimeoutMicros,
  } = options;
  const random = world.random.fork(randomLabel);
  const pickNode = (): SimNode => {
    const servingNodes = skipsDownNodes ? cluster.nodes.filter(({ isServing }) => isServing) : [];
    return random.pick(servingNodes.length > 0 ? servingNodes : cluster.nodes);
  };
  const client = new SimClient({ world, history: new History(), random: random.fork('travel') });
  const delayRandom = random.fork('sockets');
  const frontends = new SimRedis(world, {
    storeErrors,
    isMemoryScarce: plan.isMemoryScarce,
    drawDelayMicros: () => delayRandom.between(1, latencyMicrosMax),
  });
  const mayLoseDisk = changesMembership || canLoseDurableData(plan);
  return {
    frontends,
    quorum: plan.quorum,
    isSloppy: changesMembership ? plan.quorumMode === 'sloppy' : isSloppy(plan),
    nowMicros: () => world.scheduler.nowMicros,
    sleep: (micros) => world.sleep(micros),
    sendRedis: async (commands) => {
      if (plan.workers > 1) frontends.startAll(cluster.nodes);
      const connection = frontends.connect(pickNode());
      if (connection === undefined) {
        await world.sleep(latencyMicrosMax);
        return { error: 'TRYAGAIN not sent' };
      }
      const cancelTimeout = world.scheduler.after(timeoutMicros, () => connection.close());
      const replies = await connection.pipeline(commands);
      cancelTimeout();
      connection.close();
      return replies.at(-1);
    },
    writeWithW1: async (key, value) => {
      const request = { key: encoder.encode(key), w: 1 };
      const { kind } = await client.call(pickNode(), (api) =>
        value === undefined ? api.delete(request) : api.put({ ...request, value: encoder.encode(value) }),
      );
      if (kind === 'refused' || kind === 'not-sent') return 'refused';
      // A write at `w=1` guarantees nothing if its only replica may lose its disk.
      return kind === 'stored' && !mayLoseDisk ? 'acknowledged' : 'unknown';
    },
    onOperation: (operation, request) => {
      if (operation.outcome === 'acknowledged') world.coverage.count(`mixed.${request}`);
      if (world.narrator?.isTracked(encoder.encode(operation.key)) !== true) return;
      const observedText =
        operation.observedList === undefined ? '' : `, saw [${operation.observedList.join(' ')}]`;
      world.narrator.log(`client: ${request} ${describeOperation(operation)}${observedText}`);
    },
  };
}
