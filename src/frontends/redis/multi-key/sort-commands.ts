/**
 * `SORT`: sorts the elements of a list, a set or a sorted set, optionally by the values of other keys. All of its reads, and the write for
 * `STORE`, form one atomic operation.
 *
 * Until the cluster's compatibility level supports transactions across key groups, all the keys must be in one key group.
 */

import { List } from '../../values/collections/list.ts';
import type { BinaryText } from '../../values/text-codec.ts';
import { elementReply, lazyReply, reserveElementHeap } from '../collections/elements.ts';
import type { Command, KeySpec } from '../command/command.ts';
import { toKeyword, syntaxError, type Args } from '../command/command-args.ts';
import { defineCommand } from '../command/define-command.ts';
import type { KeyHandle } from '../engine/key-handle.ts';
import { tryParseDouble, parseInteger } from '../command/numbers.ts';
import { CommandError, integerReply, wrongTypeError, type Reply } from '../protocol/reply.ts';
import { replaceValue } from './move-commands.ts';

interface SortOptions {
  readonly byPattern: Buffer | undefined;
  /** The `LIMIT` range of the sorted elements. A negative count means all remaining elements. */
  readonly offset: number;
  readonly count: number;
  readonly getPatterns: Args;
  readonly isDescending: boolean;
  readonly isAlphabetic: boolean;
  readonly destination: Buffer | undefined;
}

const syntax = 'key [BY pattern] [LIMIT offset count] [GET pattern [GET pattern ...]] [ASC | DESC] [ALPHA]';
/** The keys that the command declares: the source key, and the `STORE` destination. */
const sortKeySpec: KeySpec = {
  first: 1,
  last: 1,
  step: 1,
  extract: (args) => [
    ...args.slice(1, 2),
    // The last `STORE` wins.
    ...args.filter((_, index) => index > 2 && toKeyword(args[index - 1]) === 'store').slice(-1),
  ],
};

export const sortCommands: readonly Command[] = [
  defineCommand(
    `sort ${syntax} [STORE destination]`,
    'generic write 1.0.0 denyoom @set @sortedset @list @dangerous',
    'Sorts the elements of a list, set or sorted set, and returns or stores them.',
    { keys: sortKeySpec, onKey: sort },
  ),
  defineCommand(
    `sort_ro ${syntax}`,
    'generic readonly 7.0.0 @set @sortedset @list @dangerous',
    'Like SORT, without STORE.',
    {
      keys: sortKeySpec,
      onKey: (handle, args) => {
        if (parseSortOptions(args).destination !== undefined) throw syntaxError();
        return sort(handle, args);
      },
    },
  ),
];

function sort(handle: KeyHandle, args: Args): Reply {
  const parsedOptions = parseSortOptions(args);
  // A set has no defined order, so sort it even if `BY` disables sorting. A script or `STORE` must get the same order on every run.
  const isUnordered = !shouldSort(parsedOptions.byPattern) && handle.value?.kind === 'set';
  const options = isUnordered
    ? { ...parsedOptions, byPattern: undefined, isAlphabetic: true }
    : parsedOptions;
  const { byPattern, offset, count, getPatterns, destination } = options;
  const start = Math.max(0, offset);
  const sorted = shouldSort(byPattern)
    ? sortElements(handle, readElements(handle, options), options)
    : readElements(handle, options);
  const page = sorted.slice(start, count < 0 ? undefined : start + count);
  const results =
    getPatterns.length === 0
      ? page
      : page.flatMap((element) => getPatterns.map((pattern) => resolvePattern(handle, pattern, element)));
  if (destination === undefined) return lazyReply('array', results, elementReply);
  const target = handle.forKey(destination);
  const items = results.map((item) => item ?? '');
  target.withEvent('sortstore', () => replaceValue(target, new List(items)));
  return integerReply(items.length);
}

/** A `BY` pattern without `*` disables sorting. */
function shouldSort(byPattern: Buffer | undefined): boolean {
  return byPattern?.includes('*') !== false;
}

/** Returns the elements in their stored order. `DESC` reverses this order only for a sorted set. */
function readElements(handle: KeyHandle, { isDescending }: SortOptions): BinaryText[] {
  const { value } = handle;
  if (value !== undefined && value.kind !== 'string') reserveElementHeap(handle, [value]);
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
      throw wrongTypeError();
  }
}

function sortElements(
  handle: KeyHandle,
  elements: readonly BinaryText[],
  options: SortOptions,
): BinaryText[] {
  const { byPattern, isAlphabetic, isDescending } = options;
  const weightedElements = elements.map((element) => {
    const text = (byPattern === undefined ? element : resolvePattern(handle, byPattern, element)) ?? '';
    return { element, text, number: isAlphabetic ? 0 : parseWeight(text) };
  });
  const sign = isDescending ? -1 : 1;
  weightedElements.sort((left, right) => {
    const textOrder = left.text < right.text ? -1 : left.text > right.text ? 1 : 0;
    const order = isAlphabetic ? textOrder : left.number - right.number;
    // Break ties by comparing the elements themselves, so that the order is deterministic.
    return sign * (order || (left.element < right.element ? -1 : left.element > right.element ? 1 : 0));
  });
  return weightedElements.map(({ element }) => element);
}

function parseWeight(text: BinaryText): number {
  // Redis uses C's `strtod`, which parses an empty string as zero.
  const weight = text === '' ? 0 : tryParseDouble(text);
  if (weight !== undefined) return weight;
  throw new CommandError("ERR One or more scores can't be converted into double");
}

/**
 * Evaluates a `BY` or `GET` pattern: replaces `*` with the element, and returns the value of the resulting key. A `->field` suffix selects
 * a hash field. The pattern `#` returns the element itself.
 */
function resolvePattern(handle: KeyHandle, pattern: Buffer, element: BinaryText): BinaryText | undefined {
  const text = pattern.toString('latin1');
  if (text === '#') return element;
  const starIndex = text.indexOf('*');
  if (starIndex < 0) return undefined;
  const arrowIndex = text.indexOf('->', starIndex);
  const hasField = arrowIndex >= 0 && arrowIndex + 2 < text.length;
  const name = hasField ? text.slice(0, arrowIndex) : text;
  const { value } = handle.forKey(
    Buffer.from(name.slice(0, starIndex) + element + name.slice(starIndex + 1), 'latin1'),
  );
  if (hasField) return value?.kind === 'hash' ? value.get(text.slice(arrowIndex + 2)) : undefined;
  return value?.kind === 'string' ? Buffer.from(value.bytes).toString('latin1') : undefined;
}

function parseSortOptions(args: Args): SortOptions {
  let byPattern: Buffer | undefined;
  let destination: Buffer | undefined;
  let [offset, count, isDescending, isAlphabetic] = [0, -1, false, false];
  const getPatterns: Buffer[] = [];
  for (let index = 2; index < args.length; index++) {
    const option = toKeyword(args[index]);
    const value = args[index + 1];
    if (option === 'asc' || option === 'desc') isDescending = option === 'desc';
    else if (option === 'alpha') isAlphabetic = true;
    else if (option === 'limit' && index + 2 < args.length) {
      offset = parseInteger(args[++index]);
      count = parseInteger(args[++index]);
    } else if (value !== undefined && /^(?:by|get|store)$/.test(option)) {
      index++;
      if (option === 'by') byPattern = value;
      else if (option === 'get') getPatterns.push(value);
      else destination = value;
    } else throw syntaxError();
  }
  return { byPattern, offset, count, getPatterns, isDescending, isAlphabetic, destination };
}
