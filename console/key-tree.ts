/**
 * The key tree, loaded lazily as the user expands it. A branch is a key prefix that ends in `/` or `:`. The node scans keys in pages of a
 * few thousand, and reports the fraction of all keys that each page covers (`progress`). A branch's key count is extrapolated from that
 * fraction until the scan is complete.
 */

import { inflect } from '../src/core/text/pluralize.ts';
import type { TreePage } from '../src/api/console-schemas.ts';
import { escapeName } from './escapes.ts';
import { escapeGlob, toSearchGlob } from './format.ts';
import { fromBytes, isBinary, percentEncode, toBytes, toName } from './key-names.ts';
import { fetchJson, errorMessage } from './api-client.ts';

/** A row of the tree. Clicking a `more` row resumes a paused scan. */
export type Row =
  | {
      readonly kind: 'branch';
      readonly name: string;
      readonly level: number;
      readonly label: string;
      readonly isOpen: boolean;
      readonly keyCount: number;
      readonly isEstimate: boolean;
    }
  | { readonly kind: 'key'; readonly name: string; readonly level: number; readonly label: string }
  | { readonly kind: 'more'; readonly name: string; readonly level: number; readonly label: string };

const collator = new Intl.Collator('en', { numeric: true });
/** A scan pauses once it has found this many new keys. */
const keysPerScan = 200;
/** The maximum number of pages that a scan reads before it pauses. */
const pagesPerScanMax = 40;
/**
 * A complete listing of at most this many pages is reloaded on every refresh. The limit is above 1 because a busy node may split even a
 * small listing into several pages.
 */
const shortPagesMax = 3;
/** The key prefixes of the Redis databases 1 to 15. */
const databasePrefixes = Array.from({ length: 15 }, (_, index) => `@db${index + 1}/`);

/** The keys under one prefix, or the results of one query of a search. */
class Listing {
  readonly query: string;
  readonly startedAtMs = Date.now();
  readonly keys = new Set<string>();
  readonly scannedCounts = new Map<string, number>();
  /** Key counts per top-level branch. The node includes them in the first page of a multi-page listing. */
  readonly reportedCounts = new Map<string, number>();
  hasMoreBranches = false;
  progress = 0;
  pages = 0;
  /** The scan cursor: undefined before the first page, and null after the last page. */
  cursor: string | null | undefined;
  errorText = '';
  /** Why the latest reload failed; empty if it succeeded. */
  reloadErrorText = '';
  isReading = false;
  /** Whether a replacement for this listing is being loaded. */
  #isReloading = false;
  /** The number of refreshes since this listing was last read. */
  #age = 0;
  /** The key that the user opened, or the branch that contains it. It is shown even if the scan has not reached it yet. */
  revealed: { readonly name: string; readonly isBranch: boolean } | undefined;
  #abortController = new AbortController();

  constructor(query: string) {
    this.query = query;
  }

  /** Reads pages until there are enough new rows for a screen. Calls `onPage` after each page. */
  async read(onPage: () => void, pagesMax = pagesPerScanMax): Promise<void> {
    if (this.isReading || this.cursor === null) return;
    this.isReading = true;
    this.#abortController = new AbortController();
    const { signal } = this.#abortController;
    const [keys, branches] = [this.keys.size, this.scannedCounts.size];
    try {
      for (let page = 0; page < pagesMax && this.cursor !== null; page++) {
        const cursor = this.cursor === undefined ? '' : `&cursor=${this.cursor}`;
        this.#add(await fetchJson<TreePage>(`keys/tree?${this.query}${cursor}`, { signal }));
        this.errorText = '';
        onPage();
        if (
          this.keys.size >= keys + keysPerScan ||
          (branches === 0 &&
            this.scannedCounts.size > 0 &&
            this.progress > 0.01 &&
            this.pages >= shortPagesMax)
        )
          break;
      }
    } catch (error) {
      if (!signal.aborted) this.errorText = errorMessage(error);
    }
    this.isReading = false;
    onPage();
  }

  /**
   * Loads a replacement listing whose scan gets as far as this listing's scan. Returns undefined if no refresh is due, the load fails, or
   * this listing has grown in the meantime.
   */
  async reloadIfDue(): Promise<Listing | undefined> {
    const { pages, progress, cursor } = this;
    const isShort = cursor === null && pages <= shortPagesMax;
    if (this.#isReloading || this.isReading || (!isShort && ++this.#age < pages)) return undefined;
    this.#isReloading = true;
    this.#age = 0;
    const reloaded = new Listing(this.query);
    // Allow more pages than last time: there may be more keys now, and a busy node returns fewer keys per page.
    const pagesMax = Math.max(shortPagesMax, 2 * pages);
    const needsMore = (): boolean => cursor === null || reloaded.progress < progress;
    while (reloaded.pages < pagesMax && reloaded.cursor !== null && reloaded.errorText === '' && needsMore())
      await reloaded.read(() => undefined, 1);
    this.#isReloading = false;
    this.reloadErrorText = reloaded.errorText;
    if (reloaded.errorText !== '' || this.isReading || this.pages !== pages) return undefined;
    if (reloaded.cursor !== null && this.revealed !== undefined) reloaded.reveal(this.revealed);
    return reloaded;
  }

  reveal(revealed: NonNullable<Listing['revealed']>): void {
    const { name, isBranch } = (this.revealed = revealed);
    if (isBranch) this.scannedCounts.set(name, this.scannedCounts.get(name) ?? 0);
    else this.keys.add(name);
  }

  /** Only for the top level, whose first page reports the branches that the scan has not reached. */
  mayHaveBranch(name: string): boolean {
    const isListPartial = this.cursor === undefined || (this.cursor !== null && this.hasMoreBranches);
    return isListPartial || this.scannedCounts.has(name) || this.reportedCounts.has(name);
  }

  abort(): void {
    this.#abortController.abort();
  }

  #add({ keys, branches, share: progress, cursor, more_branches: hasMore }: TreePage): void {
    for (const key of keys) this.keys.add(toName(key));
    for (const branch of branches) {
      const name = toName(branch);
      if (branch.seen > 0) this.scannedCounts.set(name, (this.scannedCounts.get(name) ?? 0) + branch.seen);
      if (hasMore === false || branch.seen === 0) this.reportedCounts.set(name, branch.about);
    }
    if (hasMore !== undefined) this.hasMoreBranches = hasMore;
    if (cursor === null) this.reportedCounts.clear();
    this.progress += progress;
    this.pages++;
    this.cursor = cursor;
  }
}

export class KeyTree {
  readonly #onChange: () => void;
  readonly #open = new Map<string, Listing>();
  #search = { text: '', type: '' };
  /** The listings of the search, by their queries; empty without a search. */
  readonly #searchResults = new Map<string, Listing>();

  constructor(onChange: () => void) {
    this.#onChange = onChange;
    this.open('');
  }

  open(prefix: string, pagesMax?: number): void {
    const listing = this.#open.get(prefix) ?? new Listing(`prefix=${percentEncode(prefix)}`);
    this.#open.set(prefix, listing);
    void listing.read(this.#onChange, pagesMax);
  }

  close(prefix: string): void {
    this.#open.get(prefix)?.abort();
    this.#open.delete(prefix);
    this.#onChange();
  }

  /** Expands the branches that lead to an existing key, and shows the key even if the scan has not reached it yet. */
  reveal(name: string): void {
    if (isBinary(name)) return;
    let prefix = '';
    for (const branch of listBranches(name)) {
      this.#open.get(prefix)?.reveal({ name: branch, isBranch: true });
      // Limit the pages, so that opening a link to one key does not start a long scan.
      if (!this.#open.has(branch)) this.open(branch, shortPagesMax);
      prefix = branch;
    }
    this.#open.get(prefix)?.reveal({ name, isBranch: false });
    this.#onChange();
  }

  /** Removes a deleted key from the tree immediately, since long listings are refreshed infrequently. */
  remove(name: string): void {
    for (const listing of [...this.#searchResults.values(), ...this.#open.values()]) {
      listing.keys.delete(name);
      if (listing.revealed?.name === name) listing.revealed = undefined;
    }
    this.#onChange();
  }

  /**
   * Starts a search. `text` is a prefix or a pattern such as `*cart*`, and `type` filters by value type. Clears the search if both are
   * empty.
   */
  search(text: string, type: string): void {
    for (const listing of this.#searchResults.values()) listing.abort();
    this.#searchResults.clear();
    this.#search = { text, type };
    this.#startQueries();
    this.#onChange();
  }

  loadMore(name: string): void {
    const listings = this.#searchResults.size > 0 ? this.#searchResults.values() : [this.#open.get(name)];
    for (const listing of listings) void listing?.read(this.#onChange);
  }

  /** Reloads the visible listings. A short listing is reloaded on every call, and a longer listing of n pages on every nth call. */
  refresh(): void {
    const reload = (listing: Listing, replace: (reloaded: Listing) => void): void => {
      if (listing.errorText !== '') return void listing.read(this.#onChange);
      void listing.reloadIfDue().then((reloaded) => {
        if (reloaded !== undefined) replace(reloaded);
        this.#onChange();
      });
    };
    for (const listings of [this.#searchResults, this.#open])
      for (const [name, listing] of listings)
        reload(listing, (reloaded) => listings.get(name) === listing && listings.set(name, reloaded));
    this.#startQueries();
  }

  get rows(): readonly Row[] {
    const listing = this.#slowestQuery;
    if (listing === undefined) return this.#buildRows('', 1);
    return [
      ...this.#foundKeys
        .sort(collator.compare)
        .map((name): Row => ({ kind: 'key', name, level: 1, label: toLabel(name, '') })),
      ...buildMoreRow('', 1, listing),
    ];
  }

  /** When the scan that `status` describes has started. */
  get listedAtMs(): number {
    return (this.#slowestQuery ?? this.#open.get(''))?.startedAtMs ?? 0;
  }

  /** The status line: the exact or estimated number of keys, the progress of a search, or an error. */
  get status(): string {
    const listing = this.#slowestQuery ?? this.#open.get('');
    if (listing === undefined) return '';
    const { errorText, progress, keys, cursor, scannedCounts } = listing;
    const failure = errorText || listing.reloadErrorText;
    if (failure !== '') return `The current keys are unknown: ${failure}`;
    const isComplete = cursor === null;
    if (this.#searchResults.size > 0) {
      const foundText = `${this.#foundKeys.length.toLocaleString('en')} found`;
      return isComplete ? foundText : `${foundText} so far, ${Math.floor(100 * progress)} % scanned`;
    }
    const count = keys.size + [...scannedCounts.values()].reduce((sum, each) => sum + each, 0);
    if (cursor === undefined) return 'Scanning…';
    if (isComplete) return `${count.toLocaleString('en')} ${inflect(count, 'key')}`;
    const keyCount = (count / progress).toLocaleString('en', {
      notation: 'compact',
      maximumSignificantDigits: 2,
      compactDisplay: 'long',
    });
    return `About ${keyCount} keys`;
  }

  get #foundKeys(): string[] {
    return [...new Set([...this.#searchResults.values()].flatMap(({ keys }) => [...keys]))];
  }

  /** The listing whose progress stands for the whole search; undefined without a search. */
  get #slowestQuery(): Listing | undefined {
    return [...this.#searchResults.values()].sort((left, right) => left.progress - right.progress)[0];
  }

  /** Starts the queries that the search lacks. Each database that may have keys gets its own, so that the node can use its prefix index. */
  #startQueries(): void {
    const { text, type } = this.#search;
    if (text === '' && type === '') return;
    const databases = databasePrefixes.filter((prefix) => this.#open.get('')?.mayHaveBranch(prefix));
    for (const filter of listFilters(text, databases)) {
      const query = `${filter}${type === '' ? '' : `&type=${type}`}`;
      if (this.#searchResults.has(query)) continue;
      const listing = new Listing(query);
      this.#searchResults.set(query, listing);
      void listing.read(this.#onChange);
    }
  }

  #buildRows(prefix: string, level: number): readonly Row[] {
    const listing = this.#open.get(prefix);
    if (listing === undefined) return [];
    const { keys, scannedCounts, reportedCounts, progress, cursor } = listing;
    // The key `dir/` is listed beside the branch `dir/`, and not again inside it.
    const entries = [
      ...[...keys].flatMap((name) => (name === prefix ? [] : { name, count: undefined })),
      ...Array.from(new Map([...scannedCounts, ...reportedCounts]), ([name, count]) => ({ name, count })),
    ].sort((left, right) => collator.compare(left.name, right.name));
    const rows = entries.flatMap(({ name, count }): readonly Row[] => {
      const label = toLabel(name, prefix);
      if (count === undefined) return [{ kind: 'key', name, level, label }];
      const isEstimate = cursor !== null && progress > 0;
      const keyCount = isEstimate
        ? Number((reportedCounts.get(name) ?? count / progress).toPrecision(2))
        : count;
      return [
        {
          kind: 'branch',
          name,
          level,
          label,
          isOpen: this.#open.has(name),
          keyCount: Math.round(keyCount),
          isEstimate,
        },
        ...this.#buildRows(name, level + 1),
      ];
    });
    return [...rows, ...buildMoreRow(prefix, level, listing)];
  }
}

/** The query parameters that find `text` as a stored name, and as the application's name in each of `databases`. */
function listFilters(text: string, databases: readonly string[]): readonly string[] {
  // Text without a wildcard is treated as a prefix.
  const search = text.includes('*') ? text : `${text}*`;
  const prefixes = /^(?:\*|@db\d+\/)/.test(search) ? [''] : ['', ...databases];
  // An escape such as `\xff` finds the byte that it shows, and also its own four characters.
  const unescaped = search
    .split(/\\x([\da-f]{2})/i)
    .map((part, at) => {
      if (at % 2 === 0) return encodeURIComponent(toSearchGlob(part));
      const character = String.fromCharCode(Number.parseInt(part, 16));
      return `${escapeGlob(character) === character ? '' : '%5C'}%${part}`;
    })
    .join('');
  return [encodeURIComponent(toSearchGlob(search)), unescaped].flatMap((pattern) =>
    prefixes.map((prefix) => `match=${encodeURIComponent(prefix)}${pattern}`),
  );
}

/** The part of a name below its branch. */
function toLabel(name: string, prefix: string): string {
  return escapeName(fromBytes(toBytes(name).subarray(toBytes(prefix).length)));
}

/** Returns the branches that contain a key. For `cart/old/1`, these are `cart/` and `cart/old/`. */
function listBranches(name: string): readonly string[] {
  return Array.from(name.matchAll(/[/:](?=.)/gs), ({ index }) => name.slice(0, index + 1));
}

function buildMoreRow(name: string, level: number, listing: Listing): readonly Row[] {
  const { cursor, isReading, progress, errorText, hasMoreBranches } = listing;
  if (cursor === null) return [];
  if (errorText !== '') return [{ kind: 'more', name, level, label: 'failed to load; click to retry' }];
  const moreLabel = `${hasMoreBranches ? 'more branches may exist: ' : ''}scan more (${Math.floor(100 * progress)} % scanned)`;
  const label = isReading || cursor === undefined ? 'scanning…' : moreLabel;
  return [{ kind: 'more', name, level, label }];
}
