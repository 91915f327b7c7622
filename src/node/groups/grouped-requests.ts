/**
 * The key group layer for reads and plain writes. Requests for ungrouped keys pass on to the coordinator unchanged. The reads of one group
 * share a read of its record, and its writes share an atomic update (group-writes.ts).
 */

import type { GroupKeys } from '../../core/groups/group-keys.ts';
import { MissingPagesError } from '../../core/btree/missing-pages.ts';
import { copyKey, keyBytes, keyView, keyToString, type KeyBytes } from '../../core/record/key-bytes.ts';
import {
  DelegatingPageLoader,
  pagesUnavailableRefusal,
  withPages,
  type TreePages,
} from '../pages/tree-pages.ts';
import type {
  ClientRequest,
  ClientRequests,
  ReadRequest,
  WriteRequest,
} from '../requests/api/client-request.ts';
import type { ReadMemoryBudget, ReadOutcome, RequestOptions } from '../requests/api/request-outcomes.ts';
import type { CurrentValue } from '../requests/api/update-request.ts';
import { toRefusal } from '../requests/api/write-validation.ts';
import type { GroupWrites } from './group-writes.ts';
import type { KeySnapshot, readSnapshot } from '../transactions/snapshot-read.ts';
import type { UpdateApi } from '../requests/api/client-api.ts';

export interface GroupedRequestsOptions {
  /** Serves the keys outside groups. */
  readonly records: Pick<ClientRequests, 'get' | 'put'>;
  readonly keys: Pick<GroupKeys, 'hasGroups'>;
  readonly writes: GroupWrites;
  readonly groupOf: (key: KeyBytes) => Uint8Array | undefined;
  readonly readKeys: (request: Parameters<UpdateApi['readSnapshot']>[0]) => ReturnType<typeof readSnapshot>;
}

interface GroupBatch<Request> {
  readonly groupKey: Uint8Array;
  readonly requests: Request[];
}

/** The reads of one group share their B+tree pages, without a reservation, up to this many bytes per read. */
const sharedPageBytesPerRead = 64 * 1024;

export class GroupedRequests {
  readonly #options: GroupedRequestsOptions;

  constructor(options: GroupedRequestsOptions) {
    this.#options = options;
  }

  get(reads: readonly ReadRequest[]): void {
    if (!this.#hasGroupedKey(reads)) return this.#options.records.get(reads);
    const { ungrouped, groupBatches } = this.#split(reads, ({ options }) => hasCustomOptions(options));
    if (ungrouped.length > 0) this.#options.records.get(ungrouped);
    for (const { requests } of groupBatches) void this.#serveReads(requests);
  }

  put(writes: readonly WriteRequest[]): void {
    if (!this.#hasGroupedKey(writes)) return this.#options.records.put(writes);
    const { ungrouped, groupBatches } = this.#split(writes, () => false);
    if (ungrouped.length > 0) this.#options.records.put(ungrouped);
    for (const { groupKey, requests } of groupBatches) this.#options.writes.add(groupKey, requests);
  }

  #hasGroupedKey(requests: readonly ClientRequest<never>[]): boolean {
    return (
      this.#options.keys.hasGroups && requests.some((request) => this.#options.groupOf(request) !== undefined)
    );
  }

  /** Splits requests into one batch per key group, and `ungrouped` for ungrouped keys. A request that matches `needsOwnBatch` gets its own batch. */
  #split<Request extends ClientRequest<never>>(
    requests: readonly Request[],
    needsOwnBatch: (request: Request) => boolean,
  ): { readonly ungrouped: readonly Request[]; readonly groupBatches: Iterable<GroupBatch<Request>> } {
    const groupBatches = new Map<string, GroupBatch<Request>>();
    const ungrouped = requests.filter((request, index) => {
      const groupKey = this.#options.groupOf(request);
      if (groupKey === undefined) return true;
      const batchKey = keyToString(keyBytes(groupKey)) + (needsOwnBatch(request) ? `\0${index}` : '');
      const batch = groupBatches.get(batchKey);
      if (batch === undefined)
        groupBatches.set(batchKey, { groupKey: copyKey(groupKey), requests: [request] });
      else batch.requests.push(request);
      return false;
    });
    return { ungrouped, groupBatches: groupBatches.values() };
  }

  /** Serves several reads of one group with a single read of the group's record. Never rejects. */
  async #serveReads(reads: readonly ReadRequest[]): Promise<void> {
    let outcomes: readonly ReadOutcome[];
    try {
      outcomes = await this.#readAll(reads);
    } catch (error) {
      const failure = { kind: 'unavailable', ...toRefusal(error), answered: 0, required: 0 } as const;
      outcomes = reads.map(() => failure);
    }
    for (const [index, request] of reads.entries()) {
      const outcome = outcomes[index];
      if (outcome !== undefined) request.onOutcome(outcome);
    }
  }

  async #readAll(reads: readonly ReadRequest[]): Promise<readonly ReadOutcome[]> {
    const [first] = reads;
    if (first === undefined) return [];
    const isSingleClient = first.client !== undefined && reads.every(({ client }) => client === first.client);
    const snapshot = await this.#options.readKeys({
      ...first.options,
      key: keyView(first),
      memory: reads.length === 1 ? first.memory : undefined,
      timeline: first.timeline,
      ...(isSingleClient ? { client: first.client } : {}),
    });
    shareWait(reads);
    if (snapshot.kind === 'unavailable') return reads.map(() => snapshot);
    const { pages, answered, required } = snapshot;
    let refusal: ReturnType<ReadMemoryBudget['admit']>;
    let isLarge = false;
    const loadPages = async (): Promise<boolean> => {
      const bytes = pages?.bytes ?? 0;
      isLarge = bytes > sharedPageBytesPerRead * reads.length;
      if (isLarge && reads.length === 1) refusal = first.memory?.admit(first.token, bytes);
      return (!isLarge || (reads.length === 1 && refusal === undefined)) && (await pages?.load()) === true;
    };
    const lookup = await withPages(pages && new DelegatingPageLoader(() => pages.hasMissing, loadPages), () =>
      reads.map((request) => readKeyFromSnapshot(snapshot, keyView(request))),
    );
    if (lookup !== undefined) return lookup.result;
    // Large values are read one by one, so that each client reserves the memory for its own.
    if (isLarge && reads.length > 1)
      return (await Promise.all(reads.map((read) => this.#readAll([read])))).flat();
    return reads.map(() => ({
      kind: 'unavailable' as const,
      ...(refusal ?? pagesUnavailableRefusal),
      answered,
      required,
    }));
  }
}

/** Whether a read overrides the default quorum or timeout. */
function hasCustomOptions({ r, timeoutMs }: RequestOptions = {}): boolean {
  return r !== undefined || timeoutMs !== undefined;
}

/**
 * Looks up a key in a snapshot of its group. If a B+tree page is not loaded, the caller must load the page and call this function again.
 */
function readKeyFromSnapshot(
  { stored: getValue, pagesOf, recordDot, answered, required }: KeySnapshot,
  key: Uint8Array,
): ReadOutcome {
  try {
    const current = getValue(key);
    if (current === undefined)
      return { kind: 'missing', fingerprint: undefined, groupDot: recordDot(), answered, required };
    return toFoundOutcome(current, pagesOf(current), { answered, required });
  } catch (error) {
    if (error instanceof MissingPagesError)
      return { kind: 'unavailable' as const, ...pagesUnavailableRefusal, answered, required };
    return { kind: 'unavailable', ...toRefusal(error), answered, required };
  }
}

/** The outcome of a read that found a grouped key. `pages` are those of a large collection. */
export function toFoundOutcome(
  { value, contentType, expiresAtMs, dot }: CurrentValue,
  pages: TreePages | undefined,
  { answered, required }: Pick<ReadOutcome, 'answered' | 'required'>,
): ReadOutcome {
  const version = { value, contentType, expiresAtMs, dot, tombstone: false, checksum: 0 };
  if (pages === undefined) return { kind: 'found', version, answered, required };
  return { kind: 'found', version: { ...version, isTree: true }, pages, answered, required };
}

/** The shared read of a group has the timeline of the first request. The others need one only if that read had to queue. */
function shareWait(reads: readonly ReadRequest[]): void {
  const shared = reads[0]?.timeline;
  if (shared?.hasQueued !== true) return;
  shared.update();
  for (const { timeline } of reads) if (timeline !== shared) timeline?.include(shared);
}
