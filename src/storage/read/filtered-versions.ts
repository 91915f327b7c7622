/**
 * Lists the versions that match a key filter (core/keys/key-branch.ts). It walks the index, and reads nothing from the disk.
 *
 * Writes can move index slots, so after yielding to the event loop the walk resumes from a token rather than a slot number.
 */

import type { KeyFilter } from '../../core/keys/key-branch.ts';
import { compareTokens, isInRange, type Token, type TokenRange } from '../../core/ring/token.ts';
import { yieldToEventLoop, type Clock } from '../../ports/clock.ts';
import { findMatchingSlot, type SlotFilter } from '../index/index-slot.ts';
import type { LogIndex } from '../index/log-index.ts';
import type { PartitionIndex } from '../index/partition-index.ts';
import { storageLimits } from '../storage-limits.ts';
import type { ListedVersion, VersionPage } from '../store.ts';
import { versionAt } from './merkle-reader.ts';

/** See `Store.listFiltered`. */
export async function listFiltered(
  { index, clock }: { readonly index: LogIndex; readonly clock: Pick<Clock, 'setImmediate'> },
  ranges: readonly TokenRange[],
  { filter, limit }: { readonly filter: KeyFilter; readonly limit: number },
): Promise<VersionPage> {
  const { filteredSlotsPerTick, filteredSlotsMax } = storageLimits;
  const { prefixes, expiringFromMs } = filter;
  const tokens = [...filter.tokens, ...prefixes.map((prefix) => index.partitioner.tokenOf(prefix))];
  const buildSelection = (): SlotFilter => ({
    branches: index.branches.buildSelection(filter),
    expiringFromMs,
  });
  const versions: ListedVersion[] = [];
  let slotFilter = buildSelection();
  let [slotsVisited, visitedBeforeYield] = [0, 0];
  for (const { first, last } of ranges) {
    const table = index.replicaSpace.table(first);
    for (let cursor: Token | undefined = first; cursor !== undefined;) {
      if (versions.length >= limit || slotsVisited >= filteredSlotsMax) return { versions, next: cursor };
      if (slotsVisited - visitedBeforeYield >= filteredSlotsPerTick) {
        await yieldToEventLoop(clock);
        visitedBeforeYield = slotsVisited;
        slotFilter = buildSelection();
      }
      const result = scanSlice(
        table,
        { first: cursor, last },
        { slotFilter, tokens, limit: limit - versions.length },
      );
      for (const token of result.matchingTokens) {
        for (let slot = table.find(token); slot >= 0; slot = table.findNext(slot)) {
          if (table.isCorruptAt(slot) || table.wallMsAt(slot) < (expiringFromMs ?? 0)) continue;
          versions.push(versionAt(index, table, slot, token));
        }
      }
      slotsVisited += result.slotsVisited;
      cursor = result.next;
    }
  }
  return { versions, next: undefined };
}

interface SliceResult {
  /** The matching tokens, ascending and without duplicates. There are at most `limit` of them. */
  readonly matchingTokens: readonly Token[];
  /** The token at which the next walk should resume; undefined at the end of the range. */
  readonly next: Token | undefined;
  readonly slotsVisited: number;
}

/** Walks a range from its start. Visits only as many slots as the budget of one event-loop tick allows. */
function scanSlice(
  table: PartitionIndex,
  range: TokenRange,
  query: { readonly slotFilter: SlotFilter; readonly tokens: readonly Token[]; readonly limit: number },
): SliceResult {
  const startSlot = table.seek(range.first);
  if (startSlot < 0) return { matchingTokens: [], next: undefined, slotsVisited: 0 };
  let endSlot = startSlot + storageLimits.filteredSlotsPerTick;
  // Slots with the same token are never split between two calls.
  while (table.findNext(endSlot - 1) >= 0) endSlot++;
  const matches: Token[] = [];
  let slot = findMatchingSlot(table.words, { from: startSlot, to: endSlot }, query.slotFilter);
  for (; slot >= 0 && matches.length <= query.limit;) {
    matches.push(table.tokenAt(slot));
    while (table.findNext(slot) >= 0) slot++;
    slot = findMatchingSlot(table.words, { from: slot + 1, to: endSlot }, query.slotFilter);
  }
  const nextSlot = slot >= 0 ? slot : table.slotAfter(endSlot - 1);
  const nextToken = nextSlot < 0 ? undefined : table.tokenAt(nextSlot);
  const matchingTokens = [...matches, ...query.tokens]
    .filter((token) => isInRange(token, range) && (!nextToken || compareTokens(token, nextToken) < 0))
    .sort(compareTokens)
    .filter((token, index, sorted) => index === 0 || compareTokens(token, sorted[index - 1] ?? token) !== 0);
  const next = matchingTokens[query.limit] ?? nextToken;
  return {
    matchingTokens: matchingTokens.slice(0, query.limit),
    next: next !== undefined && compareTokens(next, range.last) <= 0 ? next : undefined,
    slotsVisited: (nextSlot < 0 ? table.slotCount : nextSlot) - startSlot,
  };
}
