/** Parses ranges of sorted sets: by rank, by score, or lexicographical. */

import type { TreeRange } from '../../values/collections/edited-tree.ts';
import type { BinaryText } from '../../values/text-codec.ts';
import { doubleIn } from '../command/numbers.ts';
import { CommandError } from '../protocol/reply.ts';
import type { RangeEnd, SortedSet } from '../../values/collections/sorted-set.ts';
import { boundsOf, rangeOf } from './positions.ts';

export type RangeKind = 'rank' | 'score' | 'lex';

/** Finds the ranks of the members in a range. */
export type Selection = (set: SortedSet) => TreeRange;

/** A string that sorts after every member, since each character of a member is at most 0xff. */
const beyondBytes = '\u0100';

/** Parses the bounds of a range. Throws `CommandError`. */
export function selectionOf(kind: RangeKind, low: Buffer | undefined, high: Buffer | undefined): Selection {
  switch (kind) {
    case 'rank': {
      const bounds = boundsOf(low, high);
      return ({ size }) => rangeOf(bounds, size);
    }
    case 'score': {
      const [min, max] = [scoreBoundOf(low), scoreBoundOf(high)];
      return (set) => set.betweenScores(min, max);
    }
    case 'lex': {
      const [min, max] = [lexBoundOf(low, { isLow: true }), lexBoundOf(high, { isLow: false })];
      return (set) => set.betweenMembers(min, max);
    }
  }
}

/** Parses a score bound. A leading `(` makes it exclusive. */
function scoreBoundOf(arg: Buffer | undefined): RangeEnd<number> {
  const text = arg?.toString('latin1') ?? '';
  const isOpen = text.startsWith('(');
  const number = isOpen ? text.slice(1) : text;
  // Redis parses the bound with `strtod`, which reads an empty string as zero.
  const value = number === '' ? 0 : doubleIn(number);
  if (value === undefined) throw new CommandError('ERR min or max is not a float');
  return { value, isOpen };
}

/**
 * Parses a lexicographical bound. `-` sorts before all members, and `+` after them. Other bounds start with `[` (inclusive) or `(`
 * (exclusive).
 */
function lexBoundOf(arg: Buffer | undefined, { isLow }: { readonly isLow: boolean }): RangeEnd<BinaryText> {
  const text = arg?.toString('latin1') ?? '';
  if (text === '-') return { value: '', isOpen: !isLow };
  if (text === '+') return { value: beyondBytes, isOpen: true };
  if (!/^[[(]/.test(text)) throw new CommandError('ERR min or max not valid string range item');
  return { value: text.slice(1), isOpen: text.startsWith('(') };
}
