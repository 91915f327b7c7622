/** Picks random elements of a collection, for `SPOP`, `SRANDMEMBER`, `HRANDFIELD` and `ZRANDMEMBER`. */

import type { Positioned } from '../../values/collections/collection.ts';
import { syntaxError, optionOf, type Args } from '../command/command-args.ts';
import type { KeyCell } from '../engine/key-cell.ts';
import { CommandError } from '../protocol/reply.ts';
import { checkReplyCount } from './elements.ts';
import { signedCountOf } from './positions.ts';

export interface RandomRequest {
  /**
   * The number of elements to return. If negative, elements may repeat. If undefined, the reply is a single element instead of an array.
   */
  readonly count: number | undefined;
  /** Whether values or scores are returned with the names. */
  readonly withPartners: boolean;
}

/** Parses `key [count [option]]`. Throws `CommandError`. */
export function randomRequestOf(args: Args, option: 'withvalues' | 'withscores'): RandomRequest {
  if (args.length < 3) return { count: undefined, withPartners: false };
  const count = signedCountOf(args[2]);
  if (args.length === 3) return { count, withPartners: false };
  if (args.length > 4 || optionOf(args[3]) !== option) throw syntaxError();
  if (Math.abs(count) >= 2 ** 62) throw new CommandError('ERR value is out of range');
  return { count, withPartners: true };
}

/** Returns one random element. The collection must not be empty. */
export function chooseOne<Element>(cell: KeyCell, elements: Positioned<Element>): Element {
  return elements.at(Math.floor(cell.random() * elements.length)) as Element;
}

/** Yields up to `count` distinct random elements. For a negative count, yields exactly `-count` elements, which may repeat. */
export function* choose<Element>(
  cell: KeyCell,
  elements: Positioned<Element>,
  count: number,
): Generator<Element, void> {
  if (elements.length === 0) return;
  if (count < 0) {
    checkReplyCount(-count);
    for (let left = -count; left > 0; left--) yield chooseOne(cell, elements);
    return;
  }
  const isAll = count >= elements.length;
  // A partial Fisher-Yates shuffle. `moved` maps each swapped position to the original index of the element that is now there.
  const moved = new Map<number, number>();
  for (let chosen = 0; chosen < Math.min(count, elements.length); chosen++) {
    const index = isAll ? chosen : chosen + Math.floor(cell.random() * (elements.length - chosen));
    yield elements.at(moved.get(index) ?? index) as Element;
    moved.set(index, moved.get(chosen) ?? chosen);
  }
}
