/**
 * Serves this node's B+tree pages to peers, and fetches missing pages by name. Pages are immutable, so any node that has a page can supply
 * it. A node that has a page also has all of that page's descendants.
 */

import type { NodeId } from '../../core/config.ts';
import { equalBytes } from '../../core/bytes/bytes.ts';
import type { PageLimits } from '../../core/btree/page-split.ts';
import { pageLimits } from '../../core/btree/btree.ts';
import { PageMap } from '../../core/btree/page-map.ts';
import type { PageId } from '../../core/btree/page-id.ts';
import { parseTreeToken, type TreeName } from '../../core/btree/tree-name.ts';
import { verifyRecord, type StoredRecord } from '../../core/record/record.ts';
import { partitionOf } from '../../core/ring/token.ts';
import { pagesPerRequest, type GetPagesRequest, type PagesReply } from '../../protocol/page-messages.ts';
import type { PageStore } from '../../storage/pages/page-store.ts';
import type { NodeContext } from '../quorum/node-context.ts';
import { LargeFetchLimiter } from '../requests/admission/large-fetch-limiter.ts';
import { hedge } from '../quorum/hedged-calls.ts';
import { PageCache } from '../pages/page-cache.ts';
import { RetainedTrees } from '../pages/retained-trees.ts';
import { openTreePages, type PageSources, type TreePages } from '../pages/tree-pages.ts';
import type { RemoteRegions } from '../peers/remote-regions.ts';

/** The maximum total size of the pages in one reply. Only unusually large pages reach this limit. */
const replyBytesMax = 1024 * 1024;

export interface PageExchangeOptions extends Pick<
  NodeContext,
  'config' | 'placement' | 'rpc' | 'isUp' | 'checksum' | 'observer' | 'clock' | 'suspicion'
> {
  readonly pageStore: PageStore;
  /** Former members. One of them may come back online with pages that no other node has. */
  readonly removed: readonly NodeId[];
  /** The peers in other regions. A region that replicates a record to this region also has that record's pages. */
  readonly remoteRegions?: Pick<RemoteRegions, 'activeRegions' | 'isUp'> | undefined;
}

/** A node that may have the missing pages, and the RPC client for it. */
interface PeerSource {
  readonly peer: NodeId;
  readonly rpc: Pick<NodeContext['rpc'], 'callOne'>;
}

export class PageExchange implements PageSources {
  readonly store: PageStore;
  readonly cache = new PageCache();
  readonly limits: PageLimits;
  readonly retained: RetainedTrees;
  readonly #options: PageExchangeOptions;
  readonly #largeFetchLimiter = new LargeFetchLimiter();

  constructor(options: PageExchangeOptions) {
    this.#options = options;
    this.store = options.pageStore;
    this.retained = new RetainedTrees(options.clock);
    this.limits = options.config.pageLimits ?? pageLimits;
  }

  pagesOf(record: StoredRecord | undefined): TreePages | undefined {
    return openTreePages(record, this);
  }

  /** Asks the tree's replicas to keep its dead pages for a while, and does not wait for them. */
  retain(tree: TreeName): void {
    const { placement, rpc } = this.#options;
    for (const peer of placement.replicaIds(partitionOf(parseTreeToken(tree), placement.partitions)))
      void this.#requestPages(peer, rpc, tree, []);
  }

  /** Handles a peer's request for pages. The reply omits pages that this node does not have. Never rejects. */
  async handle({ tree, names }: Pick<GetPagesRequest, 'tree' | 'names'>): Promise<PagesReply> {
    if (names.length === 0) this.retained.renew(tree);
    const records: StoredRecord[] = [];
    let bytes = 0;
    for (const id of names) {
      const record = await this.store.get(tree, id);
      if (record === undefined) continue;
      bytes += record.length;
      if (bytes > replyBytesMax && records.length > 0) break;
      records.push(record);
    }
    return { kind: 'pages', records };
  }

  /**
   * Fetches pages until all are found or all nodes have been tried. Tries the key's replicas first, then all other members, and finally the
   * key's replicas in other regions. If a node is overdue, the next is asked too. This node comes last, because the pages of a version that
   * it was just storing may have reached its disk by then. Returns the pages that were found. Never rejects.
   */
  async fetch(tree: TreeName, ids: readonly PageId[], valueBytes = 0): Promise<readonly StoredRecord[]> {
    if (valueBytes === 0) return await this.#fetch(tree, ids);
    await new Promise<void>((start) => this.#largeFetchLimiter.acquire(valueBytes, start));
    return await this.#fetch(tree, ids).finally(() => this.#largeFetchLimiter.release(valueBytes));
  }

  async #fetch(tree: TreeName, ids: readonly PageId[]): Promise<readonly StoredRecord[]> {
    const foundPages = new PageMap<StoredRecord>();
    let missingIds = ids;
    let sources = this.#listSources(tree);
    while (missingIds.length > 0) {
      const requestedIds = missingIds.slice(0, pagesPerRequest);
      const attempts = sources.map((source) => async () => {
        const records = await this.#requestPages(source.peer, source.rpc, tree, requestedIds);
        if (records.length > 0) return { source, records };
        sources = sources.filter((other) => other !== source);
        return undefined;
      });
      const reply = await hedge(this.#options, attempts);
      if (reply === undefined) break;
      sources = [reply.source, ...sources.filter((other) => other !== reply.source)];
      for (const record of reply.records) foundPages.set(record.key, record);
      const stillMissing = requestedIds.filter((id) => foundPages.get(id) === undefined);
      missingIds = [...stillMissing, ...missingIds.slice(requestedIds.length)];
    }
    this.#options.observer.count('pages.fetched', foundPages.size);
    if (missingIds.length > 0) this.#options.observer.count('pages.not-found', missingIds.length);
    return foundPages.values();
  }

  #listSources(tree: TreeName): readonly PeerSource[] {
    const { config, placement, isUp, removed, rpc, remoteRegions, suspicion } = this.#options;
    const partition = partitionOf(parseTreeToken(tree), placement.partitions);
    const replicaIds = placement.replicaIds(partition);
    const otherMembers = [...config.members.map(({ id }) => id), ...removed].filter(
      (id) => !replicaIds.includes(id),
    );
    const byRank = (left: NodeId, right: NodeId): number => suspicion.rank(left) - suspicion.rank(right);
    const localPeers = [...replicaIds.toSorted(byRank), ...otherMembers.toSorted(byRank)].filter(
      (id) => id !== config.id && isUp(id),
    );
    const remoteSources = (remoteRegions?.activeRegions ?? []).flatMap((region) =>
      region
        .replicasOf(partition)
        .filter((id) => remoteRegions?.isUp(id) === true)
        .map((peer) => ({ peer, rpc: region.rpc })),
    );
    return [...localPeers.map((peer) => ({ peer, rpc })), ...remoteSources, { peer: config.id, rpc }];
  }

  async #requestPages(
    peer: NodeId,
    rpc: PeerSource['rpc'],
    tree: TreeName,
    ids: readonly PageId[],
  ): Promise<readonly StoredRecord[]> {
    const { config, checksum } = this.#options;
    const { requestTimeoutMs: timeoutMs } = config.timing;
    const request = { kind: 'get-pages', timeoutMs, tree, names: ids } as const;
    const reply = await (peer === config.id ? this.handle(request) : rpc.callOne(peer, request, timeoutMs));
    if (reply.kind !== 'pages') return [];
    const isValid = (record: StoredRecord): boolean =>
      verifyRecord(record, checksum) && ids.some((id) => equalBytes(id, record.key));
    return reply.records.filter(isValid);
  }
}
