/** Intersections, unions and differences of sets: `SINTER`, `SUNION`, `SDIFF` and their `…STORE` variants. */

import type { BinaryText } from '../../values/text-codec.ts';
import { MemberSet } from '../../values/collections/member-set.ts';
import { elementReply, lazyReply, reserveElementHeap } from '../collections/elements.ts';
import { parseCount } from '../collections/positions.ts';
import type { Command } from '../command/command.ts';
import { toKeyword, syntaxError, type Args } from '../command/command-args.ts';
import { defineCommand } from '../command/define-command.ts';
import type { KeyHandle } from '../engine/key-handle.ts';
import { CommandError, integerReply } from '../protocol/reply.ts';
import { replaceValue } from './move-commands.ts';
import { getSet } from '../collections/set-commands.ts';

/** Computes a union, intersection or difference. It first passes the sets whose members it will hold in memory to `reserve`. */
type SetOperation = (
  sets: readonly MemberSet[],
  reserve: (retainedSets: readonly MemberSet[]) => void,
) => Set<BinaryText>;

/** The batch size for member lookups in a large set. The B+tree pages that a batch needs are fetched together. */
const lookupBatchSize = 1_024;

export const setAlgebraCommands: readonly Command[] = [
  ...defineSetOperation('sinter', 'Returns the intersection of sets.', intersect),
  ...defineSetOperation('sunion', 'Returns the union of sets.', (sets, reserve) => {
    reserve(sets);
    const union = new Set<BinaryText>();
    for (const members of sets) for (const member of members.keys()) union.add(member);
    return union;
  }),
  ...defineSetOperation(
    'sdiff',
    'Returns the members of the first set that are in none of the other sets.',
    ([first, ...others], reserve) => {
      reserve(first === undefined ? [] : [first]);
      let difference = new Set(first?.keys());
      for (const members of others) difference = new Set(filterNonMembers([...difference], members));
      return difference;
    },
  ),
  defineCommand(
    'sintercard numkeys key [key ...] [LIMIT limit]',
    'set readonly 7.0.0',
    'Returns the size of the intersection of sets, up to a limit.',
    (handle, args) => {
      const { keys, limit } = parseLimit(parseNumKeys(args, 1));
      return integerReply(Math.min(combineSets(handle, keys, intersect).size, limit));
    },
  ),
];

function combineSets(handle: KeyHandle, keys: Args, combine: SetOperation): Set<BinaryText> {
  const sets = keys.map((key) => getSet(handle.forKey(key)));
  return combine(sets, (retainedSets) => reserveElementHeap(handle, retainedSets));
}

function defineSetOperation(name: string, summary: string, combine: SetOperation): readonly Command[] {
  return [
    defineCommand(
      `${name} key [key ...]`,
      'set readonly 1.0.0 nondeterministic_output_order',
      summary,
      (handle, args) => lazyReply('set', combineSets(handle, args.slice(1), combine), elementReply),
    ),
    defineCommand(
      `${name}store destination key [key ...]`,
      'set write 1.0.0 denyoom',
      `Like ${name.toUpperCase()}, but stores the result in a key. Returns the number of members.`,
      (handle, args) => {
        const members = combineSets(handle, args.slice(2), combine);
        handle.withEvent(`${name}store`, () => replaceValue(handle, MemberSet.of(members)));
        return integerReply(members.size);
      },
    ),
  ];
}

function intersect(...[sets, reserve]: Parameters<SetOperation>): Set<BinaryText> {
  const [smallest = new MemberSet(), ...others] = sets.toSorted((first, second) => first.size - second.size);
  reserve([smallest]);
  let intersection = [...smallest.keys()];
  for (const members of others) intersection = filterMembers(intersection, members);
  return new Set(intersection);
}

function filterMembers(names: readonly BinaryText[], members: MemberSet): BinaryText[] {
  return splitIntoBatches(names).flatMap((batch) => {
    members.prefetch(batch);
    return batch.filter((name) => members.has(name));
  });
}

function filterNonMembers(names: readonly BinaryText[], members: MemberSet): BinaryText[] {
  const commonNames = new Set(filterMembers(names, members));
  return names.filter((name) => !commonNames.has(name));
}

function splitIntoBatches(names: readonly BinaryText[]): (readonly BinaryText[])[] {
  const count = Math.ceil(names.length / lookupBatchSize);
  return Array.from({ length: count }, (_, index) =>
    names.slice(index * lookupBatchSize, (index + 1) * lookupBatchSize),
  );
}

/** Parses the `LIMIT` option that follows the keys. The limit is Infinity if the option is 0 or absent. Throws `CommandError`. */
export function parseLimit({ keys, rest }: NumKeysArgs): { readonly keys: Args; readonly limit: number } {
  let limit = 0;
  for (let index = 0; index < rest.length; index += 2) {
    if (toKeyword(rest[index]) !== 'limit' || index + 1 === rest.length) throw syntaxError();
    limit = parseCount(rest[index + 1], "LIMIT can't be negative");
  }
  return { keys, limit: limit || Infinity };
}

/** The keys of a command that takes `numkeys`, and the arguments that follow the keys. */
export interface NumKeysArgs {
  readonly keys: Args;
  readonly rest: Args;
}

function parseNumKeys(args: Args, numKeysIndex: number): NumKeysArgs {
  const message = 'numkeys should be greater than 0';
  const count = parseCount(args[numKeysIndex], message);
  if (count === 0) throw new CommandError(`ERR ${message}`);
  if (count > args.length - numKeysIndex - 1)
    throw new CommandError("ERR Number of keys can't be greater than number of args");
  return {
    keys: args.slice(numKeysIndex + 1, numKeysIndex + 1 + count),
    rest: args.slice(numKeysIndex + 1 + count),
  };
}
