/**
 * Counts the live keys of a key group that are in a scope. The group's B+tree knows the size and the expiry times of each subtree, so few
 * pages are read: those at the scope's boundaries, and those in which only some keys have expired.
 */

import type { BTree, PositionRange } from '../../core/btree/btree.ts';
import { compareBytes } from '../../core/bytes/bytes.ts';
import { databasePrefixLength, findHashTag } from '../../core/groups/named-groups.ts';
import { toKeyIntervals, type KeyInterval } from '../../core/keys/key-scope.ts';
import { isExpiredBy } from '../../core/record/expired-stub.ts';
import { keyBytes } from '../../core/record/key-bytes.ts';
import { slotOf } from '../../core/ring/partitioner.ts';
import { withPages } from '../pages/tree-pages.ts';
import { replicaLimits } from '../base/replica-limits.ts';
import type { CountRequest, OpenGroup } from '../requests/api/request-outcomes.ts';
import type { ClockApi } from '../requests/api/client-api.ts';

export interface GroupCounterOptions extends Pick<ClockApi, 'wallNow'> {
  readonly yieldToEventLoop: () => Promise<void>;
}

/** Counts the groups of one request. They may be counted concurrently, and then share each event-loop tick's budget. */
export class GroupCounter {
  readonly #options: GroupCounterOptions;
  readonly #intervals: readonly KeyInterval[];
  readonly #slots: CountRequest['slots'];
  #lastTick = Promise.resolve();
  #keysInLastTick = 0;

  constructor(options: GroupCounterOptions, { scope, slots }: CountRequest) {
    this.#options = options;
    this.#intervals = toKeyIntervals(scope);
    this.#slots = slots;
  }

  /** Resolves to undefined if part of the group's B+tree is unavailable. */
  readonly count = async ({ key, tree, pages }: OpenGroup): Promise<number | undefined> => {
    // The keys of a hash-tag group share their slot. In other groups, each key must be listed for its slot.
    const hasOneSlot = findHashTag(keyBytes(key)) !== undefined;
    if (hasOneSlot && !isInSlots(this.#slots, key)) return 0;
    const slots = hasOneSlot ? undefined : this.#slots;
    const nowMs = this.#options.wallNow();
    const spans = (await withPages(pages, () => findPositions(tree, this.#intervals)))?.result;
    if (spans === undefined) return undefined;
    if (slots === undefined && !isExpiredBy(tree, nowMs))
      return spans.reduce((sum, { start, end }) => sum + end - start, 0);
    let count = 0;
    for (const batch of splitIntoBatches(spans)) {
      const size = batch.end - batch.start;
      await this.#waitForTick(size);
      const lookup = await withPages(pages, () =>
        slots === undefined
          ? size - tree.countExpired(batch, nowMs)
          : tree
              .slice(batch.start, batch.end)
              .filter((each) => !isExpiredBy(each, nowMs) && isInSlots(slots, each.key)).length,
      );
      if (lookup === undefined) return undefined;
      count += lookup.result;
    }
    return count;
  };

  #waitForTick(keyCount: number): Promise<void> {
    this.#keysInLastTick += keyCount;
    if (this.#keysInLastTick > replicaLimits.keysPerListBatch) {
      this.#keysInLastTick = keyCount;
      this.#lastTick = this.#lastTick.then(this.#options.yieldToEventLoop);
    }
    return this.#lastTick;
  }
}

/** Whether the name that a Redis client uses for a stored key is in one of the hash slots. */
export function isInSlots(slots: CountRequest['slots'], key: Uint8Array): boolean {
  return slots?.has(slotOf(key.subarray(databasePrefixLength(keyBytes(key))))) ?? true;
}

/** The positions of the keys in each of the ascending intervals. */
function findPositions(tree: BTree, intervals: readonly KeyInterval[]): readonly PositionRange[] {
  let position = 0;
  let next = tree.at(position);
  // Most boundaries have no key between them, and need no lookup.
  const advanceTo = (boundary: Uint8Array | undefined): number => {
    if (boundary === undefined) return tree.length;
    if (next !== undefined && compareBytes(next.key, boundary) < 0) {
      position = tree.rank(boundary);
      next = tree.at(position);
    }
    return position;
  };
  return intervals.map(({ start, end }) => ({ start: advanceTo(start), end: advanceTo(end) }));
}

function* splitIntoBatches(spans: readonly PositionRange[]): Generator<PositionRange> {
  const { keysPerListBatch } = replicaLimits;
  for (const { start, end } of spans) {
    for (let from = start; from < end; from += keysPerListBatch)
      yield { start: from, end: Math.min(end, from + keysPerListBatch) };
  }
}
