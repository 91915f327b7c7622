/** Commands on sorted sets, except those that read a range (`sorted-set-range-commands.ts`). */

import type { ScoredMember } from '../../values/collections/sorted-set.ts';
import type { Command } from '../command/command.ts';
import { optionOf, syntaxError, wrongArguments, type Args } from '../command/command-args.ts';
import { defineCommand } from '../command/define-command.ts';
import type { KeyCell } from '../engine/key-cell.ts';
import { doubleOf } from '../command/numbers.ts';
import { arrayReply, CommandError, integerReply, nullReply, type Reply } from '../protocol/reply.ts';
import { elementReply, expectedOfChoice, lazyReply, pairsOf, textOf } from './elements.ts';
import { countOf } from './positions.ts';
import { choose, chooseOne, randomRequestOf } from './random-elements.ts';
import { cursorOf, emptyScan, scanReply } from './scan-elements.ts';
import {
  removeMembers,
  membersReply,
  scoredReply,
  scoreReply,
  scoresFor,
  scoresOf,
  takeMembers,
} from './sorted-set.ts';
import { sortedSetRangeCommands } from './sorted-set-range-commands.ts';

const addOptions: ReadonlySet<string> = new Set(['nx', 'xx', 'gt', 'lt', 'ch', 'incr']);

export const sortedSetCommands: readonly Command[] = [
  defineCommand(
    'zadd key [NX | XX] [GT | LT] [CH] [INCR] score member [score member ...]',
    'sorted-set write fast 1.2.0 denyoom',
    'Adds members to a sorted set, or updates their scores. Returns the number of new members. With CH, also counts updated members.',
    {
      isRepeatable: (args) => !addOptions.has(optionOf(args[2])),
      elements: { each: 2, from: firstScoreIn, check: (score) => doubleOf(score) },
      onKey: (cell, args) => add(cell, args, { increments: false }),
    },
  ),
  defineCommand(
    'zincrby key increment member',
    'sorted-set write fast 1.2.0 denyoom',
    'Increments the score of a member.',
    { event: 'zincr', onKey: (cell, args) => add(cell, args, { increments: true }) },
  ),
  defineCommand(
    'zrem key member [member ...]',
    'sorted-set write fast 1.2.0',
    'Removes members. Returns the number of members removed.',
    {
      isRepeatable: () => true,
      elements: { each: 1 },
      onKey: (cell, args) => integerReply(removeMembers(cell, args.slice(2).map(textOf))),
    },
  ),
  defineCommand('zcard key', 'sorted-set readonly fast 1.2.0', 'Returns the number of members.', (cell) =>
    integerReply(scoresOf(cell).size),
  ),
  defineCommand(
    'zscore key member',
    'sorted-set readonly fast 1.2.0',
    'Returns the score of a member.',
    (cell, args) => scoreReply(scoresOf(cell).get(textOf(args[2]))),
  ),
  defineCommand(
    'zmscore key member [member ...]',
    'sorted-set readonly fast 6.2.0',
    'Returns the scores of several members.',
    (cell, args) => {
      const names = args.slice(2).map(textOf);
      const scores = scoresFor(cell, names);
      return lazyReply('array', names, (name) => scoreReply(scores.get(name)));
    },
  ),
  defineCommand(
    'zrank key member [WITHSCORE]',
    'sorted-set readonly fast 2.0.0',
    'Returns the rank of a member, counted from the lowest score.',
    (cell, args) => rankOf(cell, args, 'min'),
  ),
  defineCommand(
    'zrevrank key member [WITHSCORE]',
    'sorted-set readonly fast 2.0.0',
    'Returns the rank of a member, counted from the highest score.',
    (cell, args) => rankOf(cell, args, 'max'),
  ),
  ...sortedSetRangeCommands,
  defineCommand(
    'zpopmin key [count]',
    'sorted-set write fast 5.0.0',
    'Removes the lowest-scoring members, and returns them with their scores.',
    (cell, args) => pop(cell, args, 'min'),
  ),
  defineCommand(
    'zpopmax key [count]',
    'sorted-set write fast 5.0.0',
    'Removes the highest-scoring members, and returns them with their scores.',
    (cell, args) => pop(cell, args, 'max'),
  ),
  defineCommand(
    'zrandmember key [count [WITHSCORES]]',
    'sorted-set readonly 6.2.0 nondeterministic_output',
    'Returns one or more random members. With a negative count, members may repeat.',
    randomMembers,
  ),
  defineCommand(
    'zscan key cursor [MATCH pattern] [COUNT count] [NOSCORES]',
    'sorted-set readonly 2.8.0 nondeterministic_output',
    'Returns one page of matching members with their scores. A small sorted set is returned whole.',
    (cell, args) => {
      cursorOf(args);
      const zset = cell.as('zset');
      return zset === undefined ? emptyScan : scanReply(args, zset);
    },
  ),
];

function add(cell: KeyCell, args: Args, { increments }: { readonly increments: boolean }): Reply {
  const first = firstScoreIn(args);
  const given = new Set([...(increments ? ['incr'] : []), ...args.slice(2, first).map(optionOf)]);
  const count = (args.length - first) / 2;
  if (count === 0 || !Number.isInteger(count)) throw syntaxError();
  checkTogether(given, count);
  const members = Array.from({ length: count }, (_, index): ScoredMember => {
    const at = first + 2 * index;
    return [textOf(args[at + 1]), doubleOf(args[at])];
  });
  const scores = scoresFor(
    cell,
    members.map(([member]) => member),
    members.map(([, score]) => score),
  );
  const before = scores.size;
  let changed = 0;
  let last: number | undefined;
  for (const [member, score] of members) {
    const held = scores.get(member);
    last = nextScoreOf(held, score, given);
    if (last === undefined || last === held) continue;
    if (held !== undefined) changed++;
    scores.set(member, last);
  }
  const added = scores.size - before;
  const event = given.has('incr') ? 'zincr' : 'zadd';
  if (added + changed > 0) cell.during(event, () => cell.put(scores));
  if (given.has('incr')) return scoreReply(last);
  return integerReply(given.has('ch') ? added + changed : added);
}

/** The position of the first score, after the options. */
function firstScoreIn(args: Args): number {
  let first = 2;
  while (addOptions.has(optionOf(args[first]))) first++;
  return first;
}

/** Throws `CommandError` if incompatible options are combined. */
function checkTogether(given: ReadonlySet<string>, count: number): void {
  const [nx, gt, lt] = ['nx', 'gt', 'lt'].map((option) => given.has(option));
  if (nx && given.has('xx')) {
    throw new CommandError('ERR XX and NX options at the same time are not compatible');
  }
  if ((gt && nx) || (lt && nx) || (gt && lt)) {
    throw new CommandError('ERR GT, LT, and/or NX options at the same time are not compatible');
  }
  if (given.has('incr') && count > 1) {
    throw new CommandError('ERR INCR option supports a single increment-element pair');
  }
}

/** A member's new score; undefined if an option forbids the update. */
function nextScoreOf(
  held: number | undefined,
  score: number,
  given: ReadonlySet<string>,
): number | undefined {
  if (held === undefined) return given.has('xx') ? undefined : score;
  if (given.has('nx')) return undefined;
  const next = given.has('incr') ? held + score : score;
  if (Number.isNaN(next)) throw new CommandError('ERR resulting score is not a number (NaN)');
  return (given.has('gt') && next <= held) || (given.has('lt') && next >= held) ? undefined : next;
}

/** Replies with a member's rank, counted from the lowest score (`min`) or from the highest (`max`). */
function rankOf(cell: KeyCell, args: Args, from: 'min' | 'max'): Reply {
  if (args.length > 4) throw wrongArguments(optionOf(args[0]));
  const withScore = args.length === 4;
  if (withScore && optionOf(args[3]) !== 'withscore') throw syntaxError();
  const scores = scoresOf(cell);
  const member = textOf(args[2]);
  const score = scores.get(member);
  if (score === undefined) return withScore ? { kind: 'null-array' } : nullReply;
  const lower = scores.rankOf(member, score);
  const rank = from === 'min' ? lower : scores.size - 1 - lower;
  return withScore ? arrayReply([integerReply(rank), scoreReply(score)]) : integerReply(rank);
}

function pop(cell: KeyCell, args: Args, end: 'min' | 'max'): Reply {
  if (args.length > 3) throw syntaxError();
  const count = args.length === 3 ? countOf(args[2]) : undefined;
  const taken = takeMembers(cell, count ?? 1, end);
  return count === undefined ? arrayReply(taken.flatMap(scoredReply)) : pairsOf(taken, scoredReply);
}

function randomMembers(cell: KeyCell, args: Args): Reply {
  const { count, withPartners } = randomRequestOf(args, 'withscores');
  const members = scoresOf(cell).elements;
  if (count === undefined)
    return members.length === 0 ? nullReply : elementReply(chooseOne(cell, members)[0]);
  const chosen = choose(cell, members, count);
  return membersReply(chosen, {
    withScores: withPartners,
    expectedBytes: expectedOfChoice(cell, scoresOf(cell), count),
  });
}
