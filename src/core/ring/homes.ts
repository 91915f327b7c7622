/**
 * Maps a key to its home region: the region that executes the key's atomic updates. Active-active keys, which every region may write, have
 * no home region (regions.ts).
 *
 * A node's store and request handlers share one `Homes` instance. The mapping changes only between configuration epochs, while no request
 * is in flight.
 */

import type { NodeId } from '../config.ts';
import { nodeOfActor } from '../record/dot.ts';
import { beginsWith, type KeyBytes } from '../record/key-bytes.ts';
import type { StoredRecord } from '../record/record.ts';
import { isInternalKey, parseLedgerNode } from '../transactions/ledger.ts';
import { anyRegion, isReconcilingIn } from './prefix-homes.ts';
import type { PrefixHome, Regions } from './regions.ts';

export type Home =
  /** This region is the key's home region. In a single-region cluster, this applies to every key. */
  | { readonly kind: 'here' }
  /** Another region is the key's home region, so this region never originates a write to the key. */
  | { readonly kind: 'away'; readonly region: string }
  /** Active-active: each region accepts blind (unconditional) writes independently. Atomic updates are not supported. */
  | { readonly kind: 'free' }
  /**
   * The key is moving to another home region, and briefly has none. `isEnding` is true while the key's replicas in this region are still
   * finishing in-flight updates.
   */
  | { readonly kind: 'moving'; readonly isEnding: boolean };

const here: Home = { kind: 'here' };
const free: Home = { kind: 'free' };
const ending: Home = { kind: 'moving', isEnding: true };
const moving: Home = { kind: 'moving', isEnding: false };

type EntryHome = Pick<PrefixHome, 'sinceMs' | 'hadUpToMs' | 'isReconciling'> & {
  readonly prefix: Uint8Array;
  readonly home: Home;
};

/** A version that the former home region wrote, and had not replicated when this region became the key's home region. */
export interface LateVersion {
  /** The wall-clock time (ms) at which this region became the key's home region. */
  readonly sinceMs: number;
  /**
   * Whether the version belongs to a multi-key transaction. The transaction's other keys may have changed in this region, so all of its
   * writes are rejected.
   */
  readonly isPartOfTransaction: boolean;
  /**
   * Whether the version is older than `sinceMs`, and may be merged like any other. It then needs a consensus round only if this region has
   * since rewritten an older value under a higher ballot.
   */
  readonly isMergeable: boolean;
}

export class Homes {
  #regions: Regions | undefined;
  /** The ids of all nodes of this region that may have written data, including former members. */
  #ownNodes: ReadonlySet<string> = new Set();
  /** The home region of keys that match no entry in `#prefixes`. */
  #ofOthers: Home = here;
  /** The prefixes that have their own home region, longest first. */
  #prefixes: readonly EntryHome[] = [];
  #mustClearPromises = false;
  /**
   * Whether keys are moving from this region to another. If so, all acknowledged updates must reach this region's replicas, from which the
   * new home region will fetch them.
   */
  isGivingKeys = false;
  #hasToFetch = false;
  /** Whether this region has taken over keys by force, and has yet to fetch the former home region's last writes. */
  isReconciling = false;
  /** For each region that is handing keys over to this region, an upper bound on the timestamps of its updates to those keys. */
  formerHomes: ReadonlyMap<string, number> = new Map();

  /** Applies a new multi-region configuration. `members` are the members of this region, including removed members. */
  follow(regions: Regions | undefined, members: readonly NodeId[] = []): void {
    this.#regions = regions;
    this.#ownNodes = new Set([...members, ...(regions?.formerNodes ?? [])]);
    const homes = regions?.homes ?? [];
    const others = homes.find(({ prefix }) => prefix === '');
    this.#ofOthers = regions === undefined ? here : homeIn(regions, regions.home);
    if (regions !== undefined && others !== undefined && others.home !== anyRegion) {
      this.#ofOthers = presentHome(regions, others);
    }
    const encoder = new TextEncoder();
    this.#prefixes = homes
      .map((entry): EntryHome => ({
        ...entry,
        prefix: encoder.encode(entry.prefix),
        home: regions === undefined ? here : presentHome(regions, entry),
      }))
      .toSorted((left, right) => right.prefix.length - left.prefix.length);
    this.#mustClearPromises = this.#prefixes.some(({ home }) => home === ending);
    this.isGivingKeys = homes.some(
      ({ state, home, from }) => state === 'ending' && home !== anyRegion && from === regions?.here,
    );
    const coming = homes.filter(
      ({ state, home, from }) => state === 'filling' && home === regions?.here && from !== home,
    );
    this.formerHomes = new Map(
      coming.map(({ from }) => [from, Math.max(...coming.map(({ sinceMs }) => sinceMs))]),
    );
    this.isReconciling = regions !== undefined && homes.some((entry) => isReconcilingIn(entry, regions.here));
    this.#hasToFetch = coming.length > 0 || this.isReconciling;
  }

  /** Returns the home region of a stored record. A key group is stored as one record, so all its keys share a home region. */
  of(key: KeyBytes): Home {
    const regions = this.#regions;
    // Return early: this is a hot path, and most clusters have a single region.
    if (regions === undefined) return here;
    const node = parseLedgerNode(key);
    // A ledger is the internal key that stores one node's transaction records. Its home region is that node's region.
    if (node !== undefined) {
      const other = regions.others.find(({ nodes }) => nodes.some(({ id }) => id === node));
      return other === undefined ? here : { kind: 'away', region: other.name };
    }
    const home = this.#entryOf(key)?.home ?? this.#ofOthers;
    return home === free && isInternalKey(key) ? this.#ofOthers : home;
  }

  #entryOf(key: KeyBytes): EntryHome | undefined {
    return this.#prefixes.find(({ prefix }) => beginsWith(key, prefix));
  }

  /**
   * Detects a late version: one that another region wrote before learning that this region had become the key's home region. Returns
   * undefined for any other version.
   */
  lateVersion(
    version: KeyBytes & Pick<StoredRecord, 'wallMs' | 'actor' | 'isIntent' | 'history' | 'counter'>,
  ): LateVersion | undefined {
    if (this.#prefixes.length === 0 || this.of(version) !== here || isInternalKey(version)) return undefined;
    const entry = this.#entryOf(version);
    // A version can be late if any node outside this region wrote it, even an unknown node. Such a node may have joined and left the other
    // region during a network partition.
    if (entry === undefined || this.#ownNodes.has(nodeOfActor(version.actor))) return undefined;
    const { sinceMs, hadUpToMs = sinceMs } = entry;
    const isPartOfTransaction =
      version.isIntent || (version.history?.lastTransaction?.wallMs ?? 0) > hadUpToMs;
    const isLate = version.wallMs > sinceMs || (isPartOfTransaction && entry.hadUpToMs !== undefined);
    const mayBeHidden = entry.isReconciling === true && version.wallMs > hadUpToMs;
    return isLate || mayBeHidden ? { sinceMs, isPartOfTransaction, isMergeable: !isLate } : undefined;
  }

  /** Whether another region has taken over the key by force, and has yet to fetch this region's version of it. */
  awaitsReconciliation(key: KeyBytes): boolean {
    return this.of(key) === moving && this.#entryOf(key)?.isReconciling === true;
  }

  /** Whether the replicas in this region run consensus for the key, and so must retain their Paxos promises for it. */
  isAgreedHere(key: KeyBytes): boolean {
    const home = this.of(key);
    return home === here || home === ending;
  }

  /** Whether this node still has work to do before keys can change their home region. */
  get isBusy(): boolean {
    return this.#mustClearPromises || this.#hasToFetch;
  }

  /** Whether this node may still hold Paxos promises for keys that are moving to another region. */
  get mustClearPromises(): boolean {
    return this.#mustClearPromises;
  }

  /** Records that this node has resolved all Paxos promises for keys that are moving to another region. */
  onPromisesCleared(): void {
    this.#mustClearPromises = false;
  }

  /** Whether this node may still lack versions of keys that are moving here. */
  get hasToFetch(): boolean {
    return this.#hasToFetch;
  }

  /** Records that this node has fetched all versions from enough replicas in the former home regions. */
  hasFetched(): void {
    this.#hasToFetch = false;
  }

  /** The default home region, if it is another region; undefined if it is this region. */
  get away(): string | undefined {
    return this.#ofOthers.kind === 'away' ? this.#ofOthers.region : undefined;
  }
}

function presentHome(regions: Regions, entry: PrefixHome): Home {
  if (entry.isReconciling === true && entry.home !== regions.here) return moving;
  if (entry.state === 'open') return homeIn(regions, entry.home);
  return entry.state === 'ending' && entry.from === regions.here ? ending : moving;
}

function homeIn({ here: name }: Regions, home: string): Home {
  if (home === anyRegion) return free;
  return home === name ? here : { kind: 'away', region: home };
}
