/**
 * Maps a key to its home region, which runs the key's atomic updates. Active-active keys have no home region (regions.ts).
 *
 * The store and the request handlers of a node share one instance. It changes only between configuration epochs, while no request is
 * in flight.
 */

import type { NodeId } from '../config.ts';
import { nodeOfActor } from '../record/dot.ts';
import { beginsWith, type KeyBytes } from '../record/key-bytes.ts';
import type { StoredRecord } from '../record/record.ts';
import { isOfStore, ledgerNodeOf } from '../transactions/ledger.ts';
import { anyRegion } from './prefix-homes.ts';
import type { PrefixHome, Regions } from './regions.ts';

export type Home =
  /** This region is the home region, as for all keys of a single-region cluster. */
  | { readonly kind: 'here' }
  /** Another region is the home region, and this region creates no versions of the key. */
  | { readonly kind: 'away'; readonly region: string }
  /** Active-active: each region accepts plain writes independently. Atomic updates are impossible. */
  | { readonly kind: 'free' }
  /**
   * The key is moving to another home region, and briefly has none. `isEnding`: its replicas here are still finishing updates in flight.
   */
  | { readonly kind: 'moving'; readonly isEnding: boolean };

const here: Home = { kind: 'here' };
const free: Home = { kind: 'free' };
const ending: Home = { kind: 'moving', isEnding: true };
const moving: Home = { kind: 'moving', isEnding: false };

type EntryHome = Pick<PrefixHome, 'sinceMs' | 'hadUpToMs'> & {
  readonly prefix: Uint8Array;
  readonly home: Home;
};

export interface LateVersion {
  /** Wall milliseconds at which this region became the key's home region. */
  readonly sinceMs: number;
  /** The version belongs to a multi-key transaction, whose other keys may have changed here. So no part of the transaction is accepted. */
  readonly isPartOfTransaction: boolean;
}

export class Homes {
  #regions: Regions | undefined;
  /** All nodes that may have written in this region. */
  #ownNodes: ReadonlySet<string> = new Set();
  /** The home region of all keys that match none of the prefixes. */
  #ofOthers: Home = here;
  /** In order of length, longest first. */
  #prefixes: readonly EntryHome[] = [];
  #mustClearPromises = false;
  /** Whether keys are moving from here to another region, which must find all acknowledged updates on the replicas here. */
  isGivingKeys = false;
  #hasToFetch = false;
  /** Regions whose keys are moving here, each with an upper bound on the timestamps of its updates to these keys. */
  formerHomes: ReadonlyMap<string, number> = new Map();

  /** `members` are the members of this region, including removed ones. */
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
    this.#hasToFetch = coming.length > 0;
  }

  /** The home region of a stored record. A key group is stored as one record, so all its keys have that record's home region. */
  of(key: KeyBytes): Home {
    const regions = this.#regions;
    // A hot path, and most clusters have a single region.
    if (regions === undefined) return here;
    const node = ledgerNodeOf(key);
    // A ledger (the key with a node's transaction records) has its home in that node's region.
    if (node !== undefined) {
      const other = regions.others.find(({ nodes }) => nodes.some(({ id }) => id === node));
      return other === undefined ? here : { kind: 'away', region: other.name };
    }
    const home = this.#entryOf(key)?.home ?? this.#ofOthers;
    return home === free && isOfStore(key) ? this.#ofOthers : home;
  }

  #entryOf(key: KeyBytes): EntryHome | undefined {
    return this.#prefixes.find(({ prefix }) => beginsWith(key, prefix));
  }

  /**
   * Detects a late version: one that another region wrote before it learned that the key's home region
   * had moved here. Undefined for any other version.
   */
  lateVersion(
    version: KeyBytes & Pick<StoredRecord, 'wallMs' | 'actor' | 'isIntent' | 'history' | 'counter'>,
  ): LateVersion | undefined {
    if (this.#prefixes.length === 0 || this.of(version) !== here || isOfStore(version)) return undefined;
    const entry = this.#entryOf(version);
    // Every writer from outside this region counts, even an unknown node: it may have joined and left the other region during a
    // network partition.
    if (entry === undefined || this.#ownNodes.has(nodeOfActor(version.actor))) return undefined;
    const { sinceMs, hadUpToMs = sinceMs } = entry;
    const isPartOfTransaction =
      version.isIntent || (version.history?.lastTransaction?.wallMs ?? 0) > hadUpToMs;
    const isLate = version.wallMs > sinceMs || (isPartOfTransaction && entry.hadUpToMs !== undefined);
    return isLate ? { sinceMs, isPartOfTransaction } : undefined;
  }

  /** Whether the replicas in this region run consensus for a key, and so must keep their promises for it. */
  isAgreedHere(key: KeyBytes): boolean {
    const home = this.of(key);
    return home === here || home === ending;
  }

  /** Whether this node still has work to do before keys can change their home region. */
  get isBusy(): boolean {
    return this.#mustClearPromises || this.#hasToFetch;
  }

  /** Whether this node may still hold promises for keys that are moving away. */
  get mustClearPromises(): boolean {
    return this.#mustClearPromises;
  }

  /** Notes that this node has resolved all promises for keys that are moving away. */
  onPromisesCleared(): void {
    this.#mustClearPromises = false;
  }

  /** Whether this node may still lack versions of keys that are moving here. */
  get hasToFetch(): boolean {
    return this.#hasToFetch;
  }

  /** Notes that this node has fetched all versions from enough replicas in the former home regions. */
  hasFetched(): void {
    this.#hasToFetch = false;
  }

  /** The default home region, if it is another region; undefined if it is this region. */
  get away(): string | undefined {
    return this.#ofOthers.kind === 'away' ? this.#ofOthers.region : undefined;
  }
}

function presentHome(regions: Regions, entry: PrefixHome): Home {
  if (entry.state === 'open') return homeIn(regions, entry.home);
  return entry.state === 'ending' && entry.from === regions.here ? ending : moving;
}

function homeIn({ here: name }: Regions, home: string): Home {
  if (home === anyRegion) return free;
  return home === name ? here : { kind: 'away', region: home };
}
