/**
 * Evicts keys to keep caches within their size limits. A cache is the set of keys under a configured prefix. Each cache has a cluster-wide
 * eviction cutoff (a "cut" in the code). Every member drops the keys that were last used before the cutoff
 * (docs/decisions/0044-a-cache-forgets-by-one-time.md).
 *
 * Every few seconds, each node sends a report to the first live member in the member list. The report has the sender's cutoffs, and a
 * histogram of each cache's bytes by age. A partition is counted only by its first live replica. The first live member adds up the reports,
 * raises the cutoffs of caches that are too large, and sends the cutoffs and totals to all nodes. A node that can't reach that member
 * reports to the next live member, which relays the cutoffs and totals. The highest cutoff from any node applies, so several nodes can
 * safely raise cutoffs concurrently.
 *
 * Ages and cutoffs are measured on the hybrid logical clock. That clock runs ahead of the wall clock if all wall clocks have been set back.
 */

import { ageToKeep, bytesOfPieces, joinedPieces, type AgePiece } from '../../core/caches/age-bytes.ts';
import {
  problemWithCaches,
  type CacheCut,
  type CacheLimit,
  type CacheSettings,
} from '../../core/caches/cache-limits.ts';
import type { Timing } from '../../core/config.ts';
import { badRequest, errorMessageOf, StoreError } from '../../core/errors.ts';
import { keyBytes, type KeyBytes } from '../../core/record/key-bytes.ts';
import { levelFor } from '../../core/ring/cluster-level.ts';
import type { ClusterRecord } from '../../core/ring/cluster-record.ts';
import type { Clock } from '../../ports/clock.ts';
import type { Observer } from '../../ports/observer.ts';
import type { CacheMeasure, StoreCaches } from '../../storage/caches/store-caches.ts';
import { BackgroundTask } from '../background-task.ts';
import type { NodeApi } from '../node-api.ts';
import { futureRate } from '../peers/clock/node-clock.ts';
import type { CachesApi, CachesStatus } from './caches-api.ts';

export interface CacheTrimmerOptions {
  readonly node: Pick<
    NodeApi,
    'id' | 'members' | 'peers' | 'messages' | 'wallNow' | 'timestampNow' | 'supportsTransactions' | 'ring'
  >;
  readonly caches: StoreCaches;
  readonly timing: Timing;
  readonly clock: Clock;
  readonly observer: Observer;
}

/** Cluster-wide statistics of the caches. The arrays have one entry per cache, in the order of the settings; null means unknown. */
interface Totals {
  readonly usedBytes: readonly (number | null)[];
  /** For each cache, the age below which the values add up to half of the size limit; null if the cache is less than half full. */
  readonly halfAgeMs: readonly (number | null)[];
  readonly goneKeys: number;
  readonly goneBytes: number;
}

interface Report {
  readonly node: string;
  /** The member that the sender considers to be the first live member. */
  readonly reportsTo?: string | undefined;
  readonly totals?: Totals | undefined;
  readonly settings: CacheSettings;
  readonly cuts: readonly CacheCut[];
  readonly measured?: Omit<CacheMeasure, 'atMs' | 'ages'> & {
    /** Version of the cluster record (the membership) that determined which partitions the node counted. */
    readonly version: number;
    readonly agoMs: number;
    /** Each cache's histogram of bytes by age; null while the node is still identifying the existing keys of that cache. */
    readonly ages: readonly (readonly AgePiece[] | null)[];
  };
}

interface Heard extends Report {
  /** When the report arrived, on the monotonic clock and on the hybrid logical clock. */
  readonly atMs: number;
  readonly atTimestampMs: number;
}

const channel = new TextEncoder().encode('caches');
const idleMs = 1_000;
const intervalMs = { min: 1_000, max: 5_000 };
/**
 * An upper bound on the bytes that clients write per millisecond. It is used to estimate the earliest time at which a cache can fill up.
 */
const grownBytesPerMs = 200_000;
/** The maximum fraction of a node's time that is spent measuring caches. */
const measuringShare = 0.05;
/** The maximum fraction of a cache that is kept free as headroom for growth until the next check. */
const growthShareMax = 0.1;
/**
 * If timestamps are more than this far ahead of the wall clock, the clocks must have been set back. Timestamps then advance at `futureRate`.
 */
const aheadMsMin = 60_000;
/** Reports older than this are ignored. */
const reportMsMax = 15_000;

export class CacheTrimmer implements CachesApi {
  readonly #options: CacheTrimmerOptions;
  readonly #task: BackgroundTask;
  readonly #reports = new Map<string, Heard>();
  readonly #subscriber = {
    receive: ({ content }: { readonly content: Uint8Array }): void => {
      this.#hear(JSON.parse(new TextDecoder().decode(content)) as Report);
    },
  };
  /** The size in bytes of each cache after its last check, by prefix. */
  readonly #left = new Map<string, number>();
  #trimmedAtMs = Number.NEGATIVE_INFINITY;
  /**
   * For each cache, the timestamp that separates its older half from its newer half. Keyed by the internal name of each prefix in the cache
   * (see `CacheCuts.nameOf`).
   */
  #oldMs: ReadonlyMap<string, number> = new Map();

  constructor(options: CacheTrimmerOptions) {
    this.#options = options;
    const { clock, observer } = options;
    const iterate = (): Promise<number> => this.#iterate();
    this.#task = new BackgroundTask({ name: 'caches', clock, observer, iterate, errorBackoffMs: idleMs });
  }

  /** Starts eviction. `founding` lists the caches in the nodes file, which apply until an operator changes the cache settings. */
  async start(founding: readonly CacheLimit[] = []): Promise<void> {
    const { node, caches } = this.#options;
    await caches.follow({ caches: founding, setAtMs: 0 });
    node.messages.subscribe('nodes', channel, this.#subscriber);
    this.#task.start();
  }

  async stop(): Promise<void> {
    this.#options.node.messages.unsubscribe('nodes', channel, this.#subscriber);
    await this.#task.stop();
  }

  get settings(): CacheSettings {
    return this.#options.caches.settings;
  }

  /** The eviction cutoff of the key's cache; undefined if the key is in no cache. */
  cutFor(key: KeyBytes): number | undefined {
    return this.#options.caches.cutFor(key);
  }

  /** Replaces the cluster-wide cache settings. Throws `BAD_REQUEST` if they are invalid. */
  async set(limits: readonly CacheLimit[]): Promise<void> {
    const { node, caches } = this.#options;
    const problem = problemWithCaches(limits, node.members.settings);
    if (problem !== undefined) throw badRequest(`invalid cache settings: ${problem}`);
    if (node.members.record.regions !== undefined) {
      throw badRequest(
        'caches are not supported with two regions: the other region would keep the keys that are evicted here',
      );
    }
    if (!node.supportsTransactions) {
      const message =
        'caches can be set once all members run this version and the upgrade has finished. Run "mini-dynamo members" to see ' +
        'what is blocking the upgrade';
      throw new StoreError('BAD_REQUEST', message, { retryable: true });
    }
    const setAtMs = Math.max(Math.ceil(node.timestampNow()), caches.settings.setAtMs + 1);
    await caches.follow({ caches: limits, setAtMs });
    await this.#publish({});
    this.#task.wake();
  }

  status(): CachesStatus {
    const { node, caches } = this.#options;
    const limits = caches.settings.caches;
    const totals = this.#totals(node.members.record);
    const { goneKeys, goneBytes } = totals ?? this.#gone();
    return {
      caches: limits.map((limit, index) => ({
        ...limit,
        usedBytes: totals?.usedBytes[index] ?? undefined,
        cutMs: caches.cutFor(keyBytes(new TextEncoder().encode(limit.prefix))) ?? 0,
      })),
      goneKeys,
      goneBytes,
      ownGoneKeys: this.#reports.get(node.id)?.measured?.goneKeys ?? 0,
    };
  }

  /** Returns the time before which values belong to the older half of the key's cache; 0 if that cache is less than half full. */
  oldBefore(key: KeyBytes): number {
    return this.#oldMs.size === 0 ? 0 : (this.#oldMs.get(this.#options.caches.cuts.nameOf(key)) ?? 0);
  }

  /** Whether some cache is more than half full. */
  get hasOldValues(): boolean {
    return this.#oldMs.size > 0;
  }

  /**
   * Returns the cluster-wide totals. The node that collects the reports computes the totals. Any other node takes them from the member that
   * it reports to.
   */
  #totals(record: ClusterRecord): Totals | undefined {
    const [first = ''] = this.#up(record);
    const isCollecting = first === this.#options.node.id || record.level < levelFor.cacheTotals;
    if (!isCollecting) {
      const report = this.#reports.get(first);
      return this.#isCurrent(record, Number.NEGATIVE_INFINITY)(report) ? report.totals : undefined;
    }
    const reports = this.#reportsOf(record, Number.NEGATIVE_INFINITY);
    if (reports === undefined) return undefined;
    const limits = this.#options.caches.settings.caches;
    const ages = limits.map((_, index) => this.#agesOf(reports, index));
    return {
      usedBytes: ages.map((pieces) => (pieces === undefined ? null : bytesOfPieces(pieces))),
      halfAgeMs: limits.map(({ bytes }, index) => ageToKeep(ages[index] ?? [], bytes / 2) ?? null),
      ...this.#gone(),
    };
  }

  #gone(): Pick<Totals, 'goneKeys' | 'goneBytes'> {
    const gone = [...this.#reports.values()].flatMap(({ measured }) => measured ?? []);
    return {
      goneKeys: gone.reduce((sum, { goneKeys }) => sum + goneKeys, 0),
      goneBytes: gone.reduce((sum, { goneBytes }) => sum + goneBytes, 0),
    };
  }

  #noteOld(record: ClusterRecord): void {
    const { node, caches } = this.#options;
    const totals = this.#totals(record);
    if (totals === undefined) return;
    this.#oldMs = new Map(
      caches.settings.caches.flatMap(({ prefix }, index) => {
        const ageMs = totals.halfAgeMs[index] ?? undefined;
        if (ageMs === undefined) return [];
        return caches.cuts
          .namesIn(prefix)
          .map((name): [string, number] => [name, node.timestampNow() - ageMs]);
      }),
    );
  }

  async #iterate(): Promise<number> {
    const { node, caches } = this.#options;
    const limits = caches.settings.caches;
    const isUsed = limits.length > 0 || caches.settings.setAtMs > 0 || caches.cuts.all.length > 0;
    if (!node.supportsTransactions || !isUsed) return idleMs;
    await caches.raise([...this.#cutsOfGroups(), ...limits.map(({ prefix }) => ({ prefix, cutMs: 0 }))]);
    const { record } = node.members;
    const measure = await caches.measure(
      limits.map(({ prefix }) => prefix),
      this.#counted(record),
      node.timestampNow(),
    );
    const { atMs, ages, ...others } = measure;
    const measured = {
      ...others,
      version: record.version,
      agoMs: Math.max(0, node.timestampNow() - atMs),
      ages: ages.map((each) => each ?? null),
    };
    await this.#report(record, measured);
    this.#noteOld(record);
    const isAlone = record.regions === undefined;
    if (isAlone && this.#up(record)[0] === node.id && (await this.#trim(record))) return 0;
    return Math.max(this.#restMs(), measure.tookMs / measuringShare);
  }

  /** The members that this node considers up, in the order of the cluster record. */
  #up({ members }: ClusterRecord): readonly string[] {
    const { node } = this.#options;
    const up = new Set<string>(node.peers().flatMap((peer) => (peer.up ? [peer.id] : [])));
    return members.map(({ id }) => id).filter((id) => id === node.id || up.has(id));
  }

  /** The partitions that this node measures: those for which it is the first live replica. */
  #counted(record: ClusterRecord): ReadonlySet<number> {
    const up = new Set(this.#up(record));
    const isOwn = (owners: readonly string[]): boolean =>
      owners.find((owner) => up.has(owner)) === this.#options.node.id;
    return new Set(record.owners.flatMap((owners, partition) => (isOwn(owners) ? [partition] : [])));
  }

  /**
   * Returns cutoffs that exempt key groups from eviction. A key group stores all keys under its prefix as one value, which belongs to no
   * cache.
   */
  #cutsOfGroups(): readonly CacheCut[] {
    const { node, caches } = this.#options;
    const { settings } = caches;
    return node.members.settings.groups
      .filter((group) => group !== '{}' && settings.caches.some(({ prefix }) => group.startsWith(prefix)))
      .map((prefix) => {
        const known = caches.cuts.all.find((cut) => cut.prefix === prefix);
        const cutMs = known?.cutMs ?? caches.cutFor(keyBytes(new TextEncoder().encode(prefix))) ?? 0;
        return { prefix, cutMs, isApart: true };
      });
  }

  /**
   * Sends this node's report. The first live member broadcasts its report. Any other node sends its report to the first live member, and to
   * the nodes from which it receives reports.
   */
  async #report(record: ClusterRecord, measured: NonNullable<Report['measured']>): Promise<void> {
    const { node, caches, clock } = this.#options;
    const [reportsTo = node.id] = this.#up(record);
    // Record this node's own measurement first, so that the totals include it.
    this.#hear({ node: node.id, settings: caches.settings, cuts: [], measured });
    const sinceMs = clock.monotonicNow() - reportMsMax;
    const reporters = [...this.#reports.values()].filter(
      (each) => each.reportsTo === node.id && each.atMs > sinceMs,
    );
    // compat(level 4): each node computes the totals itself, so reports are broadcast.
    const isToAll = reportsTo === node.id || record.level < levelFor.cacheTotals;
    const to = isToAll ? undefined : new Set([reportsTo, ...reporters.map((each) => each.node)]);
    await this.#publish({ measured, reportsTo, totals: this.#totals(record) }, to);
  }

  async #publish(news: Partial<Report>, to?: ReadonlySet<string>): Promise<void> {
    const { node, caches } = this.#options;
    const report: Report = { node: node.id, settings: caches.settings, cuts: caches.cuts.all, ...news };
    const content = new TextEncoder().encode(JSON.stringify(report));
    // This node receives its own report too.
    await node.messages.publish({ channel, content, isSharded: false, isForNodes: true }, to);
  }

  #hear(report: Report): void {
    const { node, caches, clock, observer } = this.#options;
    const atMs = clock.monotonicNow();
    if (report.measured !== undefined)
      this.#reports.set(report.node, { ...report, atMs, atTimestampMs: node.timestampNow() });
    if (report.node === node.id || !node.supportsTransactions) return;
    const latestMs = node.timestampNow() - this.#youngestMs / 2;
    const cuts = report.cuts.filter(({ cutMs }) => cutMs <= latestMs);
    if (cuts.length < report.cuts.length) observer.count('caches.cuts-refused');
    const isNews = caches.cuts.higher(cuts).some(({ cutMs }) => cutMs > 0);
    Promise.all([caches.follow(report.settings), caches.raise(cuts)]).then(
      // Run the next iteration immediately, so that all replicas evict the keys at the same time.
      () => isNews && this.#task.wake(),
      (error: unknown) => {
        const message = `the cache settings and eviction cutoffs can't be saved: ${errorMessageOf(error)}`;
        observer.log('warn', 'caches.not-saved', message);
      },
    );
  }

  /** The minimum age for eviction. Younger values may still be in flight, or a running consensus round may depend on them. */
  get #youngestMs(): number {
    const { requestTimeoutMs, clockSkewMsMax } = this.#options.timing;
    return 3 * requestTimeoutMs * this.#timestampRate + 2 * clockSkewMsMax;
  }

  /** The rate at which timestamps advance, as a fraction of real time. */
  get #timestampRate(): number {
    const { node } = this.#options;
    return node.timestampNow() - node.wallNow() > aheadMsMin ? futureRate : 1;
  }

  /** Returns one report per live member; undefined unless every such member has sent a report that arrived after `afterMs`. */
  #reportsOf(record: ClusterRecord, afterMs: number): readonly Heard[] | undefined {
    const reports = this.#up(record).map((id) => this.#reports.get(id));
    return reports.every(this.#isCurrent(record, afterMs)) ? reports : undefined;
  }

  /** Returns a predicate that accepts a report if it arrived after `afterMs` and matches the current cluster record and settings. */
  #isCurrent(record: ClusterRecord, afterMs: number): (report: Heard | undefined) => report is Heard {
    const { caches, clock } = this.#options;
    const settings = JSON.stringify(caches.settings);
    const sinceMs = Math.max(afterMs, clock.monotonicNow() - reportMsMax);
    return (report): report is Heard =>
      report !== undefined &&
      report.atMs > sinceMs &&
      report.measured?.version === record.version &&
      JSON.stringify(report.settings) === settings;
  }

  /** The cluster-wide histogram of a cache's bytes by age; undefined until all nodes have identified the cache's keys. */
  #agesOf(reports: readonly Heard[], index: number): readonly AgePiece[] | undefined {
    const [nowMs, timestampMs] = [this.#options.clock.monotonicNow(), this.#options.node.timestampNow()];
    const told = reports.flatMap(({ measured, atMs, atTimestampMs }) => {
      const pieces = measured?.ages[index] ?? undefined;
      if (measured === undefined || pieces === undefined) return [];
      // While timestamps are ahead of the wall clock, they advance more slowly than real time.
      const agoMs = measured.agoMs + Math.min(nowMs - atMs, Math.max(0, timestampMs - atTimestampMs));
      return [pieces.map(([ageMs, bytes]): AgePiece => [ageMs + agoMs, bytes])];
    });
    return told.length === reports.length ? joinedPieces(told) : undefined;
  }

  /** Raises the cutoffs of caches that are too large. Resolves to true if any cutoff was raised. */
  async #trim(record: ClusterRecord): Promise<boolean> {
    const { node, caches, clock, observer } = this.#options;
    const reports = this.#reportsOf(record, this.#trimmedAtMs);
    const up = new Set(this.#up(record));
    const { r } = node.ring().quorum;
    // Every read quorum must include a replica that knows the cutoff.
    const isEnough = record.owners.every(
      (owners) => owners.filter((owner) => up.has(owner)).length > owners.length - r,
    );
    if (reports === undefined || !isEnough) return false;
    const cuts = caches.settings.caches.flatMap(({ prefix, bytes }, index) => {
      const ages = this.#agesOf(reports, index);
      if (ages === undefined) return [];
      const total = bytesOfPieces(ages);
      const grown = total - (this.#left.get(prefix) ?? total);
      const room = bytes - Math.min(Math.max(0, grown), bytes * growthShareMax);
      const ageMs = ageToKeep(ages, room);
      if (ageMs === undefined) {
        this.#left.set(prefix, total);
        return [];
      }
      const keptMs = Math.max(ageMs, this.#youngestMs);
      this.#left.set(prefix, bytesOfPieces(ages.filter(([each]) => each < keptMs)));
      return [{ prefix, cutMs: Math.floor(node.timestampNow() - keptMs) }];
    });
    const higher = caches.cuts.higher(cuts);
    if (higher.length === 0) return false;
    // Publish and apply the new cutoffs concurrently, because reads of the evicted keys wait while only some replicas know the cutoff.
    await Promise.all([this.#publish({ cuts: [...caches.cuts.all, ...higher] }), caches.raise(higher)]);
    this.#trimmedAtMs = clock.monotonicNow();
    observer.count('caches.trimmed', higher.length);
    return true;
  }

  /** The delay before the next check. A cache that is nearly full is checked every second. */
  #restMs(): number {
    const room = this.status().caches.map(({ bytes, usedBytes = bytes }) => bytes - usedBytes);
    return Math.min(intervalMs.max, Math.max(intervalMs.min, Math.min(...room, Infinity) / grownBytesPerMs));
  }
}
