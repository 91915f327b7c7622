/**
 * `SORT`: sorts the elements of a list, a set or a sorted set, optionally by the values of other keys. All of its reads, and the write for
 * `STORE`, form one atomic operation.
 *
 * Until the cluster's compatibility level supports transactions across key groups, all the keys must be in one key group. A key group is a
 * set of keys that are updated as a unit, such as those that share a {hash tag}.
 */

import { List } from '../../values/collections/list.ts';
import type { BinaryText } from '../../values/text-codec.ts';
import { elementReply, lazyReply, reserveElements } from '../collections/elements.ts';
import type { Command, CommandKeys } from '../command/command.ts';
import { optionOf, syntaxError, type Args } from '../command/command-args.ts';
import { defineCommand } from '../command/define-command.ts';
import type { KeyCell } from '../engine/key-cell.ts';
import { doubleIn, integerOf } from '../command/numbers.ts';
import { CommandError, integerReply, wrongType, type Reply } from '../protocol/reply.ts';
import { replaceValue } from './moving-commands.ts';

interface Request {
  readonly by: Buffer | undefined;
  /** The `LIMIT` range of the sorted elements. A negative count means all remaining elements. */
  readonly offset: number;
  readonly count: number;
  readonly get: Args;
  readonly isDescending: boolean;
  readonly isAlphabetic: boolean;
  readonly store: Buffer | undefined;
}

const syntax = 'key [BY pattern] [LIMIT offset count] [GET pattern [GET pattern ...]] [ASC | DESC] [ALPHA]';
/** The keys that the command declares: the source key, and the `STORE` destination. */
const storedKeys: CommandKeys = {
  first: 1,
  last: 1,
  step: 1,
  among: (args) => [
    ...args.slice(1, 2),
    // The last `STORE` wins.
    ...args.filter((_, index) => index > 2 && optionOf(args[index - 1]) === 'store').slice(-1),
  ],
};

export const sortCommands: readonly Command[] = [
  defineCommand(
    `sort ${syntax} [STORE destination]`,
    'generic write 1.0.0 denyoom @set @sortedset @list @dangerous',
    'Sorts the elements of a list, set or sorted set, and returns or stores them.',
    { keys: storedKeys, onKey: sort },
  ),
  defineCommand(
    `sort_ro ${syntax}`,
    'generic readonly 7.0.0 @set @sortedset @list @dangerous',
    'Like SORT, without STORE.',
    {
      keys: storedKeys,
      onKey: (cell, args) => {
        if (requestOf(args).store !== undefined) throw syntaxError();
        return sort(cell, args);
      },
    },
  ),
];

function sort(cell: KeyCell, args: Args): Reply {
  const asked = requestOf(args);
  // A set has no defined order, so sort it even if `BY` disables sorting. A script or `STORE` must get the same order on every run.
  const isUnordered = !isSorting(asked.by) && cell.value?.kind === 'set';
  const request = isUnordered ? { ...asked, by: undefined, isAlphabetic: true } : asked;
  const { by, offset, count, get, store } = request;
  const start = Math.max(0, offset);
  const sorted = isSorting(by)
    ? inOrder(cell, elementsOf(cell, request), request)
    : elementsOf(cell, request);
  const chosen = sorted.slice(start, count < 0 ? undefined : start + count);
  const shown =
    get.length === 0 ? chosen : chosen.flatMap((element) => get.map((of) => valueFor(cell, of, element)));
  if (store === undefined) return lazyReply('array', shown, elementReply);
  const target = cell.beside(store);
  const items = shown.map((item) => item ?? '');
  target.during('sortstore', () => replaceValue(target, new List(items)));
  return integerReply(items.length);
}

/** A `BY` pattern without `*` disables sorting. */
function isSorting(by: Buffer | undefined): boolean {
  return by?.includes('*') !== false;
}

/** Returns the elements in their stored order. `DESC` reverses this order only for a sorted set. */
function elementsOf(cell: KeyCell, { isDescending }: Request): BinaryText[] {
  const { value } = cell;
  if (value !== undefined && value.kind !== 'string') reserveElements(cell, [value]);
  switch (value?.kind) {
    case undefined:
      return [];
    case 'list':
      return [...value];
    case 'set':
      return [...value.keys()];
    case 'zset': {
      const members = Array.from(value, ([member]) => member);
      return isDescending ? members.reverse() : members;
    }
    default:
      throw wrongType();
  }
}

function inOrder(cell: KeyCell, elements: readonly BinaryText[], request: Request): BinaryText[] {
  const { by, isAlphabetic, isDescending } = request;
  const weighed = elements.map((element) => {
    const text = (by === undefined ? element : valueFor(cell, by, element)) ?? '';
    return { element, text, number: isAlphabetic ? 0 : numberOf(text) };
  });
  const sign = isDescending ? -1 : 1;
  weighed.sort((left, right) => {
    const byText = left.text < right.text ? -1 : left.text > right.text ? 1 : 0;
    const order = isAlphabetic ? byText : left.number - right.number;
    // Break ties by comparing the elements themselves, so that the order is deterministic.
    return sign * (order || (left.element < right.element ? -1 : left.element > right.element ? 1 : 0));
  });
  return weighed.map(({ element }) => element);
}

function numberOf(text: BinaryText): number {
  // Redis uses C's `strtod`, which parses an empty string as zero.
  const number = text === '' ? 0 : doubleIn(text);
  if (number !== undefined) return number;
  throw new CommandError("ERR One or more scores can't be converted into double");
}

/**
 * Evaluates a `BY` or `GET` pattern: replaces `*` with the element, and returns the value of the resulting key. A `->field` suffix selects
 * a hash field. The pattern `#` returns the element itself.
 */
function valueFor(cell: KeyCell, pattern: Buffer, element: BinaryText): BinaryText | undefined {
  const text = pattern.toString('latin1');
  if (text === '#') return element;
  const place = text.indexOf('*');
  if (place < 0) return undefined;
  const arrow = text.indexOf('->', place);
  const hasField = arrow >= 0 && arrow + 2 < text.length;
  const name = hasField ? text.slice(0, arrow) : text;
  const { value } = cell.beside(
    Buffer.from(name.slice(0, place) + element + name.slice(place + 1), 'latin1'),
  );
  if (hasField) return value?.kind === 'hash' ? value.get(text.slice(arrow + 2)) : undefined;
  return value?.kind === 'string' ? Buffer.from(value.bytes).toString('latin1') : undefined;
}

function requestOf(args: Args): Request {
  let by: Buffer | undefined;
  let store: Buffer | undefined;
  let [offset, count, isDescending, isAlphabetic] = [0, -1, false, false];
  const get: Buffer[] = [];
  for (let index = 2; index < args.length; index++) {
    const option = optionOf(args[index]);
    const next = args[index + 1];
    if (option === 'asc' || option === 'desc') isDescending = option === 'desc';
    else if (option === 'alpha') isAlphabetic = true;
    else if (option === 'limit' && index + 2 < args.length) {
      offset = integerOf(args[++index]);
      count = integerOf(args[++index]);
    } else if (next !== undefined && /^(?:by|get|store)$/.test(option)) {
      index++;
      if (option === 'by') by = next;
      else if (option === 'get') get.push(next);
      else store = next;
    } else throw syntaxError();
  }
  return { by, offset, count, get, isDescending, isAlphabetic, store };
}
