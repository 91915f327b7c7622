/** Intersections, unions and differences of sorted sets, their `…STORE` variants, and `ZRANGESTORE`. */

import type { BinaryText } from '../../values/text-codec.ts';
import { reserveElements, reserveTaken } from '../collections/elements.ts';
import { SortedSet } from '../../values/collections/sorted-set.ts';
import { membersReply, scoresOf } from '../collections/sorted-set.ts';
import { selectedIn } from '../collections/sorted-set-range-commands.ts';
import type { Command, CommandKeys } from '../command/command.ts';
import { optionOf, syntaxError, type Args } from '../command/command-args.ts';
import { defineCommand } from '../command/define-command.ts';
import type { KeyCell } from '../engine/key-cell.ts';
import { doubleOf, integerOf } from '../command/numbers.ts';
import { CommandError, integerReply, wrongType, type Reply } from '../protocol/reply.ts';
import { replaceValue } from './moving-commands.ts';
import { withLimit, type CountedKeys } from './set-algebra-commands.ts';

type Scores = Map<BinaryText, number>;
type Aggregate = (left: number, right: number) => number;

interface Request {
  readonly keys: Args;
  readonly weights: readonly number[];
  readonly aggregate: Aggregate;
  readonly withScores: boolean;
}

/** Computes a union, intersection or difference. The scores in `sets` are already weighted. */
type Combine = (sets: readonly Scores[], aggregate: Aggregate) => Scores;

const none = Buffer.alloc(0);
const storedKeys: CommandKeys = {
  first: 1,
  last: 1,
  step: 1,
  among: (args) => [...args.slice(1, 2), ...args.slice(3, 3 + Number(args[2]?.toString('latin1')))],
};
const aggregates: ReadonlyMap<string, Aggregate> = new Map([
  // The sum of +inf and -inf is zero, as in Redis.
  ['sum', (left: number, right: number) => numberOr0(left + right)],
  ['min', Math.min],
  ['max', Math.max],
]);

export const sortedSetAlgebraCommands: readonly Command[] = [
  ...combining('zunion', 'Returns the union of sorted sets. By default, scores are added.', unionOf),
  ...combining(
    'zinter',
    'Returns the intersection of sorted sets. By default, scores are added.',
    (sets, aggregate) => {
      const [first = new Map<BinaryText, number>(), ...others] = sets.toSorted(
        (left, right) => left.size - right.size,
      );
      const isCommon = (member: BinaryText): boolean => others.every((scores) => scores.has(member));
      const found = new Set([...first.keys()].filter(isCommon));
      return new Map([...unionOf(sets, aggregate)].filter(([member]) => found.has(member)));
    },
  ),
  ...combining(
    'zdiff',
    'Returns the members of the first sorted set that are in none of the other sorted sets.',
    ([first, ...others]) =>
      new Map([...(first ?? [])].filter(([member]) => !others.some((scores) => scores.has(member)))),
  ),
  defineCommand(
    'zintercard numkeys key [key ...] [LIMIT limit]',
    'sorted-set readonly 7.0.0',
    'Returns the size of the intersection of sorted sets, up to a limit.',
    (cell, args) => {
      const { keys, limit } = withLimit(inputKeysOf(args, 1));
      reserveInputs(cell, keys);
      const [first = new Map<BinaryText, number>(), ...others] = keys.map((key) =>
        scoresIn(cell.beside(key), 1),
      );
      const isCommon = (member: BinaryText): boolean => others.every((scores) => scores.has(member));
      return integerReply(Math.min([...first.keys()].filter(isCommon).length, limit));
    },
  ),
  defineCommand(
    'zrangestore dst src min max [BYSCORE | BYLEX] [REV] [LIMIT offset count]',
    'sorted-set write 6.2.0 denyoom',
    'Like ZRANGE, but stores the result in a key. Returns the number of members.',
    (cell, args) => {
      const range = [...args.slice(0, 1), ...args.slice(2)];
      const source = cell.beside(args[2] ?? none);
      const { members, count, withScores } = selectedIn(source, range, {});
      if (withScores) throw syntaxError();
      reserveTaken(cell, scoresOf(source), count);
      return store(cell, new Map(members), 'zrangestore');
    },
  ),
];

function combining(name: string, summary: string, combine: Combine): readonly Command[] {
  const options = name === 'zdiff' ? '' : ' [WEIGHTS weight [weight ...]] [AGGREGATE <SUM | MIN | MAX>]';
  const combined = (cell: KeyCell, { keys, weights, aggregate }: Request): Scores => {
    reserveInputs(cell, keys);
    const sets = keys.map((key, index) => scoresIn(cell.beside(key), weights[index] ?? 1));
    return combine(sets, aggregate);
  };
  return [
    defineCommand(
      `${name} numkeys key [key ...]${options} [WITHSCORES]`,
      'sorted-set readonly 6.2.0',
      summary,
      (cell, args): Reply => {
        const request = requestOf(args, { at: 1, isWeighted: name !== 'zdiff', isStoring: false });
        const members = new SortedSet(combined(cell, request));
        return membersReply(members, { withScores: request.withScores, expectedBytes: 0 });
      },
    ),
    defineCommand(
      `${name}store destination numkeys key [key ...]${options}`,
      'sorted-set write 2.0.0 denyoom',
      `Like ${name.toUpperCase()}, but stores the result in a key. Returns the number of members.`,
      {
        keys: storedKeys,
        onKey: (cell, args) => {
          const request = requestOf(args, { at: 2, isWeighted: name !== 'zdiff', isStoring: true });
          return store(cell, combined(cell, request), `${name}store`);
        },
      },
    ),
  ];
}

/** Reserves the heap for a copy of each input, and for a result that is as large as all of them. */
function reserveInputs(cell: KeyCell, keys: Args): void {
  const inputs = keys.flatMap((key) => {
    const { value } = cell.beside(key);
    return value?.kind === 'set' || value?.kind === 'zset' ? [value] : [];
  });
  reserveElements(cell, [...inputs, ...inputs]);
}

function store(cell: KeyCell, scores: Scores, event: string): Reply {
  cell.during(event, () => replaceValue(cell, new SortedSet(scores)));
  return integerReply(scores.size);
}

function unionOf(sets: readonly Scores[], aggregate: Aggregate): Scores {
  const all = new Map<BinaryText, number>();
  for (const scores of sets) {
    for (const [member, score] of scores) {
      const held = all.get(member);
      all.set(member, held === undefined ? score : aggregate(held, score));
    }
  }
  return all;
}

/** Returns the members of a sorted set with their weighted scores. Members of an unsorted set have a score of 1 before weighting. */
function scoresIn(cell: KeyCell, weight: number): Scores {
  const { value } = cell;
  if (value === undefined) return new Map();
  if (value.kind === 'set') return new Map(Array.from(value.keys(), (member) => [member, numberOr0(weight)]));
  if (value.kind !== 'zset') throw wrongType();
  return new Map(Array.from(value, ([member, score]) => [member, numberOr0(weight * score)]));
}

function numberOr0(value: number): number {
  return Number.isNaN(value) ? 0 : value;
}

/**
 * Parses `numkeys` at position `at`, and the keys after it. Throws `CommandError`. As in Redis, the error messages differ from those of the
 * set commands.
 */
function inputKeysOf(args: Args, at: number): CountedKeys {
  const count = integerOf(args[at]);
  if (count < 1) {
    throw new CommandError(`ERR at least 1 input key is needed for '${optionOf(args[0])}' command`);
  }
  if (count > args.length - at - 1) throw syntaxError();
  return { keys: args.slice(at + 1, at + 1 + count), rest: args.slice(at + 1 + count) };
}

function requestOf(
  args: Args,
  {
    at,
    isWeighted,
    isStoring,
  }: { readonly at: number; readonly isWeighted: boolean; readonly isStoring: boolean },
): Request {
  const { keys, rest } = inputKeysOf(args, at);
  let weights: readonly number[] = [];
  let aggregate: Aggregate | undefined = aggregates.get('sum');
  let withScores = false;
  for (let index = 0; index < rest.length; index++) {
    const option = optionOf(rest[index]);
    if (option === 'weights' && isWeighted && rest.length > index + keys.length) {
      weights = rest
        .slice(index + 1, index + 1 + keys.length)
        .map((arg) => doubleOf(arg, 'weight value is not a float'));
      index += keys.length;
    } else if (option === 'aggregate' && isWeighted) aggregate = aggregates.get(optionOf(rest[++index]));
    else if (option === 'withscores' && !isStoring) withScores = true;
    else throw syntaxError();
  }
  if (aggregate === undefined) throw syntaxError();
  return { keys, weights, aggregate, withScores };
}
