/**
 * Counts the live keys of token ranges (core/merkle/range-count.ts). It walks the index, and reads nothing from the disk. Running totals
 * would cost every write, and could not follow expiry.
 *
 * A range is counted within one event-loop tick, so no write moves its slots. A range that is too large for that is refused.
 */

import { outOfRange } from '../../core/errors.ts';
import type { Overlap } from '../../core/keys/key-scope.ts';
import { limits } from '../../core/limits.ts';
import type { CountQuery, RangeCount } from '../../core/merkle/range-count.ts';
import { emptyRangeHash } from '../../core/merkle/range-hash.ts';
import { isInRange, type Token, type TokenRange } from '../../core/ring/token.ts';
import { yieldToEventLoop, type Clock } from '../../ports/clock.ts';
import {
  corruptFlag,
  flagsWord,
  isIntentSlot,
  isTombstoneSlot,
  readBranch,
  readExpiry,
  slotWords,
} from '../index/index-slot.ts';
import type { LogIndex } from '../index/log-index.ts';
import type { PartitionIndex } from '../index/partition-index.ts';
import { storageLimits } from '../storage-limits.ts';

interface SlotQuery {
  readonly atMs: number;
  readonly classifyOrdinal: (ordinal: number) => Overlap;
  /** The tokens whose branch says nothing about their keys. */
  readonly specialTokens: readonly Token[];
}

/** See `Store.countRanges`. */
export async function countRanges(
  { index, clock }: { readonly index: LogIndex; readonly clock: Pick<Clock, 'setImmediate'> },
  ranges: readonly TokenRange[],
  { scope, groupTokens, atMs }: CountQuery,
): Promise<readonly RangeCount[]> {
  const prefixTokens = [...scope.prefixes, ...scope.excludedPrefixes].map((key) =>
    index.partitioner.tokenOf(key),
  );
  const specialTokens = [...groupTokens, ...prefixTokens];
  const counts: RangeCount[] = [];
  let classifyOrdinal = index.branches.createClassifier(scope);
  let slotsThisTick = 0;
  for (const range of ranges) {
    if (slotsThisTick >= limits.merkleSlotsPerSlice) {
      await yieldToEventLoop(clock);
      classifyOrdinal = index.branches.createClassifier(scope);
      slotsThisTick = 0;
    }
    const table = index.replicaSpace.table(range.first);
    const slots = findSlots(table, range);
    const slotCount = slots.to - slots.from;
    if (slotCount > storageLimits.countedSlotsMax) {
      counts.push({ live: emptyRangeHash, undecidedTokens: [], isComplete: false, decidedCount: slotCount });
      continue;
    }
    const ownTokens = specialTokens.filter((token) => isInRange(token, range));
    counts.push(countSlots(table, slots, { atMs, classifyOrdinal, specialTokens: ownTokens }));
    slotsThisTick += slotCount;
  }
  return counts;
}

/** The slots from `from` up to `to` (exclusive), some of which are empty. */
interface SlotSpan {
  readonly from: number;
  readonly to: number;
}

function findSlots(table: PartitionIndex, { first, last }: TokenRange): SlotSpan {
  const from = table.seek(first);
  if (from < 0) return { from: 0, to: 0 };
  let to = table.seek(last);
  while (to >= 0 && table.isTokenAt(to, last)) to++;
  return { from, to: to < 0 ? table.slotCount : to };
}

/** Reads the words of the slots directly, which is several times as fast as the table's accessors. */
function countSlots(table: PartitionIndex, { from, to }: SlotSpan, query: SlotQuery): RangeCount {
  const { words } = table;
  const undecidedTokens: Token[] = [];
  let [high, low, count, decidedCount] = [0, 0, 0, 0];
  for (let slot = from; slot < to; slot++) {
    const slotStart = slot * slotWords;
    if (words[slotStart + flagsWord] === 0) continue;
    const tokenHigh = words[slotStart] ?? outOfRange();
    const tokenLow = words[slotStart + 1] ?? outOfRange();
    // A scan of a token lists all keys that share it, so the index must count none of them.
    const isShared =
      slot + 1 < to && words[slotStart + slotWords + 1] === tokenLow && table.findNext(slot) >= 0;
    const overlap = isShared ? 'some' : classifySlot(words, slotStart, query);
    if (overlap === 'some') {
      undecidedTokens.push({ high: tokenHigh, low: tokenLow });
      while (table.findNext(slot) >= 0) slot++;
      continue;
    }
    decidedCount++;
    if (overlap === 'none') continue;
    // Tokens are hashes already.
    high = (high + tokenHigh) | 0;
    low = (low + tokenLow) | 0;
    count++;
  }
  const isComplete = undecidedTokens.length <= limits.undecidedTokensPerRange;
  const live = { high: high >>> 0, low: low >>> 0, count };
  return { live, undecidedTokens: isComplete ? undecidedTokens : [], isComplete, decidedCount };
}

/** Whether a slot stands for one live key in the scope (`all`), or for none. */
function classifySlot(words: Uint32Array, slotStart: number, query: SlotQuery): Overlap {
  const flags = words[slotStart + flagsWord] ?? outOfRange();
  if ((flags & corruptFlag) !== 0) return 'some';
  if (isTombstoneSlot(flags)) return 'none';
  const expiresAtMs = readExpiry(words, slotStart);
  if (expiresAtMs !== 0 && expiresAtMs <= query.atMs) return 'none';
  for (const { high, low } of query.specialTokens)
    if (words[slotStart] === high && words[slotStart + 1] === low) return 'some';
  const overlap = query.classifyOrdinal(readBranch(words, slotStart));
  return overlap === 'all' && isIntentSlot(flags) ? 'some' : overlap;
}
