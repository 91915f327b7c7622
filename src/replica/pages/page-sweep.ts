/**
 * Garbage collection of B+tree pages. Unreferenced pages are deleted once a tree has half as many dead pages as live pages, or once its key
 * holds a different value.
 *
 * A replica can't tell from its own version which pages are dead: Paxos may never choose that version, and the next version then needs the
 * pages of its predecessor. So the newest version is first rewritten by a consensus round. Once this node holds the result, or a later
 * version, the only live pages are those reachable from its root and those written by later versions. All other pages are permanently dead.
 *
 * A tree is read once after a start or a change of members, and then only after its pages or its key have changed.
 */

import { compareDots, type Dot } from '../../core/record/dot.ts';
import type { StoredRecord } from '../../core/record/record.ts';
import { tokenOfTree, treeName, type TreeName } from '../../core/pages/tree-name.ts';
import { decodeTreeValue, pagesOf } from '../../core/pages/tree-value.ts';
import { partitionOf } from '../../core/ring/token.ts';
import type { HeldTree } from '../../storage/pages/page-store.ts';
import type { Store } from '../../storage/store.ts';
import { nextTurn, sleep } from '../../ports/clock.ts';
import { BackgroundTask } from '../background-task.ts';
import type { NodeContext } from '../node-context.ts';
import { replicaLimits } from '../replica-limits.ts';
import type { WholeTrees } from './whole-trees.ts';

/** A tree is swept once its dead pages exceed this share of its live pages, plus `deadMin`. */
const deadShareMax = 1 / 2;
const deadMin = 8;
const lookMs = 10_000;
/** How long to wait for this node's own disk, which may be the slowest of all replicas. */
const ownWriteMs = 500;

/** The trees visited per event-loop tick: a millisecond or two if they are read. */
const treesPerTurn = 64;

/**
 * When a tree needs its next visit: at the next sweep, after it has changed, or after either a change or a rise of its partition's
 * stability floor (the tombstone GC watermark).
 */
type NextVisit = 'next-sweep' | 'changed' | 'floor-raised';

/** A tree that needs no visit while its state stays the same. */
interface SettledTree {
  readonly state: string;
  /** Undefined if the floor does not matter. */
  readonly floorMs: number | undefined;
}

/** Sorts after all actor ids, so a version id (dot) with this actor is later than any version with the same timestamp. */
const lastActor = '\u007e';

export class PageSweep {
  readonly #nodeContext: NodeContext;
  readonly #store: Pick<Store, 'pages' | 'readTokens' | 'listDamaged' | 'floorOf'>;
  readonly #trees: WholeTrees;
  readonly #vouchesFor: (partition: number) => boolean;
  readonly #task: BackgroundTask;
  #settled = new Map<TreeName, SettledTree>();

  constructor(options: {
    readonly nodeContext: NodeContext;
    readonly store: Pick<Store, 'pages' | 'readTokens' | 'listDamaged' | 'floorOf'>;
    readonly trees: WholeTrees;
    readonly vouchesFor: (partition: number) => boolean;
  }) {
    this.#nodeContext = options.nodeContext;
    this.#store = options.store;
    this.#trees = options.trees;
    this.#vouchesFor = options.vouchesFor;
    const { clock, observer } = options.nodeContext;
    const iterate = (signal: AbortSignal): Promise<number> => this.sweep(signal);
    this.#task = new BackgroundTask({
      name: 'pages',
      clock,
      observer,
      iterate,
      pauseAfterErrorMs: lookMs,
      firstAfterMs: lookMs,
    });
  }

  start(): void {
    this.#task.start();
  }

  async stop(): Promise<void> {
    await this.#task.stop();
  }

  /** Sweeps the trees that have changed; returns how long to wait before the next time. */
  async sweep(signal: AbortSignal): Promise<number> {
    const { clock, placement } = this.#nodeContext;
    const settled = new Map<TreeName, SettledTree>();
    for (const [number, held] of this.#store.pages.held().entries()) {
      if (number % treesPerTurn === treesPerTurn - 1) await nextTurn(clock);
      if (signal.aborted) return 0;
      const { tree, pages, damaged } = held;
      // Noted before the visit, so that a change during it causes another one.
      const state = `${pages} ${damaged}${this.#store.pages.keyState(tree)}`;
      const floorMs = this.#store.floorOf(partitionOf(tokenOfTree(tree), placement.partitions));
      const known = this.#settled.get(tree);
      if (known?.state === state && (known.floorMs ?? floorMs) === floorMs) {
        settled.set(tree, known);
        continue;
      }
      const next = await this.#sweepTree(held, signal);
      if (next !== 'next-sweep')
        settled.set(tree, { state, floorMs: next === 'changed' ? undefined : floorMs });
    }
    this.#settled = settled;
    return lookMs;
  }

  async #sweepTree({ tree, pages, damaged }: HeldTree, signal: AbortSignal): Promise<NextVisit> {
    const { replica, placement, observer } = this.#nodeContext;
    const token = tokenOfTree(tree);
    const partition = partitionOf(token, placement.partitions);
    if (replica.owns(token) && !this.#vouchesFor(partition)) return 'next-sweep';
    const { records } = await this.#store.readTokens([token], replicaLimits.treeRecordsBytesPerReply);
    // A record that can't be read may need any of the pages.
    if ((await this.#store.listDamaged({ first: token, last: token }, 1)).length > 0) return 'next-sweep';
    const root = records.find((record) => isRootOf(record, tree));
    // The pages of a tree arrive before its version, and may be older than the stability floor.
    if (root === undefined && replica.isArriving(tree)) return 'next-sweep';
    if (!replica.owns(token)) {
      // A tree that was handed over has its pages elsewhere.
      if (records.length === 0) await this.#store.pages.forget(tree, { live: [], until: endOf(Infinity) });
      return records.length === 0 ? 'next-sweep' : 'changed';
    }
    // The write intent of a transaction may need the pages of both the old and the new version. It will be resolved shortly.
    if (!this.#vouchesFor(partition) || records.some(({ isIntent }) => isIntent)) return 'next-sweep';
    if (root !== undefined) {
      const isWhole = damaged === 0 || (await this.#trees.mend(root));
      const live = pagesOf(decodeTreeValue(root.version.value));
      if (pages <= live * (1 + deadShareMax) + deadMin) return isWhole ? 'changed' : 'next-sweep';
    }
    const [record, ...others] = records;
    // Two keys with one token are so rare that their garbage may stay.
    if (others.length > 0) return 'changed';
    let until = endOf(this.#store.floorOf(partition));
    let live: Awaited<ReturnType<WholeTrees['namesBelow']>> = [];
    // Without a consensus version, all pages up to the stability floor are dead.
    if (record?.agreed === true) {
      const decided = await this.#decided(record, signal);
      if (decided === undefined) return 'next-sweep';
      until = decided.version.dot;
      if (isRootOf(decided, tree)) live = await this.#trees.namesBelow(decided);
    }
    if (live === undefined) return 'next-sweep';
    const forgotten = await this.#store.pages.forget(tree, { live, until });
    observer.count('pages.forgotten', forgotten);
    return forgotten > 0 ? 'next-sweep' : 'floor-raised';
  }

  /**
   * Rewrites a key and returns the chosen version, if this node holds it or a later version derived from it. A version is chosen once a
   * quorum has it, so it may still be on its way to this disk.
   */
  async #decided(key: StoredRecord, signal: AbortSignal): Promise<StoredRecord | undefined> {
    const { agreement, config, clock, homes } = this.#nodeContext;
    // Consensus for this key does not run here. Later versions are plain writes or come from the home region, and bring their own pages.
    if (homes?.isAgreedHere(key) === false) return key;
    const written = await agreement.settle(key, config.timing.requestTimeoutMs, signal);
    if (written === undefined) return undefined;
    if (!(await this.#holds(written))) await sleep(clock, ownWriteMs, signal);
    return (await this.#holds(written)) ? written : undefined;
  }

  async #holds(written: StoredRecord): Promise<boolean> {
    const { records } = await this.#store.readTokens([written.token], replicaLimits.treeRecordsBytesPerReply);
    return records.some((record) => record.hasKey(written.key) && compareDots(record, written) >= 0);
  }
}

function isRootOf(record: StoredRecord, tree: string): boolean {
  return record.isTree && treeName(record.token, decodeTreeValue(record.version.value).began) === tree;
}

function endOf(wallMs: number): Dot {
  return { wallMs, counter: 0xffff, actor: lastActor };
}
