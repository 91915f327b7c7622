/** Implements `PageStore` on top of the log and its index: reads, adds and deletes the B+tree pages of large values. */

import { readUint16, readUint48 } from '../../core/bytes/bytes.ts';
import { StoreError } from '../../core/errors.ts';
import type { MaybePromise } from '../../core/async/maybe-promise.ts';
import type { PageId } from '../../core/btree/page-id.ts';
import { parseTreeToken, type TreeName } from '../../core/btree/tree-name.ts';
import { compareDots, type Dot } from '../../core/record/dot.ts';
import type { EntryRun } from '../../core/record/entry-run.ts';
import { possibleRecords } from '../../core/record/write-intent.ts';
import type { StoredRecord } from '../../core/record/record.ts';
import type { Token } from '../../core/ring/token.ts';
import { yieldToEventLoop, type Clock } from '../../ports/clock.ts';
import type { KeySpace, LogIndex } from '../index/log-index.ts';
import type { LogReader } from '../read/log-reader.ts';
import type { MerkleReader } from '../read/merkle-reader.ts';
import { storageLimits } from '../storage-limits.ts';
import type { Appender } from '../write/appender.ts';
import type { StoredTree, PageStore, RootListing } from './page-store.ts';

export interface LogPagesOptions {
  readonly index: LogIndex;
  readonly reader: LogReader;
  readonly merkleReader: Pick<MerkleReader, 'readTokens'>;
  readonly clock: Pick<Clock, 'setImmediate'>;
  /** Returns the log appender. Throws if the store no longer accepts writes. */
  readonly getAppender: () => Pick<Appender, 'addPages'>;
}

export class LogPages implements PageStore {
  readonly #options: LogPagesOptions;

  constructor(options: LogPagesOptions) {
    this.#options = options;
  }

  has(tree: TreeName, id: PageId): boolean {
    const { index } = this.#options;
    const space = index.trees.get(tree);
    if (space === undefined) return false;
    const token = index.partitioner.tokenOf(id);
    const table = space.table(token);
    // Two different page names very rarely have the same token and timestamp, so the name is not read from disk for comparison. After a
    // false positive the page stays missing, and the next read of it fetches it from another replica.
    const [wallMs, counter] = [readUint48(id, 0), readUint16(id, 6)];
    for (let slot = table.find(token); slot >= 0; slot = table.findNext(slot)) {
      const isSameVersion = table.wallMsAt(slot) === wallMs && table.counterAt(slot) === counter;
      if (isSameVersion && !table.isCorruptAt(slot)) return true;
    }
    return false;
  }

  get(tree: TreeName, id: PageId): MaybePromise<StoredRecord | undefined> {
    const space = this.#options.index.trees.get(tree);
    if (space === undefined) return undefined;
    const record = this.#options.reader.get(space, id, this.#options.index.partitioner.tokenOf(id));
    // A failed read has already marked the page as corrupt, so the error can be ignored.
    return record instanceof Promise ? record.catch(() => undefined) : record;
  }

  async put(run: EntryRun): Promise<void> {
    const outcomes = await this.#options.getAppender().addPages(run);
    for (const outcome of outcomes) if (outcome instanceof StoreError) throw outcome;
  }

  async roots(partition: number, from: Token = { high: 0, low: 0 }): Promise<RootListing> {
    const table = this.#options.index.replicaSpace.tables[partition];
    const tokens: Token[] = [];
    let next: Token | undefined;
    let slotsVisited = 0;
    for (let slot = table?.seek(from) ?? -1; table !== undefined && slot >= 0; slot = table.slotAfter(slot)) {
      const token = table.tokenAt(slot);
      const isFull =
        slotsVisited++ >= storageLimits.pageSlotsPerTick || tokens.length >= storageLimits.rangeRecordsMax;
      if (isFull && !table.isTokenAt(slot, from)) {
        next = token;
        break;
      }
      // Only a version that was written through Paxos can be the root of a tree.
      if (table.isConsensusAt(slot) && !table.isTombstoneAt(slot)) tokens.push(token);
    }
    const { records, rest } = await this.#options.merkleReader.readTokens(
      tokens,
      storageLimits.hintReadBytesMax,
    );
    return {
      records: records.flatMap(possibleRecords).filter(({ isTree }) => isTree),
      next: rest[0] ?? next,
    };
  }

  stored(): readonly StoredTree[] {
    return [...this.#options.index.trees].flatMap(([tree, { keyCount, bytes, tables }]) => {
      const { corruptCount: corruptPages = 0, corruptionCount = 0 } = tables[0] ?? {};
      return keyCount === 0 ? [] : [{ tree, pages: keyCount, bytes, corruptPages, corruptionCount }];
    });
  }

  rootFingerprint(tree: TreeName): string {
    const token = parseTreeToken(tree);
    const table = this.#options.index.replicaSpace.table(token);
    let fingerprint = '';
    for (let slot = table.find(token); slot >= 0; slot = table.findNext(slot)) {
      fingerprint += ` ${table.wallMsAt(slot)} ${table.checksumAt(slot)} ${table.isCorruptAt(slot)}`;
    }
    return fingerprint;
  }

  async deleteUnreferenced(
    tree: TreeName,
    { liveIds, until }: { readonly liveIds: Iterable<PageId>; readonly until: Dot },
  ): Promise<number> {
    const { index, clock } = this.#options;
    const space = index.trees.get(tree);
    if (space === undefined) return 0;
    const liveTokens = new Set<number>();
    for (const id of liveIds) liveTokens.add(tokenToNumber(index.partitioner.tokenOf(id)));
    let deletedCount = 0;
    // Slots move when pages are added or removed, so the scan resumes from a token instead of a slot number.
    let cursor: Token | undefined = { high: 0, low: 0 };
    while (cursor !== undefined) {
      const batch = this.#scanUnreferenced(space, cursor, liveTokens);
      for (const token of batch.tokens) deletedCount += this.#deletePage(space, token, until);
      cursor = batch.next;
      await yieldToEventLoop(clock);
    }
    index.removeEmptyTree(space);
    return deletedCount;
  }

  /** Scans a limited number of slots, starting at `from`. Returns the tokens that are not in `liveTokens`, and the token at which to resume. */
  #scanUnreferenced(
    space: KeySpace,
    from: Token,
    liveTokens: ReadonlySet<number>,
  ): { readonly tokens: readonly Token[]; readonly next: Token | undefined } {
    const table = space.table(from);
    const tokens: Token[] = [];
    let slotsVisited = 0;
    for (let slot = table.seek(from); slot >= 0; slot = table.slotAfter(slot)) {
      const token = table.tokenAt(slot);
      if (slotsVisited++ >= storageLimits.pageSlotsPerTick && !table.isTokenAt(slot, from))
        return { tokens, next: token };
      if (!liveTokens.has(tokenToNumber(token))) tokens.push(token);
    }
    return { tokens, next: undefined };
  }

  /** Deletes a page, unless a version later than `until` wrote it. Returns the number of deleted pages. */
  #deletePage(space: KeySpace, token: Token, until: Dot): number {
    const { index } = this.#options;
    const table = space.table(token);
    const slot = table.find(token);
    if (slot < 0 || compareDots(index.dotAt(table, slot), until) > 0) return 0;
    index.removeSlot(space, table, slot);
    return 1;
  }
}

/** Truncates a token to 53 bits, so that it fits in a number. A collision only delays the deletion of a dead page. */
function tokenToNumber({ high, low }: Token): number {
  return high * 2 ** 21 + (low >>> 11);
}
