/**
 * Evicts keys to keep caches within their size limits. A cache is the set of keys under a configured prefix. Each cache has a cluster-wide
 * eviction cutoff. Every member drops the keys that were last used before the cutoff
 * (docs/internals/consensus.md#caches).
 *
 * Every few seconds, each node sends a report to the first live member in the member list. The report has the sender's cutoffs, and a
 * histogram of each cache's bytes by age. A partition is counted only by its first live replica. The first live member adds up the reports,
 * raises the cutoffs of caches that are too large, and sends the cutoffs and totals to all nodes. A node that can't reach that member
 * reports to the next live member, which relays the cutoffs and totals. The highest cutoff from any node applies, so several nodes can
 * safely raise cutoffs concurrently.
 *
 * Ages and cutoffs are measured on the hybrid logical clock. That clock runs ahead of the wall clock if all wall clocks have been set back.
 */

import { findCutoffAge, totalBytes, mergeBins, type AgeBin } from '../../core/caches/age-histogram.ts';
import {
  explainUnevictable,
  validateCaches,
  type CacheCutoff,
  type CacheLimit,
  type CacheSettings,
} from '../../core/caches/cache-limits.ts';
import type { Timing } from '../../core/config.ts';
import { badRequest, errorMessageOf } from '../../core/errors.ts';
import { hashTagGroupName } from '../../core/groups/named-groups.ts';
import { keyBytes, type KeyBytes } from '../../core/record/key-bytes.ts';
import type { ClusterRecord } from '../../core/cluster/cluster-record.ts';
import type { Clock } from '../../ports/clock.ts';
import type { Observer } from '../../ports/observer.ts';
import type { CacheMeasurement, StoreCaches } from '../../storage/caches/store-caches.ts';
import { BackgroundTask } from '../base/background-task.ts';
import { InternalChannel } from '../pubsub/internal-channel.ts';
import { futureRate } from '../peers/clock/clock-start.ts';
import type { CachesApi, CachesStatus, CacheHost } from './caches-api.ts';
import { TaggedKeySearch } from './tagged-key-search.ts';

export interface CacheTrimmerOptions {
  readonly node: Pick<
    CacheHost,
    'id' | 'members' | 'peers' | 'messages' | 'wallNow' | 'timestampNow' | 'ring' | 'tasks' | 'scan'
  >;
  readonly caches: StoreCaches;
  readonly timing: Timing;
  readonly clock: Clock;
  readonly observer: Observer;
}

/** Cluster-wide statistics of the caches. The arrays have one entry per cache, in the order of the settings; null means unknown. */
interface CacheTotals {
  readonly usedBytes: readonly (number | null)[];
  /** For each cache, the age below which the values add up to half of the size limit; null if the cache is less than half full. */
  readonly halfAgeMs: readonly (number | null)[];
  readonly goneKeys: number;
  readonly goneBytes: number;
}

interface CacheReport {
  readonly node: string;
  /** The member that the sender considers to be the first live member. */
  readonly reportsTo?: string | undefined;
  readonly totals?: CacheTotals | undefined;
  readonly settings: CacheSettings;
  readonly cuts: readonly CacheCutoff[];
  readonly measured?: Omit<CacheMeasurement, 'atMs' | 'ages'> & {
    /** Version of the cluster record that determined which partitions the node counted. */
    readonly version: number;
    readonly agoMs: number;
    /**
     * Each cache's histogram of bytes by age; null while the node is still identifying the existing keys of that cache, or if the cache must
     * not evict. One null keeps the collecting member from raising the cache's cutoff, whichever release that member runs.
     */
    readonly ages: readonly (readonly AgeBin[] | null)[];
  };
}

interface ReceivedReport extends CacheReport {
  /** When the report arrived, on the monotonic clock and on the hybrid logical clock. */
  readonly atMs: number;
  readonly atTimestampMs: number;
}

const channel = new InternalChannel<CacheReport>('caches');
const idleMs = 1_000;
const intervalMs = { min: 1_000, max: 5_000 };
/**
 * An upper bound on the bytes that clients write per millisecond. It is used to estimate the earliest time at which a cache can fill up.
 */
const growthBytesPerMsMax = 200_000;
/** The maximum fraction of a node's time that is spent measuring caches. */
const measureTimeFraction = 0.05;
/** The maximum fraction of a cache that is kept free as headroom for growth until the next check. */
const headroomFractionMax = 0.1;
/**
 * If timestamps are more than this far ahead of the wall clock, the clocks must have been set back. Timestamps then advance at `futureRate`.
 */
const clockLeadMsMin = 60_000;
/** Reports older than this are ignored. */
const reportAgeMsMax = 15_000;

export class CacheTrimmer implements CachesApi {
  readonly #options: CacheTrimmerOptions;
  readonly #task: BackgroundTask;
  readonly #taggedKeys: TaggedKeySearch;
  readonly #reports = new Map<string, ReceivedReport>();
  #unsubscribe: (() => void) | undefined;
  /** The size in bytes of each cache after its last check, by prefix. */
  readonly #lastSizes = new Map<string, number>();
  #trimmedAtMs = Number.NEGATIVE_INFINITY;
  /**
   * For each cache, the timestamp that separates its older half from its newer half. Keyed by the internal name of each prefix in the cache
   * (see `CacheCutoffs.cacheLabel`).
   */
  #midpointsMs: ReadonlyMap<string, number> = new Map();

  constructor(options: CacheTrimmerOptions) {
    this.#options = options;
    const { node, clock, observer } = options;
    const iterate = (): Promise<number> => this.#iterate();
    this.#task = new BackgroundTask({
      name: 'caches',
      tasks: node.tasks,
      clock,
      observer,
      iterate,
      errorBackoffMs: idleMs,
    });
    this.#taggedKeys = new TaggedKeySearch({ ...options, listPrefixes: () => this.#listSearchedPrefixes() });
  }

  /** Starts eviction. `initialLimits` lists the caches in the nodes file, which apply until an operator changes the cache settings. */
  async start(initialLimits: readonly CacheLimit[] = []): Promise<void> {
    const { node, caches } = this.#options;
    await caches.applySettings({ caches: initialLimits, setAtMs: 0 });
    this.#unsubscribe = channel.subscribe(node.messages, (report) => this.#onReport(report));
    this.#task.start();
    this.#taggedKeys.task.start();
  }

  async stop(): Promise<void> {
    this.#unsubscribe?.();
    await Promise.all([this.#task.stop(), this.#taggedKeys.task.stop()]);
  }

  get settings(): CacheSettings {
    return this.#options.caches.settings;
  }

  /** The eviction cutoff of the key's cache; undefined if the key is in no cache. */
  cutoffFor(key: KeyBytes): number | undefined {
    return this.#options.caches.cutoffFor(key);
  }

  /** Replaces the cluster-wide cache settings. Throws `BAD_REQUEST` if they are invalid. */
  async set(limits: readonly CacheLimit[]): Promise<void> {
    const { node, caches } = this.#options;
    const problem = validateCaches(limits, node.members.settings);
    if (problem !== undefined) throw badRequest(`invalid cache settings: ${problem}`);
    for (const { prefix } of limits) {
      const reason = this.#explainUnevictable(prefix);
      if (reason !== undefined)
        throw badRequest(`invalid cache settings: ${JSON.stringify(prefix)} can evict nothing: ${reason}`);
    }
    if (node.members.record.regions !== undefined) {
      throw badRequest(
        'caches are not supported with two regions: the other region would keep the keys that are evicted here',
      );
    }
    const setAtMs = Math.max(Math.ceil(node.timestampNow()), caches.settings.setAtMs + 1);
    await caches.applySettings({ caches: limits, setAtMs });
    await this.#publish({});
    this.#task.wake();
  }

  status(): CachesStatus {
    const { node, caches } = this.#options;
    const limits = caches.settings.caches;
    const totals = this.#computeTotals(node.members.record);
    const { goneKeys, goneBytes: evictedBytes } = totals ?? this.#sumEvictions();
    return {
      caches: limits.map((limit, index) => ({
        ...limit,
        usedBytes: totals?.usedBytes[index] ?? undefined,
        cutoffMs: caches.cutoffFor(keyBytes(new TextEncoder().encode(limit.prefix))) ?? 0,
        warning: this.#formatWarning(limit.prefix),
      })),
      goneKeys,
      evictedBytes,
      localEvictedKeys: this.#reports.get(node.id)?.measured?.goneKeys ?? 0,
    };
  }

  #explainUnevictable(prefix: string): string | undefined {
    return explainUnevictable(prefix, this.#options.node.members.settings.groups);
  }

  #formatWarning(prefix: string): string | undefined {
    const subject = `The cache ${JSON.stringify(prefix)}`;
    const reason = this.#explainUnevictable(prefix);
    if (reason !== undefined)
      return `${subject} evicts nothing: ${reason}. Remove or replace it with "mini-dynamo settings --caches".`;
    if (!this.#taggedKeys.hasFound(prefix)) return undefined;
    return `${subject} has keys with a {tag}, which it neither counts nor evicts. Give those keys a TTL, or names without braces.`;
  }

  /** The caches that may have keys with a hash tag, if this node is the one to search for them. The cache of all keys evicts those too. */
  #listSearchedPrefixes(): readonly string[] {
    const { id, members } = this.#options.node;
    if (!members.settings.groups.includes(hashTagGroupName) || this.#liveMembers(members.record)[0] !== id)
      return [];
    return this.settings.caches
      .map(({ prefix }) => prefix)
      .filter((prefix) => prefix !== '' && this.#explainUnevictable(prefix) === undefined);
  }

  /** Returns the time before which values belong to the older half of the key's cache; 0 if that cache is less than half full. */
  getMidpointMs(key: KeyBytes): number {
    return this.#midpointsMs.size === 0
      ? 0
      : (this.#midpointsMs.get(this.#options.caches.cuts.cacheLabel(key)) ?? 0);
  }

  /** Whether some cache is more than half full. */
  get hasOldValues(): boolean {
    return this.#midpointsMs.size > 0;
  }

  /**
   * Returns the cluster-wide totals. The node that collects the reports computes the totals. Any other node takes them from the member that
   * it reports to.
   */
  #computeTotals(record: ClusterRecord): CacheTotals | undefined {
    const [collectorId = ''] = this.#liveMembers(record);
    const isCollecting = collectorId === this.#options.node.id;
    if (!isCollecting) {
      const report = this.#reports.get(collectorId);
      return this.#createFreshnessCheck(record, Number.NEGATIVE_INFINITY)(report) ? report.totals : undefined;
    }
    const reports = this.#currentReports(record, Number.NEGATIVE_INFINITY);
    if (reports === undefined) return undefined;
    const limits = this.#options.caches.settings.caches;
    const histograms = limits.map((_, index) => this.#mergeHistograms(reports, index));
    return {
      usedBytes: histograms.map((bins) => (bins === undefined ? null : totalBytes(bins))),
      halfAgeMs: limits.map(({ bytes }, index) => findCutoffAge(histograms[index] ?? [], bytes / 2) ?? null),
      ...this.#sumEvictions(),
    };
  }

  #sumEvictions(): Pick<CacheTotals, 'goneKeys' | 'goneBytes'> {
    const measurements = [...this.#reports.values()].flatMap(
      ({ measured: measurement }) => measurement ?? [],
    );
    return {
      goneKeys: measurements.reduce((sum, { goneKeys: evictedKeys }) => sum + evictedKeys, 0),
      goneBytes: measurements.reduce((sum, { goneBytes: evictedBytes }) => sum + evictedBytes, 0),
    };
  }

  #updateMidpoints(record: ClusterRecord): void {
    const { node, caches } = this.#options;
    const totals = this.#computeTotals(record);
    if (totals === undefined) return;
    this.#midpointsMs = new Map(
      caches.settings.caches.flatMap(({ prefix }, index) => {
        const ageMs = totals.halfAgeMs[index] ?? undefined;
        if (ageMs === undefined) return [];
        return caches.cuts
          .nestedLabels(prefix)
          .map((label): [string, number] => [label, node.timestampNow() - ageMs]);
      }),
    );
  }

  async #iterate(): Promise<number> {
    const { node, caches } = this.#options;
    const limits = caches.settings.caches;
    const hasCacheState = limits.length > 0 || caches.settings.setAtMs > 0 || caches.cuts.all.length > 0;
    if (!hasCacheState) return idleMs;
    await caches.raiseCutoffs([
      ...this.#groupExemptions(),
      ...limits.map(({ prefix }) => ({ prefix, cutMs: 0 })),
    ]);
    const { record } = node.members;
    const measurement = await caches.measure(
      limits.map(({ prefix }) => prefix),
      this.#measuredPartitions(record),
      node.timestampNow(),
    );
    const { atMs, ages, ...rest } = measurement;
    const measurementReport = {
      ...rest,
      version: record.version,
      agoMs: Math.max(0, node.timestampNow() - atMs),
      ages: limits.map(({ prefix }, index) =>
        this.#explainUnevictable(prefix) === undefined ? (ages[index] ?? null) : null,
      ),
    };
    await this.#sendReport(record, measurementReport);
    this.#updateMidpoints(record);
    const isSingleRegion = record.regions === undefined;
    if (isSingleRegion && this.#liveMembers(record)[0] === node.id && (await this.#trim(record))) return 0;
    return Math.max(this.#nextDelayMs(), measurement.tookMs / measureTimeFraction);
  }

  /** The members that this node considers up, in the order of the cluster record. */
  #liveMembers({ members }: ClusterRecord): readonly string[] {
    const { node } = this.#options;
    const livePeers = new Set<string>(node.peers().flatMap((peer) => (peer.up ? [peer.id] : [])));
    return members.map(({ id }) => id).filter((id) => id === node.id || livePeers.has(id));
  }

  /** The partitions that this node measures: those for which it is the first live replica. */
  #measuredPartitions(record: ClusterRecord): ReadonlySet<number> {
    const liveMembers = new Set(this.#liveMembers(record));
    const isFirstLiveReplica = (replicaIds: readonly string[]): boolean =>
      replicaIds.find((replicaId) => liveMembers.has(replicaId)) === this.#options.node.id;
    return new Set(
      record.owners.flatMap((replicaIds, partition) => (isFirstLiveReplica(replicaIds) ? [partition] : [])),
    );
  }

  /**
   * Returns cutoffs that exempt key groups from eviction. A key group stores all keys under its prefix as one value, which belongs to no
   * cache.
   */
  #groupExemptions(): readonly CacheCutoff[] {
    const { node, caches } = this.#options;
    const { settings } = caches;
    return node.members.settings.groups
      .filter((group) => group !== '{}' && settings.caches.some(({ prefix }) => group.startsWith(prefix)))
      .map((prefix) => {
        const existing = caches.cuts.all.find((cutoff) => cutoff.prefix === prefix);
        const cutoffMs = existing?.cutMs ?? caches.cutoffFor(keyBytes(new TextEncoder().encode(prefix))) ?? 0;
        return { prefix, cutMs: cutoffMs, isApart: true };
      });
  }

  /**
   * Sends this node's report. The first live member broadcasts its report. Any other node sends its report to the first live member, and to
   * the nodes from which it receives reports.
   */
  async #sendReport(record: ClusterRecord, measurement: NonNullable<CacheReport['measured']>): Promise<void> {
    const { node, caches, clock } = this.#options;
    const [reportsTo = node.id] = this.#liveMembers(record);
    // Record this node's own measurement first, so that the totals include it.
    this.#onReport({ node: node.id, settings: caches.settings, cuts: [], measured: measurement });
    const sinceMs = clock.monotonicNow() - reportAgeMsMax;
    const reporters = [...this.#reports.values()].filter(
      (report) => report.reportsTo === node.id && report.atMs > sinceMs,
    );
    const isBroadcast = reportsTo === node.id;
    const recipients = isBroadcast
      ? undefined
      : new Set([reportsTo, ...reporters.map((report) => report.node)]);
    await this.#publish(
      { measured: measurement, reportsTo, totals: this.#computeTotals(record) },
      recipients,
    );
  }

  async #publish(fields: Partial<CacheReport>, recipients?: ReadonlySet<string>): Promise<void> {
    const { node, caches } = this.#options;
    const report = { node: node.id, settings: caches.settings, cuts: caches.cuts.all, ...fields };
    // This node receives its own report too.
    await channel.publish(node.messages, report, recipients);
  }

  #onReport(report: CacheReport): void {
    const { node, caches, clock, observer } = this.#options;
    const atMs = clock.monotonicNow();
    if (report.measured !== undefined)
      this.#reports.set(report.node, { ...report, atMs, atTimestampMs: node.timestampNow() });
    if (report.node === node.id) return;
    const cutoffMsMax = node.timestampNow() - this.#evictionAgeMsMin / 2;
    const cutoffs = report.cuts.filter(({ cutMs: cutoffMs }) => cutoffMs <= cutoffMsMax);
    if (cutoffs.length < report.cuts.length) observer.count('caches.cuts-refused');
    const hasHigherCutoff = caches.cuts.filterNewer(cutoffs).some(({ cutMs: cutoffMs }) => cutoffMs > 0);
    Promise.all([caches.applySettings(report.settings), caches.raiseCutoffs(cutoffs)]).then(
      // Run the next iteration immediately, so that all replicas evict the keys at the same time.
      () => hasHigherCutoff && this.#task.wake(),
      (error: unknown) => {
        const message = `the cache settings and eviction cutoffs can't be saved: ${errorMessageOf(error)}`;
        observer.log('warn', 'caches.not-saved', message);
      },
    );
  }

  /** The minimum age for eviction. Younger values may still be in flight, or a running consensus round may depend on them. */
  get #evictionAgeMsMin(): number {
    const { requestTimeoutMs, clockSkewMsMax } = this.#options.timing;
    return 3 * requestTimeoutMs * this.#timestampRate + 2 * clockSkewMsMax;
  }

  /** The rate at which timestamps advance, as a fraction of real time. */
  get #timestampRate(): number {
    const { node } = this.#options;
    return node.timestampNow() - node.wallNow() > clockLeadMsMin ? futureRate : 1;
  }

  /** Returns one report per live member; undefined unless every such member has sent a report that arrived after `afterMs`. */
  #currentReports(record: ClusterRecord, afterMs: number): readonly ReceivedReport[] | undefined {
    const reports = this.#liveMembers(record).map((id) => this.#reports.get(id));
    return reports.every(this.#createFreshnessCheck(record, afterMs)) ? reports : undefined;
  }

  /** Returns a predicate that accepts a report if it arrived after `afterMs` and matches the current cluster record and settings. */
  #createFreshnessCheck(
    record: ClusterRecord,
    afterMs: number,
  ): (report: ReceivedReport | undefined) => report is ReceivedReport {
    const { caches, clock } = this.#options;
    const settings = JSON.stringify(caches.settings);
    const sinceMs = Math.max(afterMs, clock.monotonicNow() - reportAgeMsMax);
    return (report): report is ReceivedReport =>
      report !== undefined &&
      report.atMs > sinceMs &&
      report.measured?.version === record.version &&
      JSON.stringify(report.settings) === settings;
  }

  /** The cluster-wide histogram of a cache's bytes by age; undefined until all nodes have identified the cache's keys. */
  #mergeHistograms(reports: readonly ReceivedReport[], index: number): readonly AgeBin[] | undefined {
    const [nowMs, timestampMs] = [this.#options.clock.monotonicNow(), this.#options.node.timestampNow()];
    const histograms = reports.flatMap(({ measured: measurement, atMs, atTimestampMs }) => {
      const bins = measurement?.ages[index] ?? undefined;
      if (measurement === undefined || bins === undefined) return [];
      // While timestamps are ahead of the wall clock, they advance more slowly than real time.
      const elapsedMs = measurement.agoMs + Math.min(nowMs - atMs, Math.max(0, timestampMs - atTimestampMs));
      return [bins.map(([ageMs, bytes]): AgeBin => [ageMs + elapsedMs, bytes])];
    });
    return histograms.length === reports.length ? mergeBins(histograms) : undefined;
  }

  /** Raises the cutoffs of caches that are too large. Resolves to true if any cutoff was raised. */
  async #trim(record: ClusterRecord): Promise<boolean> {
    const { node, caches, clock, observer } = this.#options;
    const reports = this.#currentReports(record, this.#trimmedAtMs);
    const liveMembers = new Set(this.#liveMembers(record));
    const { r } = node.ring().quorum;
    // Every read quorum must include a replica that knows the cutoff.
    const coversReadQuorums = record.owners.every(
      (replicaIds) =>
        replicaIds.filter((replicaId) => liveMembers.has(replicaId)).length > replicaIds.length - r,
    );
    if (reports === undefined || !coversReadQuorums) return false;
    const cutoffs = caches.settings.caches.flatMap(({ prefix, bytes }, index) => {
      const histogram = this.#mergeHistograms(reports, index);
      if (histogram === undefined) return [];
      const total = totalBytes(histogram);
      const growth = total - (this.#lastSizes.get(prefix) ?? total);
      const capacity = bytes - Math.min(Math.max(0, growth), bytes * headroomFractionMax);
      const ageMs = findCutoffAge(histogram, capacity);
      if (ageMs === undefined) {
        this.#lastSizes.set(prefix, total);
        return [];
      }
      const retentionMs = Math.max(ageMs, this.#evictionAgeMsMin);
      this.#lastSizes.set(prefix, totalBytes(histogram.filter(([binAgeMs]) => binAgeMs < retentionMs)));
      return [{ prefix, cutMs: Math.floor(node.timestampNow() - retentionMs) }];
    });
    const raisedCutoffs = caches.cuts.filterNewer(cutoffs);
    if (raisedCutoffs.length === 0) return false;
    // Publish and apply the new cutoffs concurrently, because reads of the evicted keys wait while only some replicas know the cutoff.
    await Promise.all([
      this.#publish({ cuts: [...caches.cuts.all, ...raisedCutoffs] }),
      caches.raiseCutoffs(raisedCutoffs),
    ]);
    this.#trimmedAtMs = clock.monotonicNow();
    observer.count('caches.trimmed', raisedCutoffs.length);
    return true;
  }

  /** The delay before the next check. A cache that is nearly full is checked every second. */
  #nextDelayMs(): number {
    const freeBytes = this.status().caches.map(({ bytes, usedBytes = bytes }) => bytes - usedBytes);
    return Math.min(
      intervalMs.max,
      Math.max(intervalMs.min, Math.min(...freeBytes, Infinity) / growthBytesPerMsMax),
    );
  }
}
