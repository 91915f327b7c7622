/**
 * Tells where changes of a key are decided: by its owners here, or in another region that is its home. No region decides on free
 * keys (regions.ts).
 *
 * The store and the requests of a node share one instance. It changes between two tenures (replica/tenure.ts), while no request
 * is under way.
 */

import type { NodeId } from '../config.ts';
import { nodeOfActor } from '../record/dot.ts';
import { beginsWith, type KeyBytes } from '../record/key-bytes.ts';
import type { StoredRecord } from '../record/record.ts';
import { isOfStore, ledgerNodeOf } from '../steps/ledger.ts';
import { anyRegion } from './prefix-homes.ts';
import type { PrefixHome, Regions } from './regions.ts';

export type Home =
  /** The key's owners in this region decide, as for all keys of a cluster without other regions. */
  | { readonly kind: 'here' }
  /** Another region decides, and this one makes no version of the key. */
  | { readonly kind: 'away'; readonly region: string }
  /** Each region takes plain writes by itself. Changes that depend on the held value are impossible. */
  | { readonly kind: 'free' }
  /**
   * The key gets another home, and no region decides for a moment. `isEnding`: its owners here still end the changes that they
   * had begun.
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
  /** Wall milliseconds at which the key came here. */
  readonly sinceMs: number;
  /**
   * The version belongs to a step over several keys, and other keys of the step may have changed here. So no
   * part of the step is accepted.
   */
  readonly isPartOfStep: boolean;
}

export class Homes {
  #regions: Regions | undefined;
  /** All nodes that may have written in this region. */
  #ownNodes: ReadonlySet<string> = new Set();
  /** The home of all keys outside the prefixes. */
  #ofOthers: Home = here;
  /** In order of length, longest first. */
  #prefixes: readonly EntryHome[] = [];
  #hasToEnd = false;
  /** Whether keys move from here to another region, which must find all acknowledged changes at the owners. */
  isGivingKeys = false;
  #hasToFetch = false;
  /** Regions whose keys come here, each with the latest stamp of these keys. */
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
    this.#hasToEnd = this.#prefixes.some(({ home }) => home === ending);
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

  /** The home of a record. A key of a group has the home of the record that holds its group. */
  of(key: KeyBytes): Home {
    const regions = this.#regions;
    // Every record and request comes here, and most clusters are the only region.
    if (regions === undefined) return here;
    const node = ledgerNodeOf(key);
    // The ledgers of a node belong to the steps of its region.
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
   * Recognises a version that another region has written for a key with its home here, before it heard of this home. Undefined
   * for any other version.
   */
  lateVersion(
    version: KeyBytes & Pick<StoredRecord, 'wallMs' | 'actor' | 'isOpen' | 'history' | 'counter'>,
  ): LateVersion | undefined {
    if (this.#prefixes.length === 0 || this.of(version) !== here || isOfStore(version)) return undefined;
    const entry = this.#entryOf(version);
    // Any writer from outside this region counts, even an unknown one: it may have come and gone while its region was
    // cut off.
    if (entry === undefined || this.#ownNodes.has(nodeOfActor(version.actor))) return undefined;
    const { sinceMs, hadUpToMs = sinceMs } = entry;
    const isPartOfStep = version.isOpen || (version.history?.lastTransaction?.wallMs ?? 0) > hadUpToMs;
    const isLate = version.wallMs > sinceMs || (isPartOfStep && entry.hadUpToMs !== undefined);
    return isLate ? { sinceMs, isPartOfStep } : undefined;
  }

  /** Whether the owners here agree on changes of a key, and have to keep their promises for it. */
  isAgreedHere(key: KeyBytes): boolean {
    const home = this.of(key);
    return home === here || home === ending;
  }

  /** Whether this node still has to do something before keys can change their home. */
  get isBusy(): boolean {
    return this.#hasToEnd || this.#hasToFetch;
  }

  /** Whether this node may still hold claims on keys that move away. */
  get hasToEnd(): boolean {
    return this.#hasToEnd;
  }

  /** Notes that this node has ended all claims on keys that move away. */
  hasEnded(): void {
    this.#hasToEnd = false;
  }

  /** Whether this node may still lack versions of keys that come here. */
  get hasToFetch(): boolean {
    return this.#hasToFetch;
  }

  /** Notes that this node has all versions that enough owners of the former homes had. */
  hasFetched(): void {
    this.#hasToFetch = false;
  }

  /** The other region that decides on all keys without a home of their own; undefined if this one does. */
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
