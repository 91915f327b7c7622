/**
 * Keeps caches within their size. The members agree on a time, the cut, and all of them drop the keys that were last
 * used before it (docs/decisions/0044-a-cache-forgets-by-one-time.md).
 *
 * Every second, each node reports to the first member that is up: the bytes that the caches take in its partitions, by age, and its
 * cuts. A partition is counted by the first of its owners that is up. That member adds the reports up, raises the cuts of caches that
 * are too large, and sends cuts and totals to all. A node that is cut off from it gets them from the one that it reports to. The
 * greatest cut that any node has told counts, so any number of nodes may trim.
 *
 * Ages and cuts are on the scale of timestamps, which continues from the latest one after all clocks were set back.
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
import { aheadRate } from '../peers/node-clock.ts';
import type { CachesApi, CachesStatus } from './caches-api.ts';

export interface CacheTrimmerOptions {
  readonly node: Pick<
    NodeApi,
    'id' | 'members' | 'peers' | 'messages' | 'wallNow' | 'timestampNow' | 'takesSteps' | 'ring'
  >;
  readonly caches: StoreCaches;
  readonly timing: Timing;
  readonly clock: Clock;
  readonly observer: Observer;
}

/** The caches of the whole cluster, in the order of the settings. Null stands for a figure that is unknown. */
interface Totals {
  readonly usedBytes: readonly (number | null)[];
  /** The age at which the older half of each cache begins; null if it is less than half full. */
  readonly halfAgeMs: readonly (number | null)[];
  readonly goneKeys: number;
  readonly goneBytes: number;
}

interface Report {
  readonly node: string;
  /** The member that this node takes for the first one that is up. */
  readonly reportsTo?: string | undefined;
  readonly totals?: Totals | undefined;
  readonly settings: CacheSettings;
  readonly cuts: readonly CacheCut[];
  readonly measured?: Omit<CacheMeasure, 'atMs' | 'ages'> & {
    /** Version of the cluster record by which its partitions were counted. */
    readonly version: number;
    readonly agoMs: number;
    /** Null for a cache whose keys the node is still looking for. */
    readonly ages: readonly (readonly AgePiece[] | null)[];
  };
}

interface Heard extends Report {
  /** In monotonic time, and on the scale of timestamps. */
  readonly atMs: number;
  readonly atTimestampMs: number;
}

const channel = new TextEncoder().encode('caches');
const idleMs = 1_000;
const roundMs = { min: 1_000, max: 5_000 };
/** More than clients write in a millisecond. A cache can't fill up within its free bytes divided by this. */
const grownBytesPerMs = 200_000;
/** Measuring may take this share of a node's time. */
const measuringShare = 0.05;
/** The greatest share of a cache that is kept free for its growth until the next round. */
const growthShareMax = 0.1;
/** Timestamps further ahead than this are from clocks that were set back, and advance at `aheadRate`. */
const aheadMsMin = 60_000;
/** How long a report counts. */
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
  /** The bytes of each cache after its last trim. */
  readonly #left = new Map<string, number>();
  #trimmedAtMs = Number.NEGATIVE_INFINITY;
  /** When the older half of each cache begins, by the names of its prefixes. */
  #oldMs: ReadonlyMap<string, number> = new Map();

  constructor(options: CacheTrimmerOptions) {
    this.#options = options;
    const { clock, observer } = options;
    const step = (): Promise<number> => this.#step();
    this.#task = new BackgroundTask({ name: 'caches', clock, observer, step, pauseAfterErrorMs: idleMs });
  }

  /** `founding` are the caches of the nodes file, which count until a command says otherwise. */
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

  /** The cut of the cache that a key is in; undefined if it is in none. */
  cutFor(key: KeyBytes): number | undefined {
    return this.#options.caches.cutFor(key);
  }

  /** Sets the caches of the whole cluster. Throws `BAD_REQUEST` if they are not possible. */
  async set(limits: readonly CacheLimit[]): Promise<void> {
    const { node, caches } = this.#options;
    const problem = problemWithCaches(limits, node.members.settings);
    if (problem !== undefined) throw badRequest(`these can't be the caches: ${problem}`);
    if (node.members.record.regions !== undefined) {
      throw badRequest(
        'there can be no caches while there are two regions: the other one would keep what goes here',
      );
    }
    if (!node.takesSteps) {
      const message =
        'caches can be set once all members run this version and the upgrade has ended: "mini-dynamo members" says what ' +
        'it waits for';
      throw new StoreError('BAD_REQUEST', message, { retryable: true });
    }
    const setAtMs = Math.max(Math.ceil(node.timestampNow()), caches.settings.setAtMs + 1);
    await caches.follow({ caches: limits, setAtMs });
    await this.#publish({});
    this.#task.nudge();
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

  /**
   * Values that were written before this time are in the older half of their cache; 0 if that is less than half full.
   */
  oldBefore(key: KeyBytes): number {
    return this.#oldMs.size === 0 ? 0 : (this.#oldMs.get(this.#options.caches.cuts.nameOf(key)) ?? 0);
  }

  /** Whether some cache is more than half full. */
  get hasOldValues(): boolean {
    return this.#oldMs.size > 0;
  }

  /** From the reports of all members if they come here, or else from the member that this node reports to. */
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

  async #step(): Promise<number> {
    const { node, caches } = this.#options;
    const limits = caches.settings.caches;
    const isUsed = limits.length > 0 || caches.settings.setAtMs > 0 || caches.cuts.all.length > 0;
    if (!node.takesSteps || !isUsed) return idleMs;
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

  /** The members that this node takes to be up, in the order of the record. */
  #up({ members }: ClusterRecord): readonly string[] {
    const { node } = this.#options;
    const up = new Set<string>(node.peers().flatMap((peer) => (peer.up ? [peer.id] : [])));
    return members.map(({ id }) => id).filter((id) => id === node.id || up.has(id));
  }

  /** The partitions that this node counts. */
  #counted(record: ClusterRecord): ReadonlySet<number> {
    const up = new Set(this.#up(record));
    const isOwn = (owners: readonly string[]): boolean =>
      owners.find((owner) => up.has(owner)) === this.#options.node.id;
    return new Set(record.owners.flatMap((owners, partition) => (isOwn(owners) ? [partition] : [])));
  }

  /** A group that is named by the beginning of its keys is one value, and stays: its keys do not belong to a cache. */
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

  /** The first member that is up reports to all. Any other reports to that one, and to those that report to it. */
  async #report(record: ClusterRecord, measured: NonNullable<Report['measured']>): Promise<void> {
    const { node, caches, clock } = this.#options;
    const [reportsTo = node.id] = this.#up(record);
    // The totals include this measurement.
    this.#hear({ node: node.id, settings: caches.settings, cuts: [], measured });
    const sinceMs = clock.monotonicNow() - reportMsMax;
    const reporters = [...this.#reports.values()].filter(
      (each) => each.reportsTo === node.id && each.atMs > sinceMs,
    );
    // compat(level 4): each node adds up all reports.
    const isToAll = reportsTo === node.id || record.level < levelFor.cacheTotals;
    const to = isToAll ? undefined : new Set([reportsTo, ...reporters.map((each) => each.node)]);
    await this.#publish({ measured, reportsTo, totals: this.#totals(record) }, to);
  }

  async #publish(news: Partial<Report>, to?: ReadonlySet<string>): Promise<void> {
    const { node, caches } = this.#options;
    const report: Report = { node: node.id, settings: caches.settings, cuts: caches.cuts.all, ...news };
    const content = new TextEncoder().encode(JSON.stringify(report));
    // This node hears it like all others.
    await node.messages.publish({ channel, content, isSharded: false, isForNodes: true }, to);
  }

  #hear(report: Report): void {
    const { node, caches, clock, observer } = this.#options;
    const atMs = clock.monotonicNow();
    if (report.measured !== undefined)
      this.#reports.set(report.node, { ...report, atMs, atTimestampMs: node.timestampNow() });
    if (report.node === node.id || !node.takesSteps) return;
    const latestMs = node.timestampNow() - this.#youngestMs / 2;
    const cuts = report.cuts.filter(({ cutMs }) => cutMs <= latestMs);
    if (cuts.length < report.cuts.length) observer.count('caches.cuts-refused');
    const isNews = caches.cuts.higher(cuts).some(({ cutMs }) => cutMs > 0);
    Promise.all([caches.follow(report.settings), caches.raise(cuts)]).then(
      // The next step begins at once, so that all owners forget the keys at the same time.
      () => isNews && this.#task.nudge(),
      (error: unknown) => {
        const message = `what the members agree on for caches can't be noted: ${errorMessageOf(error)}`;
        observer.log('warn', 'caches.not-saved', message);
      },
    );
  }

  /** Values that are younger than this always stay: they may still be on their way, or rest on a claim. */
  get #youngestMs(): number {
    const { requestTimeoutMs, clockSkewMsMax } = this.#options.timing;
    return 3 * requestTimeoutMs * this.#timestampRate + 2 * clockSkewMsMax;
  }

  /** How far timestamps advance in a millisecond. */
  get #timestampRate(): number {
    const { node } = this.#options;
    return node.timestampNow() - node.wallNow() > aheadMsMin ? aheadRate : 1;
  }

  /** The reports of all members that are up, heard after a time; undefined if one is missing. */
  #reportsOf(record: ClusterRecord, afterMs: number): readonly Heard[] | undefined {
    const reports = this.#up(record).map((id) => this.#reports.get(id));
    return reports.every(this.#isCurrent(record, afterMs)) ? reports : undefined;
  }

  /** Returns a test for reports that were heard after a time, and have the present members and settings. */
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

  /** The bytes of a cache in the cluster, by age; undefined until all nodes know its keys. */
  #agesOf(reports: readonly Heard[], index: number): readonly AgePiece[] | undefined {
    const [nowMs, timestampMs] = [this.#options.clock.monotonicNow(), this.#options.node.timestampNow()];
    const told = reports.flatMap(({ measured, atMs, atTimestampMs }) => {
      const pieces = measured?.ages[index] ?? undefined;
      if (measured === undefined || pieces === undefined) return [];
      // Timestamps that lie ahead advance more slowly than time.
      const agoMs = measured.agoMs + Math.min(nowMs - atMs, Math.max(0, timestampMs - atTimestampMs));
      return [pieces.map(([ageMs, bytes]): AgePiece => [ageMs + agoMs, bytes])];
    });
    return told.length === reports.length ? joinedPieces(told) : undefined;
  }

  /** Raises the cuts of caches that are too large. Returns whether there were any. */
  async #trim(record: ClusterRecord): Promise<boolean> {
    const { node, caches, clock, observer } = this.#options;
    const reports = this.#reportsOf(record, this.#trimmedAtMs);
    const up = new Set(this.#up(record));
    const { r } = node.ring().quorum;
    // Every read must meet an owner that knows of the cut.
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
    // Reads of these keys wait while only some owners know the new cut, so all of them learn it at once.
    await Promise.all([this.#publish({ cuts: [...caches.cuts.all, ...higher] }), caches.raise(higher)]);
    this.#trimmedAtMs = clock.monotonicNow();
    observer.count('caches.trimmed', higher.length);
    return true;
  }

  /** The pause before the next round. A cache that is nearly full is looked at every second. */
  #restMs(): number {
    const room = this.status().caches.map(({ bytes, usedBytes = bytes }) => bytes - usedBytes);
    return Math.min(roundMs.max, Math.max(roundMs.min, Math.min(...room, Infinity) / grownBytesPerMs));
  }
}
