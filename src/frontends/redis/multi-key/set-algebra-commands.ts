/** Intersections, unions and differences of sets: `SINTER`, `SUNION`, `SDIFF` and their `…STORE` variants. */

import type { BinaryText } from '../../values/text-codec.ts';
import { MemberSet } from '../../values/collections/member-set.ts';
import { elementReply, lazyReply, reserveElements } from '../collections/elements.ts';
import { countOf } from '../collections/positions.ts';
import type { Command } from '../command/command.ts';
import { optionOf, syntaxError, type Args } from '../command/command-args.ts';
import { defineCommand } from '../command/define-command.ts';
import type { KeyCell } from '../engine/key-cell.ts';
import { CommandError, integerReply } from '../protocol/reply.ts';
import { replaceValue } from './moving-commands.ts';
import { membersOf } from '../collections/set-commands.ts';

/** Computes a union, intersection or difference. It first passes the sets whose members it will hold in memory to `reserve`. */
type Combine = (sets: readonly MemberSet[], reserve: (held: readonly MemberSet[]) => void) => Set<BinaryText>;

/** The batch size for member lookups in a large set. The B+tree pages that a batch needs are fetched together. */
const lookedForAtOnce = 1_024;

export const setAlgebraCommands: readonly Command[] = [
  ...combining('sinter', 'Returns the intersection of sets.', common),
  ...combining('sunion', 'Returns the union of sets.', (sets, reserve) => {
    reserve(sets);
    const all = new Set<BinaryText>();
    for (const members of sets) for (const member of members.keys()) all.add(member);
    return all;
  }),
  ...combining(
    'sdiff',
    'Returns the members of the first set that are in none of the other sets.',
    ([first, ...others], reserve) => {
      reserve(first === undefined ? [] : [first]);
      let left = new Set(first?.keys());
      for (const members of others) left = new Set(without([...left], members));
      return left;
    },
  ),
  defineCommand(
    'sintercard numkeys key [key ...] [LIMIT limit]',
    'set readonly 7.0.0',
    'Returns the size of the intersection of sets, up to a limit.',
    (cell, args) => {
      const { keys, limit } = withLimit(countedKeysOf(args, 1));
      return integerReply(Math.min(combined(cell, keys, common).size, limit));
    },
  ),
];

function combined(cell: KeyCell, keys: Args, combine: Combine): Set<BinaryText> {
  const sets = keys.map((key) => membersOf(cell.beside(key)));
  return combine(sets, (held) => reserveElements(cell, held));
}

function combining(name: string, summary: string, combine: Combine): readonly Command[] {
  return [
    defineCommand(
      `${name} key [key ...]`,
      'set readonly 1.0.0 nondeterministic_output_order',
      summary,
      (cell, args) => lazyReply('set', combined(cell, args.slice(1), combine), elementReply),
    ),
    defineCommand(
      `${name}store destination key [key ...]`,
      'set write 1.0.0 denyoom',
      `Like ${name.toUpperCase()}, but stores the result in a key. Returns the number of members.`,
      (cell, args) => {
        const members = combined(cell, args.slice(2), combine);
        cell.during(`${name}store`, () => replaceValue(cell, MemberSet.of(members)));
        return integerReply(members.size);
      },
    ),
  ];
}

function common(...[sets, reserve]: Parameters<Combine>): Set<BinaryText> {
  const [smallest = new MemberSet(), ...others] = sets.toSorted((left, right) => left.size - right.size);
  reserve([smallest]);
  let found = [...smallest.keys()];
  for (const members of others) found = within(found, members);
  return new Set(found);
}

function within(names: readonly BinaryText[], members: MemberSet): BinaryText[] {
  return parted(names).flatMap((some) => {
    members.prepare(some);
    return some.filter((name) => members.has(name));
  });
}

function without(names: readonly BinaryText[], members: MemberSet): BinaryText[] {
  const found = new Set(within(names, members));
  return names.filter((name) => !found.has(name));
}

function parted(names: readonly BinaryText[]): (readonly BinaryText[])[] {
  const count = Math.ceil(names.length / lookedForAtOnce);
  return Array.from({ length: count }, (_, part) =>
    names.slice(part * lookedForAtOnce, (part + 1) * lookedForAtOnce),
  );
}

/** Parses the `LIMIT` option that follows the keys. The limit is Infinity if the option is 0 or absent. Throws `CommandError`. */
export function withLimit({ keys, rest }: CountedKeys): { readonly keys: Args; readonly limit: number } {
  let limit = 0;
  for (let index = 0; index < rest.length; index += 2) {
    if (optionOf(rest[index]) !== 'limit' || index + 1 === rest.length) throw syntaxError();
    limit = countOf(rest[index + 1], "LIMIT can't be negative");
  }
  return { keys, limit: limit || Infinity };
}

/** The keys of a command that takes `numkeys`, and the arguments that follow the keys. */
export interface CountedKeys {
  readonly keys: Args;
  readonly rest: Args;
}

function countedKeysOf(args: Args, at: number): CountedKeys {
  const message = 'numkeys should be greater than 0';
  const count = countOf(args[at], message);
  if (count === 0) throw new CommandError(`ERR ${message}`);
  if (count > args.length - at - 1)
    throw new CommandError("ERR Number of keys can't be greater than number of args");
  return { keys: args.slice(at + 1, at + 1 + count), rest: args.slice(at + 1 + count) };
}
