/**
 * The entries of the direct commits that this node coordinates (core/transactions/commit-entry.ts). They have a key space of their own, which
 * only their coordinator changes: an entry leaves the log in the batch that stores its outcome.
 */

import type { TokenKey } from '../../core/record/key-bytes.ts';
import type { StoredRecord } from '../../core/record/record.ts';
import { allTokens, nextToken, type Token, type TokenRange } from '../../core/ring/token.ts';
import type { KeySpace, LogIndex } from '../index/log-index.ts';
import type { HeldKeys } from './held-keys.ts';

interface PendingCommitsOptions {
  readonly index: LogIndex;
  readonly reader: { readPendingCommits(range: TokenRange): Promise<readonly StoredRecord[]> };
  readonly heldKeys: HeldKeys;
  /** Throws if the store takes no writes. */
  readonly getAppender: () => {
    merge(space: KeySpace, entry: StoredRecord): Promise<unknown>;
    drop(space: KeySpace, entry: StoredRecord): Promise<void>;
  };
}

export class PendingCommits {
  readonly heldKeys: HeldKeys;
  readonly #options: PendingCommitsOptions;
  #recovered: readonly StoredRecord[] = [];

  constructor(options: PendingCommitsOptions) {
    this.#options = options;
    this.heldKeys = options.heldKeys;
  }

  /** Reads the entries that the log has at start-up. Resolves to false if any of them is unreadable. */
  async load(): Promise<boolean> {
    const count = this.#options.index.pendingCommits.keyCount;
    const entries: StoredRecord[] = [];
    for (let first: Token | undefined = allTokens.first; first !== undefined && entries.length < count;) {
      const page: readonly StoredRecord[] = await this.#options.reader
        .readPendingCommits({ ...allTokens, first })
        .catch(() => []);
      entries.push(...page);
      const last = page.at(-1);
      first = last && nextToken(last.token);
    }
    this.#recovered = entries;
    return entries.length === count;
  }

  /** Hands over the entries that `load` has found. The caller must hold their keys before this replica serves a request. */
  takeRecovered(): readonly StoredRecord[] {
    const entries = this.#recovered;
    this.#recovered = [];
    return entries;
  }

  /** Resolves once the entry is durable, after every earlier write. Rejects like `Store.merge`. */
  async add(entry: StoredRecord): Promise<void> {
    await this.#options.getAppender().merge(this.#options.index.pendingCommits, entry);
  }

  /** Whether the entry is durable, and its removal is not. */
  has(entry: StoredRecord): boolean {
    const { index } = this.#options;
    return index.findByKey(index.pendingCommits, entry) >= 0;
  }

  /** Removes an entry whose transaction can never take effect. */
  async remove(entry: StoredRecord): Promise<void> {
    await this.#options.getAppender().drop(this.#options.index.pendingCommits, entry);
  }

  /**
   * Forgets all entries after a data loss. The rebuild fetches from both peers whatever either has accepted, whereas an entry from an old
   * disk could bring back deleted keys.
   */
  clear(): void {
    this.#options.index.clearSpace(this.#options.index.pendingCommits);
    this.#recovered = [];
    this.heldKeys.releaseAll();
  }

  /** Whether a cache may evict the key, and with it the trace of a commit. */
  isCached(key: TokenKey): boolean {
    return this.#options.index.cutoffs.cacheLabel(key) !== '';
  }
}
