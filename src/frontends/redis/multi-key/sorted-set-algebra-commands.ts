/** Intersections, unions and differences of sorted sets, their `…STORE` variants, and `ZRANGESTORE`. */

import type { BinaryText } from '../../values/text-codec.ts';
import { reserveElementHeap, reservePopMemory } from '../collections/elements.ts';
import { SortedSet } from '../../values/collections/sorted-set.ts';
import { membersReply, getSortedSet } from '../collections/sorted-set.ts';
import { selectRange } from '../collections/sorted-set-range-commands.ts';
import type { Command, KeySpec } from '../command/command.ts';
import { toKeyword, syntaxError, type Args } from '../command/command-args.ts';
import { defineCommand } from '../command/define-command.ts';
import type { KeyHandle } from '../engine/key-handle.ts';
import { parseDouble, parseInteger } from '../command/numbers.ts';
import { CommandError, integerReply, wrongTypeError, type Reply } from '../protocol/reply.ts';
import { replaceValue } from './move-commands.ts';
import { parseLimit, type NumKeysArgs } from './set-algebra-commands.ts';

type ScoreMap = Map<BinaryText, number>;
type Aggregate = (left: number, right: number) => number;

interface CombineOptions {
  readonly keys: Args;
  readonly weights: readonly number[];
  readonly aggregate: Aggregate;
  readonly withScores: boolean;
}

/** Computes a union, intersection or difference. The scores in `sets` are already weighted. */
type SetOperation = (sets: readonly ScoreMap[], aggregate: Aggregate) => ScoreMap;

const emptyBuffer = Buffer.alloc(0);
const storeKeySpec: KeySpec = {
  first: 1,
  last: 1,
  step: 1,
  extract: (args) => [...args.slice(1, 2), ...args.slice(3, 3 + Number(args[2]?.toString('latin1')))],
};
const aggregates: ReadonlyMap<string, Aggregate> = new Map([
  // The sum of +inf and -inf is zero, as in Redis.
  ['sum', (left: number, right: number) => nanToZero(left + right)],
  ['min', Math.min],
  ['max', Math.max],
]);

export const sortedSetAlgebraCommands: readonly Command[] = [
  ...defineSetOperation(
    'zunion',
    'Returns the union of sorted sets. By default, scores are added.',
    computeUnion,
  ),
  ...defineSetOperation(
    'zinter',
    'Returns the intersection of sorted sets. By default, scores are added.',
    (sets, aggregate) => {
      const [first = new Map<BinaryText, number>(), ...others] = sets.toSorted(
        (left, right) => left.size - right.size,
      );
      const isCommon = (member: BinaryText): boolean => others.every((scores) => scores.has(member));
      const commonMembers = new Set([...first.keys()].filter(isCommon));
      return new Map([...computeUnion(sets, aggregate)].filter(([member]) => commonMembers.has(member)));
    },
  ),
  ...defineSetOperation(
    'zdiff',
    'Returns the members of the first sorted set that are in none of the other sorted sets.',
    ([first, ...others]) =>
      new Map([...(first ?? [])].filter(([member]) => !others.some((scores) => scores.has(member)))),
  ),
  defineCommand(
    'zintercard numkeys key [key ...] [LIMIT limit]',
    'sorted-set readonly 7.0.0',
    'Returns the size of the intersection of sorted sets, up to a limit.',
    (handle, args) => {
      const { keys, limit } = parseLimit(parseInputKeys(args, 1));
      reserveInputHeap(handle, keys);
      const [first = new Map<BinaryText, number>(), ...others] = keys.map((key) =>
        readWeightedScores(handle.forKey(key), 1),
      );
      const isCommon = (member: BinaryText): boolean => others.every((scores) => scores.has(member));
      return integerReply(Math.min([...first.keys()].filter(isCommon).length, limit));
    },
  ),
  defineCommand(
    'zrangestore dst src min max [BYSCORE | BYLEX] [REV] [LIMIT offset count]',
    'sorted-set write 6.2.0 denyoom',
    'Like ZRANGE, but stores the result in a key. Returns the number of members.',
    (handle, args) => {
      const rangeArgs = [...args.slice(0, 1), ...args.slice(2)];
      const source = handle.forKey(args[2] ?? emptyBuffer);
      const { members, countMax, withScores } = selectRange(source, rangeArgs, {});
      if (withScores) throw syntaxError();
      reservePopMemory(handle, getSortedSet(source), countMax);
      return storeResult(handle, new Map(members), 'zrangestore');
    },
  ),
];

function defineSetOperation(name: string, summary: string, combine: SetOperation): readonly Command[] {
  const options = name === 'zdiff' ? '' : ' [WEIGHTS weight [weight ...]] [AGGREGATE <SUM | MIN | MAX>]';
  const combineInputs = (handle: KeyHandle, { keys, weights, aggregate }: CombineOptions): ScoreMap => {
    reserveInputHeap(handle, keys);
    const sets = keys.map((key, index) => readWeightedScores(handle.forKey(key), weights[index] ?? 1));
    return combine(sets, aggregate);
  };
  return [
    defineCommand(
      `${name} numkeys key [key ...]${options} [WITHSCORES]`,
      'sorted-set readonly 6.2.0',
      summary,
      (handle, args): Reply => {
        const combineOptions = parseCombineOptions(args, {
          numKeysIndex: 1,
          isWeighted: name !== 'zdiff',
          hasDestination: false,
        });
        const zset = new SortedSet(combineInputs(handle, combineOptions));
        return membersReply(zset, { withScores: combineOptions.withScores, expectedBytes: 0 });
      },
    ),
    defineCommand(
      `${name}store destination numkeys key [key ...]${options}`,
      'sorted-set write 2.0.0 denyoom',
      `Like ${name.toUpperCase()}, but stores the result in a key. Returns the number of members.`,
      {
        keys: storeKeySpec,
        onKey: (handle, args) => {
          const combineOptions = parseCombineOptions(args, {
            numKeysIndex: 2,
            isWeighted: name !== 'zdiff',
            hasDestination: true,
          });
          return storeResult(handle, combineInputs(handle, combineOptions), `${name}store`);
        },
      },
    ),
  ];
}

/** Reserves the heap for a copy of each input, and for a result that is as large as all of them. */
function reserveInputHeap(handle: KeyHandle, keys: Args): void {
  const inputs = keys.flatMap((key) => {
    const { value } = handle.forKey(key);
    return value?.kind === 'set' || value?.kind === 'zset' ? [value] : [];
  });
  reserveElementHeap(handle, [...inputs, ...inputs]);
}

function storeResult(handle: KeyHandle, scores: ScoreMap, event: string): Reply {
  handle.withEvent(event, () => replaceValue(handle, new SortedSet(scores)));
  return integerReply(scores.size);
}

function computeUnion(sets: readonly ScoreMap[], aggregate: Aggregate): ScoreMap {
  const union = new Map<BinaryText, number>();
  for (const scores of sets) {
    for (const [member, score] of scores) {
      const current = union.get(member);
      union.set(member, current === undefined ? score : aggregate(current, score));
    }
  }
  return union;
}

/** Returns the members of a sorted set with their weighted scores. Members of an unsorted set have a score of 1 before weighting. */
function readWeightedScores(handle: KeyHandle, weight: number): ScoreMap {
  const { value } = handle;
  if (value === undefined) return new Map();
  if (value.kind === 'set') return new Map(Array.from(value.keys(), (member) => [member, nanToZero(weight)]));
  if (value.kind !== 'zset') throw wrongTypeError();
  return new Map(Array.from(value, ([member, score]) => [member, nanToZero(weight * score)]));
}

function nanToZero(value: number): number {
  return Number.isNaN(value) ? 0 : value;
}

/**
 * Parses `numkeys` at position `numKeysIndex`, and the keys after it. Throws `CommandError`. As in Redis, the error messages differ from those of the
 * set commands.
 */
function parseInputKeys(args: Args, numKeysIndex: number): NumKeysArgs {
  const count = parseInteger(args[numKeysIndex]);
  if (count < 1) {
    throw new CommandError(`ERR at least 1 input key is needed for '${toKeyword(args[0])}' command`);
  }
  if (count > args.length - numKeysIndex - 1) throw syntaxError();
  return {
    keys: args.slice(numKeysIndex + 1, numKeysIndex + 1 + count),
    rest: args.slice(numKeysIndex + 1 + count),
  };
}

function parseCombineOptions(
  args: Args,
  {
    numKeysIndex,
    isWeighted,
    hasDestination,
  }: { readonly numKeysIndex: number; readonly isWeighted: boolean; readonly hasDestination: boolean },
): CombineOptions {
  const { keys, rest } = parseInputKeys(args, numKeysIndex);
  let weights: readonly number[] = [];
  let aggregate: Aggregate | undefined = aggregates.get('sum');
  let withScores = false;
  for (let index = 0; index < rest.length; index++) {
    const option = toKeyword(rest[index]);
    if (option === 'weights' && isWeighted && rest.length > index + keys.length) {
      weights = rest
        .slice(index + 1, index + 1 + keys.length)
        .map((arg) => parseDouble(arg, 'weight value is not a float'));
      index += keys.length;
    } else if (option === 'aggregate' && isWeighted) aggregate = aggregates.get(toKeyword(rest[++index]));
    else if (option === 'withscores' && !hasDestination) withScores = true;
    else throw syntaxError();
  }
  if (aggregate === undefined) throw syntaxError();
  return { keys, weights, aggregate, withScores };
}
