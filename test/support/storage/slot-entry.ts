/** Builds index slots for tests. */

import type { SlotEntry } from '../../../src/storage/index/index-slot.ts';

/** Returns a slot entry with the given fields. All other fields are 0 or false. */
export function createSlotEntry(fields: Partial<SlotEntry>): SlotEntry {
  return {
    tokenHigh: 0,
    tokenLow: 0,
    wallMs: 0,
    counter: 0,
    checksum: 0,
    actorOrdinal: 0,
    segmentOrdinal: 0,
    offset: 0,
    length: 0,
    tombstone: false,
    expires: false,
    expiresAtMs: 0,
    branchOrdinal: 0,
    isCorrupt: false,
    isConsensus: false,
    isIntent: false,
    ...fields,
  };
}
