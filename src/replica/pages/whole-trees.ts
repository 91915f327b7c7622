/**
 * Maintains the invariant of values that are stored as B+trees: a replica that holds a version also holds all pages reachable from its
 * root. Such a tree is called "whole".
 *
 * Pages are stored from the leaves up. So a node that has a page has all pages below it, and the top pages of a version show what is
 * missing. A replica that was down reads and fetches only new pages.
 *
 * A pending owner (a node to which the partition is moving) at first accepts versions even if it lacks some of their pages: otherwise
 * updates of a large value would wait until the value has been fetched. The former owners have the pages meanwhile. Before the pending
 * owner declares its copy of the partition complete ("vouches" for it), it fetches all trees. From the final pass of that fetch on, it
 * accepts only whole trees.
 */

import { textOfName, type PageName } from '../../core/pages/page-name.ts';
import { decodePage, namesInBytes, partsIn, type Page, type PagePart } from '../../core/pages/page.ts';
import { treeName, type TreeName } from '../../core/pages/tree-name.ts';
import { decodeTreeValue, splitTreeValue } from '../../core/pages/tree-value.ts';
import type { Checksum } from '../../core/crc32.ts';
import type { Dot } from '../../core/record/dot.ts';
import { runOf, type RunPage } from '../../core/record/entry-run.ts';
import { fateOf } from '../../core/record/history.ts';
import { possibleRecords } from '../../core/record/write-intent.ts';
import type { StoredRecord } from '../../core/record/record.ts';
import type { Token } from '../../core/ring/token.ts';
import { pagesPerRequest } from '../../protocol/page-messages.ts';
import type { PageStore } from '../../storage/pages/page-store.ts';
import type { PageSources } from './tree-pages.ts';

/** Trees whose last whole version is remembered, which makes the check of the next one quicker. */
const storedMax = 1_024;

/** Pages on this disk, and those of other nodes. */
type PageSupply = Pick<PageSources, 'fetch'> & { readonly store: PageStore };

/** Pages that came with a version, by name. */
type GivenPages = ReadonlyMap<string, StoredRecord>;

export class WholeTrees {
  readonly #exchange: PageSupply;
  readonly #checksum: Checksum;
  /** Partitions in which this node takes only whole trees, although it does not vouch for them yet. */
  readonly #strict = new Set<number>();
  /** The last whole version of each tree that was stored here, least recently written first. */
  readonly #stored = new Map<TreeName, Dot>();
  /** The latest `fill` in flight for each tree. */
  readonly #filling = new Map<TreeName, Promise<boolean>>();

  constructor(options: { readonly exchange: PageSupply; readonly checksum: Checksum }) {
    this.#exchange = options.exchange;
    this.#checksum = options.checksum;
  }

  isStrict(partition: number): boolean {
    return this.#strict.has(partition);
  }

  /** Whether all pages of a version are stored here or are among `pages`. True for a version that is not a tree. */
  isWhole(record: StoredRecord, pages: readonly RunPage[] = []): boolean {
    if (record.isIntent) return possibleRecords(record).every((each) => this.isWhole(each, pages));
    if (!record.isTree) return true;
    const { began, roots } = splitTreeValue(record.version.value);
    const name = treeName(record.token, began);
    const given = givenOf(name, pages);
    // If this version was made from the stored one, all of its older pages are here.
    const stored = this.#stored.get(name);
    const from = stored !== undefined && fateOf(stored, record, 0) === 'took-effect' ? stored : undefined;
    const isHere = (page: PageName): boolean => {
      const record = given.get(textOfName(page));
      if (record === undefined) return this.#exchange.store.has(name, page);
      return namesInBytes(record.version.value, from).every(isHere);
    };
    return roots.every((root) => namesInBytes(root, from).every(isHere));
  }

  /** Notes the whole version that this node holds. */
  noteStored(record: StoredRecord): void {
    if (record.isIntent) for (const each of possibleRecords(record)) this.noteStored(each);
    if (!record.isTree) return;
    const name = treeName(record.token, splitTreeValue(record.version.value).began);
    this.#stored.delete(name);
    const [oldest] = this.#stored.size < storedMax ? [] : this.#stored.keys();
    if (oldest !== undefined) this.#stored.delete(oldest);
    this.#stored.set(name, record.version.dot);
  }

  /**
   * Stores the missing pages of a version. `pages` came with it, and the rest are fetched. False if a page is unavailable. Versions of one
   * tree are filled sequentially, because they share most pages: after a lost disk, several arrive while the first is fetched.
   */
  async fill(record: StoredRecord, pages: readonly RunPage[] = []): Promise<boolean> {
    if (record.isIntent) {
      for (const each of possibleRecords(record)) if (!(await this.fill(each, pages))) return false;
      return true;
    }
    if (!record.isTree) return true;
    const { name, parts } = topOf(record);
    const bring = (): Promise<boolean> => this.#bring(name, namesOf(parts), givenOf(name, pages));
    const before = this.#filling.get(name);
    const filling = before === undefined ? bring() : before.then(bring, bring);
    this.#filling.set(name, filling);
    try {
      return await filling;
    } finally {
      if (this.#filling.get(name) === filling) this.#filling.delete(name);
    }
  }

  /** Stores the missing pages among these, each after the pages below it. */
  async #bring(tree: TreeName, names: readonly PageName[], given: GivenPages): Promise<boolean> {
    const { store } = this.#exchange;
    const missing = names.filter((name) => !store.has(tree, name));
    for (let from = 0; from < missing.length; from += pagesPerRequest) {
      const wanted = missing.slice(from, from + pagesPerRequest);
      const records = wanted.flatMap((name) => given.get(textOfName(name)) ?? []);
      const others = wanted.filter((name) => !given.has(textOfName(name)));
      if (others.length > 0) records.push(...(await this.#exchange.fetch(tree, others)));
      if (records.length < wanted.length) return false;
      const below = records.flatMap((record) => namesInBytes(record.version.value));
      if (!(await this.#bring(tree, below, given))) return false;
      const pages = records.map((record): RunPage => ({ tree, record }));
      await store.put(runOf([], this.#checksum, pages));
    }
    return true;
  }

  /**
   * Makes all trees of a partition whole, even after a lost disk. False if a page is unavailable, or the signal has aborted. `arrived`
   * resolves once all versions that were accepted earlier are in the store.
   */
  async fillPartition(
    partition: number,
    signal: AbortSignal,
    arrived: () => Promise<void>,
  ): Promise<boolean> {
    // The first pass fetches most pages, while new versions are still accepted without their pages. So the final pass is short.
    if (!this.#strict.has(partition) && !(await this.#fillAll(partition, signal))) return false;
    this.#strict.add(partition);
    await arrived();
    return await this.#fillAll(partition, signal);
  }

  async #fillAll(partition: number, signal: AbortSignal): Promise<boolean> {
    let from: Token | undefined;
    do {
      const { records, next } = await this.#exchange.store.roots(partition, from);
      for (const record of records) if (signal.aborted || !(await this.mend(record))) return false;
      from = next;
    } while (from !== undefined);
    return true;
  }

  /** Reads every page below a version, and fetches those that are missing or can't be read. */
  async mend(record: StoredRecord): Promise<boolean> {
    const { name, parts } = topOf(record);
    return await this.#mendParts(name, parts);
  }

  async #mendParts(tree: TreeName, parts: readonly PagePart[]): Promise<boolean> {
    if (!(await this.#bring(tree, namesOf(parts), new Map()))) return false;
    for (const { name, pages } of parts) {
      // A subtree of one page is a leaf.
      if (pages === 1) continue;
      const page = await this.#read(tree, name);
      if (page === undefined || !(await this.#mendParts(tree, partsIn(page)))) return false;
    }
    return true;
  }

  /** Reads a page, and fetches it again if it is corrupt. */
  async #read(tree: TreeName, name: PageName): Promise<Page | undefined> {
    const { store } = this.#exchange;
    let record = await store.get(tree, name);
    if (record === undefined && (await this.#bring(tree, [name], new Map())))
      record = await store.get(tree, name);
    return record && decodePage(record.version.value);
  }

  /**
   * The names of all pages below a version; undefined if one is missing, because the names below it are unknown then.
   */
  async namesBelow(record: StoredRecord): Promise<readonly PageName[] | undefined> {
    const { name: tree, parts: uppermost } = topOf(record);
    const names: PageName[] = [];
    const look = async (parts: readonly PagePart[]): Promise<boolean> => {
      for (const { name, pages } of parts) {
        names.push(name);
        // A subtree of one page is a leaf.
        if (pages === 1) continue;
        const held = await this.#exchange.store.get(tree, name);
        if (held === undefined || !(await look(partsIn(decodePage(held.version.value))))) return false;
      }
      return true;
    };
    return (await look(uppermost)) ? names : undefined;
  }

  /** Stores pages that arrive before their version, if this node has all pages below them. Never rejects. */
  async keep(pages: readonly RunPage[]): Promise<void> {
    const given = new Set<string>();
    const kept = pages.filter(({ tree, record }) => {
      const isHere = (name: PageName): boolean =>
        given.has(tree + textOfName(name)) || this.#exchange.store.has(tree, name);
      if (!namesInBytes(record.version.value).every(isHere)) return false;
      given.add(tree + textOfName(record.key));
      return true;
    });
    // The missing pages are fetched when their version is stored.
    await this.#exchange.store.put(runOf([], this.#checksum, kept)).catch(() => undefined);
  }
}

function topOf(record: StoredRecord): { readonly name: TreeName; readonly parts: readonly PagePart[] } {
  const { began, roots } = decodeTreeValue(record.version.value);
  return { name: treeName(record.token, began), parts: roots.flatMap(partsIn) };
}

function namesOf(parts: readonly PagePart[]): readonly PageName[] {
  return parts.map(({ name }) => name);
}

function givenOf(tree: TreeName, pages: readonly RunPage[]): GivenPages {
  const ofTree = pages.filter((page) => page.tree === tree);
  return new Map(ofTree.map(({ record }) => [textOfName(record.key), record]));
}
