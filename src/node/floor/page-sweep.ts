/**
 * Garbage collection of B+tree pages. A tree's dead (unreferenced) pages are deleted once there is about one dead page for every two live
 * pages, or once the tree's key is overwritten with a different value or has long expired.
 *
 * A replica can't determine the dead pages from its local version alone. Paxos may never choose that version, and the next version would
 * then be built on the previous version's pages. So the sweep first commits the newest version again in a new Paxos round. Once this node
 * holds the committed version, or a later one, the only live pages are those reachable from the committed version's root and those written
 * by later versions. All other pages are permanently dead.
 *
 * Each tree is read once after a restart or a membership change. After that, it is read only when its pages or its key have changed.
 */

import { modeOf } from '../../core/consensus/key-mode.ts';
import { compareDots, type Dot } from '../../core/record/dot.ts';
import { isExpiredBy } from '../../core/record/expired-stub.ts';
import type { StoredRecord } from '../../core/record/record.ts';
import { parseTreeToken, formatTreeName, type TreeName } from '../../core/btree/tree-name.ts';
import { decodeTreeValue, countPages } from '../../core/btree/tree-value.ts';
import { partitionOf } from '../../core/ring/token.ts';
import type { StoredTree } from '../../storage/pages/page-store.ts';
import type { Store } from '../../storage/store.ts';
import { yieldToEventLoop, sleep } from '../../ports/clock.ts';
import { BackgroundTask } from '../base/background-task.ts';
import { expiryHorizonMs } from '../replica/expiry-horizon.ts';
import type { NodeContext } from '../quorum/node-context.ts';
import { replicaLimits } from '../base/replica-limits.ts';
import type { TreeCompleteness } from '../pages/tree-completeness.ts';

/** A tree is swept once it has more than `liveIds * deadRatioMax + deadPagesMin` dead pages. */
const deadRatioMax = 1 / 2;
const deadPagesMin = 8;
/** A page may hold a large value. If pages are large on average, `deadPagesMin` shrinks to the number of pages that have this size. */
const deadBytesMin = 32 * 1024;
const sweepIntervalMs = 10_000;
/** How long to wait for a committed version to reach the local disk, which may be the slowest of all replicas. */
const localWriteWaitMs = 500;

/** Maximum trees visited per event-loop tick. Reading this many takes 1 to 2 ms. */
const treesPerTick = 64;

/**
 * When to visit a tree again:
 *
 * - `next-sweep`: in the next sweep.
 * - `changed`: after the tree has changed.
 * - `floor-raised`: after the tree has changed, or its partition's floor has advanced.
 * - an expiry time: after the tree has changed, or the expiry horizon has passed that time. 0 means `changed`.
 */
type NextVisit = 'next-sweep' | 'changed' | 'floor-raised' | { readonly expiresAtMs: number };

/** A tree that needs no visit while its state stays the same. */
interface SweptTree {
  readonly fingerprint: string;
  /** The partition's floor at the last visit; undefined if the tree need not be visited again when the floor changes. */
  readonly floorMs: number | undefined;
  /** The tree must be visited again once the expiry horizon has passed this time; 0 if it need not. */
  readonly expiresAtMs: number;
}

/** Sorts after all actor ids, so a version id (dot) with this actor is later than any version with the same timestamp. */
const maxActor = '\u007e';

export class PageSweep {
  readonly #nodeContext: NodeContext;
  readonly #store: Pick<Store, 'pages' | 'readTokens' | 'listCorrupt' | 'partitionFloor'>;
  readonly #completeness: TreeCompleteness;
  readonly #isAuthoritative: (partition: number) => boolean;
  readonly #task: BackgroundTask;
  #sweptTrees = new Map<TreeName, SweptTree>();

  constructor(options: {
    readonly nodeContext: NodeContext;
    readonly store: Pick<Store, 'pages' | 'readTokens' | 'listCorrupt' | 'partitionFloor'>;
    readonly completeness: TreeCompleteness;
    readonly isAuthoritative: (partition: number) => boolean;
  }) {
    this.#nodeContext = options.nodeContext;
    this.#store = options.store;
    this.#completeness = options.completeness;
    this.#isAuthoritative = options.isAuthoritative;
    const { clock, observer, tasks } = options.nodeContext;
    const iterate = (signal: AbortSignal): Promise<number> => this.sweep(signal);
    this.#task = new BackgroundTask({
      name: 'pages',
      tasks,
      clock,
      observer,
      iterate,
      errorBackoffMs: sweepIntervalMs,
      initialDelayMs: sweepIntervalMs,
    });
  }

  start(): void {
    this.#task.start();
  }

  async stop(): Promise<void> {
    await this.#task.stop();
  }

  /** Sweeps the trees that have changed. Returns the delay before the next sweep, in ms. */
  async sweep(signal: AbortSignal): Promise<number> {
    const { clock, placement } = this.#nodeContext;
    const sweptTrees = new Map<TreeName, SweptTree>();
    const horizonMs = expiryHorizonMs(this.#nodeContext);
    for (const [index, storedTree] of this.#store.pages.stored().entries()) {
      if (index % treesPerTick === treesPerTick - 1) await yieldToEventLoop(clock);
      if (signal.aborted) return 0;
      const { tree, pages, corruptionCount } = storedTree;
      // Capture the state before the visit, so that a concurrent change triggers another visit.
      const fingerprint = `${pages} ${corruptionCount}${this.#store.pages.rootFingerprint(tree)}`;
      const floorMs = this.#store.partitionFloor(partitionOf(parseTreeToken(tree), placement.partitions));
      const previous = this.#sweptTrees.get(tree);
      if (
        previous?.fingerprint === fingerprint &&
        (previous.floorMs ?? floorMs) === floorMs &&
        !isExpiredBy(previous, horizonMs)
      ) {
        sweptTrees.set(tree, previous);
        continue;
      }
      const nextVisit = await this.#sweepTree(storedTree, signal);
      if (nextVisit === 'next-sweep') continue;
      const expiresAtMs = typeof nextVisit === 'object' ? nextVisit.expiresAtMs : 0;
      sweptTrees.set(tree, {
        fingerprint,
        floorMs: nextVisit === 'floor-raised' ? floorMs : undefined,
        expiresAtMs,
      });
    }
    this.#sweptTrees = sweptTrees;
    return sweepIntervalMs;
  }

  async #sweepTree(
    { tree, pages: pageCount, bytes, corruptPages: corruptCount }: StoredTree,
    signal: AbortSignal,
  ): Promise<NextVisit> {
    const { replica, placement, observer } = this.#nodeContext;
    const token = parseTreeToken(tree);
    const partition = partitionOf(token, placement.partitions);
    if (replica.owns(token) && !this.#isAuthoritative(partition)) return 'next-sweep';
    const { records } = await this.#store.readTokens([token], replicaLimits.recordBytesPerReply);
    // Keep all pages if a record is unreadable, since it may refer to any of them.
    if ((await this.#store.listCorrupt({ first: token, last: token }, 1)).length > 0) return 'next-sweep';
    const root = records.find((record) => isRootOf(record, tree));
    // Keep the pages of a tree that is still being received. They arrive before the root record, and may be older than the tombstone
    // floor.
    if (root === undefined && replica.isReceivingTree(tree)) return 'next-sweep';
    if (!replica.owns(token)) {
      // This node is no longer a replica of the key. Once the record has been handed over, the new replicas have the pages.
      if (records.length === 0)
        await this.#store.pages.deleteUnreferenced(tree, { liveIds: [], until: maxDotAt(Infinity) });
      return records.length === 0 ? 'next-sweep' : 'changed';
    }
    // A transaction's write intent may need the pages of both the old and the new version. Intents are resolved quickly, so retry later.
    if (!this.#isAuthoritative(partition) || records.some(({ isIntent }) => isIntent)) return 'next-sweep';
    // The round below replaces a long-expired tree with a tombstone, which releases all its pages.
    if (root !== undefined && !this.#isPurgeOverdue(root, partition)) {
      const isComplete = corruptCount === 0 || (await this.#completeness.repair(root));
      const livePageCount = countPages(decodeTreeValue(root.version.value));
      const toleratedCount = Math.min(deadPagesMin, (pageCount * deadBytesMin) / bytes);
      if (pageCount <= livePageCount * (1 + deadRatioMax) + toleratedCount)
        return isComplete ? { expiresAtMs: root.expiresAtMs } : 'next-sweep';
    }
    const [record, ...others] = records;
    // If several keys share the token, their dead pages are not collected. Such collisions are very rare.
    if (others.length > 0) return 'changed';
    let until = maxDotAt(this.#store.partitionFloor(partition));
    let liveIds: Awaited<ReturnType<TreeCompleteness['listReachablePages']>> = [];
    // If the key has no version written by consensus, all pages up to the tombstone floor are dead.
    if (record?.isConsensus === true) {
      const chosen = await this.#recommit(record, signal);
      if (chosen === undefined) return 'next-sweep';
      until = chosen.version.dot;
      if (isRootOf(chosen, tree)) liveIds = await this.#completeness.listReachablePages(chosen);
    }
    if (liveIds === undefined) return 'next-sweep';
    if (this.#nodeContext.pages.retained?.has(tree) === true) return 'next-sweep';
    const deletedCount = await this.#store.pages.deleteUnreferenced(tree, { liveIds, until });
    observer.count('pages.forgotten', deletedCount);
    return deletedCount > 0 ? 'next-sweep' : 'floor-raised';
  }

  /**
   * Whether a tree expired long ago, and the tombstone floor is late in purging it. While the floor advances, it purges expired trees without
   * the cost of a Paxos round.
   */
  #isPurgeOverdue(root: StoredRecord, partition: number): boolean {
    const { config } = this.#nodeContext;
    const horizonMs = expiryHorizonMs(this.#nodeContext);
    const isFloorLate = this.#store.partitionFloor(partition) < horizonMs - 2 * config.timing.floorMs;
    return isFloorLate && isExpiredBy(root, horizonMs) && modeOf(this.#nodeContext, root).isHomeRegion;
  }

  /**
   * Commits the key's value again in a new Paxos round. Returns the chosen version, provided that this node holds that version or a later
   * one. A version is chosen as soon as a quorum has it, so it may not have reached the local disk yet.
   */
  async #recommit(record: StoredRecord, signal: AbortSignal): Promise<StoredRecord | undefined> {
    const { consensus, config, clock } = this.#nodeContext;
    // This region does not run consensus for the key. Later versions are plain writes or come from the key's home region, and bring their
    // own pages.
    if (!modeOf(this.#nodeContext, record).isHomeRegion) return record;
    const chosenRecord = await consensus.settle(record, config.timing.requestTimeoutMs, signal);
    if (chosenRecord === undefined) return undefined;
    if (!(await this.#hasLocally(chosenRecord))) await sleep(clock, localWriteWaitMs, signal);
    return (await this.#hasLocally(chosenRecord)) ? chosenRecord : undefined;
  }

  async #hasLocally(chosenRecord: StoredRecord): Promise<boolean> {
    const { records } = await this.#store.readTokens([chosenRecord.token], replicaLimits.recordBytesPerReply);
    return records.some(
      (record) => record.hasKey(chosenRecord.key) && compareDots(record, chosenRecord) >= 0,
    );
  }
}

function isRootOf(record: StoredRecord, tree: string): boolean {
  return (
    record.isTree && formatTreeName(record.token, decodeTreeValue(record.version.value).createdBy) === tree
  );
}

function maxDotAt(wallMs: number): Dot {
  return { wallMs, counter: 0xffff, actor: maxActor };
}
