/**
 * The key tree, loaded lazily as the user expands it. A branch is a key prefix that ends in `/` or `:`. The node scans keys in pages of a
 * few thousand, and reports the fraction of all keys that each page covers (`share`). A branch's key count is extrapolated from that
 * fraction until the scan is complete.
 */

import type { TreePage } from '../src/frontends/http/console/console-schemas.ts';
import { escaped, nameOf } from './key-names.ts';
import { ask, messageOf } from './node.ts';

/** A row of the tree. Clicking a `more` row resumes a paused scan. */
export type Row =
  | {
      readonly kind: 'branch';
      readonly name: string;
      readonly level: number;
      readonly isOpen: boolean;
      readonly about: number;
      readonly isEstimate: boolean;
    }
  | { readonly kind: 'key'; readonly name: string; readonly level: number; readonly label: string }
  | { readonly kind: 'more'; readonly name: string; readonly level: number; readonly label: string };

const order = new Intl.Collator('en', { numeric: true });
/** A scan pauses once it has found this many new keys. */
const keysAtOnce = 200;
/** The maximum number of pages that a scan reads before it pauses. */
const pagesAtOnceMax = 40;
/**
 * A complete listing of at most this many pages is reloaded on every refresh. The limit is above 1 because a busy node may split even a
 * small listing into several pages.
 */
const shortPagesMax = 3;

/** The keys under one prefix, or the results of a search. */
class Listing {
  readonly query: string;
  readonly keys = new Set<string>();
  readonly seen = new Map<string, number>();
  /** Key counts per top-level branch. The node includes them in the first page of a multi-page listing. */
  readonly counted = new Map<string, number>();
  hasMoreBranches = false;
  share = 0;
  pages = 0;
  /** The scan cursor: undefined before the first page, and null after the last page. */
  cursor: string | null | undefined;
  problem = '';
  isReading = false;
  /** Whether a replacement for this listing is being loaded. */
  #isRenewing = false;
  /** The number of refreshes since this listing was last read. */
  #age = 0;
  /** The key that the user opened, or the branch that contains it. It is shown even if the scan has not reached it yet. */
  revealed: { readonly name: string; readonly isBranch: boolean } | undefined;
  #reading = new AbortController();

  constructor(query: string) {
    this.query = query;
  }

  /** Reads pages until there are enough new rows for a screen. Calls `onPage` after each page. */
  async read(onPage: () => void, pagesMax = pagesAtOnceMax): Promise<void> {
    if (this.isReading || this.cursor === null) return;
    this.isReading = true;
    this.#reading = new AbortController();
    const { signal } = this.#reading;
    const [keys, branches] = [this.keys.size, this.seen.size];
    try {
      for (let page = 0; page < pagesMax && this.cursor !== null; page++) {
        const cursor = this.cursor === undefined ? '' : `&cursor=${this.cursor}`;
        this.#add(await ask<TreePage>(`keys/tree?${this.query}${cursor}`, { signal }));
        this.problem = '';
        onPage();
        if (
          this.keys.size >= keys + keysAtOnce ||
          (branches === 0 && this.seen.size > 0 && this.share > 0.01 && this.pages >= shortPagesMax)
        )
          break;
      }
    } catch (error) {
      if (!signal.aborted) this.problem = messageOf(error);
    }
    this.isReading = false;
    onPage();
  }

  /**
   * Loads a replacement listing whose scan gets as far as this listing's scan. Returns undefined if no refresh is due, the load fails, or
   * this listing has grown in the meantime.
   */
  async renewedIfDue(): Promise<Listing | undefined> {
    const { pages, share, cursor } = this;
    const isShort = cursor === null && pages <= shortPagesMax;
    if (this.#isRenewing || this.isReading || (!isShort && ++this.#age < pages)) return undefined;
    this.#isRenewing = true;
    this.#age = 0;
    const renewed = new Listing(this.query);
    // Allow more pages than last time: there may be more keys now, and a busy node returns fewer keys per page.
    const pagesMax = Math.max(shortPagesMax, 2 * pages);
    const isWanted = (): boolean => cursor === null || renewed.share < share;
    while (renewed.pages < pagesMax && renewed.cursor !== null && renewed.problem === '' && isWanted())
      await renewed.read(() => undefined, 1);
    this.#isRenewing = false;
    if (renewed.problem !== '' || this.isReading || this.pages !== pages) return undefined;
    if (renewed.cursor !== null && this.revealed !== undefined) renewed.reveal(this.revealed);
    return renewed;
  }

  reveal(revealed: NonNullable<Listing['revealed']>): void {
    const { name, isBranch } = (this.revealed = revealed);
    if (isBranch) this.seen.set(name, this.seen.get(name) ?? 0);
    else this.keys.add(name);
  }

  end(): void {
    this.#reading.abort();
  }

  #add({ keys, branches, share, cursor, more_branches: hasMore }: TreePage): void {
    for (const key of keys) this.keys.add(nameOf(key));
    for (const branch of branches) {
      const name = nameOf(branch);
      if (branch.seen > 0) this.seen.set(name, (this.seen.get(name) ?? 0) + branch.seen);
      if (hasMore === false || branch.seen === 0) this.counted.set(name, branch.about);
    }
    if (hasMore !== undefined) this.hasMoreBranches = hasMore;
    if (cursor === null) this.counted.clear();
    this.share += share;
    this.pages++;
    this.cursor = cursor;
  }
}

export class KeyTree {
  readonly #onChange: () => void;
  readonly #open = new Map<string, Listing>();
  #found: Listing | undefined;

  constructor(onChange: () => void) {
    this.#onChange = onChange;
    this.open('');
  }

  open(prefix: string, pagesMax?: number): void {
    const listing = this.#open.get(prefix) ?? new Listing(`prefix=${escaped(prefix)}`);
    this.#open.set(prefix, listing);
    void listing.read(this.#onChange, pagesMax);
  }

  close(prefix: string): void {
    this.#open.get(prefix)?.end();
    this.#open.delete(prefix);
    this.#onChange();
  }

  /** Expands the branches that lead to an existing key, and shows the key even if the scan has not reached it yet. */
  reveal(name: string): void {
    if (name.startsWith('base64:')) return;
    let prefix = '';
    for (const branch of branchesOf(name)) {
      this.#open.get(prefix)?.reveal({ name: branch, isBranch: true });
      // Limit the pages, so that opening a link to one key does not start a long scan.
      if (!this.#open.has(branch)) this.open(branch, shortPagesMax);
      prefix = branch;
    }
    this.#open.get(prefix)?.reveal({ name, isBranch: false });
    this.#onChange();
  }

  /** Removes a deleted key from the tree immediately, since long listings are refreshed infrequently. */
  forget(name: string): void {
    for (const listing of [this.#found, ...this.#open.values()]) {
      listing?.keys.delete(name);
      if (listing?.revealed?.name === name) listing.revealed = undefined;
    }
    this.#onChange();
  }

  /**
   * Starts a search. `text` is a prefix or a pattern such as `*cart*`, and `type` filters by value type. Clears the search if both are
   * empty.
   */
  search(text: string, type: string): void {
    this.#found?.end();
    this.#found = undefined;
    if (text !== '' || type !== '') {
      // Text without wildcards is treated as a prefix.
      const pattern = /[*?[]/.test(text) ? text : `${text.replaceAll('\\', '\\\\')}*`;
      const isExact = text.startsWith('base64:');
      const wanted = isExact ? `prefix=${escaped(text)}` : `match=${escaped(pattern)}`;
      this.#found = new Listing(`${wanted}${type === '' ? '' : `&type=${type}`}`);
      void this.#found.read(this.#onChange);
    }
    this.#onChange();
  }

  more(name: string): void {
    void (this.#found ?? this.#open.get(name))?.read(this.#onChange);
  }

  /** Reloads the visible listings. A short listing is reloaded on every call, and a longer listing of n pages on every nth call. */
  refresh(): void {
    const renew = (listing: Listing, put: (renewed: Listing) => void): void => {
      if (listing.problem !== '') return void listing.read(this.#onChange);
      void listing.renewedIfDue().then((renewed) => {
        if (renewed === undefined) return;
        put(renewed);
        this.#onChange();
      });
    };
    const found = this.#found;
    if (found !== undefined) renew(found, (renewed) => this.#found === found && (this.#found = renewed));
    for (const [prefix, listing] of this.#open)
      renew(listing, (renewed) => this.#open.get(prefix) === listing && this.#open.set(prefix, renewed));
  }

  get rows(): readonly Row[] {
    if (this.#found === undefined) return this.#rowsOf('', 1);
    const keys = [...this.#found.keys].sort(order.compare);
    return [
      ...keys.map((name): Row => ({ kind: 'key', name, level: 1, label: name })),
      ...moreOf('', 1, this.#found),
    ];
  }

  /** The status line: the exact or estimated number of keys, the progress of a search, or an error. */
  get status(): string {
    const listing = this.#found ?? this.#open.get('');
    if (listing === undefined) return '';
    const { problem, share, keys, cursor, seen } = listing;
    if (problem !== '') return problem;
    const isWhole = cursor === null;
    if (this.#found !== undefined) {
      const found = `${keys.size.toLocaleString('en')} found`;
      return isWhole ? found : `${found} so far, ${Math.floor(100 * share)} % scanned`;
    }
    const count = keys.size + [...seen.values()].reduce((sum, each) => sum + each, 0);
    if (cursor === undefined) return 'Scanning…';
    if (isWhole) return count === 1 ? '1 key' : `${count.toLocaleString('en')} keys`;
    const about = (count / share).toLocaleString('en', {
      notation: 'compact',
      maximumSignificantDigits: 2,
      compactDisplay: 'long',
    });
    return `About ${about} keys`;
  }

  #rowsOf(prefix: string, level: number): readonly Row[] {
    const listing = this.#open.get(prefix);
    if (listing === undefined) return [];
    const { keys, seen, counted, share, cursor } = listing;
    const names = [...keys, ...new Set([...seen.keys(), ...counted.keys()])].sort(order.compare);
    const rows = names.flatMap((name): readonly Row[] => {
      const count = counted.get(name) ?? seen.get(name);
      if (count === undefined)
        return [{ kind: 'key', name, level, label: name.slice(prefix.length) || name }];
      const isEstimate = cursor !== null && share > 0;
      const about = isEstimate ? Number((counted.get(name) ?? count / share).toPrecision(2)) : count;
      return [
        { kind: 'branch', name, level, isOpen: this.#open.has(name), about: Math.round(about), isEstimate },
        ...this.#rowsOf(name, level + 1),
      ];
    });
    return [...rows, ...moreOf(prefix, level, listing)];
  }
}

/** Returns the branches that contain a key. For `cart/old/1`, these are `cart/` and `cart/old/`. */
function branchesOf(name: string): readonly string[] {
  return Array.from(name.matchAll(/[/:](?=.)/gs), ({ index }) => name.slice(0, index + 1));
}

function moreOf(name: string, level: number, listing: Listing): readonly Row[] {
  const { cursor, isReading, share, problem, hasMoreBranches } = listing;
  if (cursor === null) return [];
  if (problem !== '') return [{ kind: 'more', name, level, label: 'failed to load; click to retry' }];
  const further = `${hasMoreBranches ? 'more branches may exist: ' : ''}scan more (${Math.floor(100 * share)} % scanned)`;
  const label = isReading || cursor === undefined ? 'scanning…' : further;
  return [{ kind: 'more', name, level, label }];
}
