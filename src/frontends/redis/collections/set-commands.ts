/** Commands on sets. Members keep their insertion order. */

import type { BinaryText } from '../../values/text-codec.ts';
import { MemberSet } from '../../values/collections/member-set.ts';
import type { Command } from '../command/command.ts';
import { syntaxError, type Args } from '../command/command-args.ts';
import { defineCommand } from '../command/define-command.ts';
import type { KeyCell } from '../engine/key-cell.ts';
import { integerReply, nullReply, type Reply } from '../protocol/reply.ts';
import {
  elementReply,
  expectedBytesOf,
  expectedOfChoice,
  lazyReply,
  reserveTaken,
  takenOf,
  textOf,
} from './elements.ts';
import { countOf, signedCountOf } from './positions.ts';
import { choose, chooseOne } from './random-elements.ts';
import { cursorOf, emptyScan, scanReply } from './scan-elements.ts';

export const setCommands: readonly Command[] = [
  defineCommand(
    'sadd key member [member ...]',
    'set write fast 1.0.0 denyoom',
    'Adds members to a set. Returns the number of new members.',
    {
      isRepeatable: () => true,
      elements: { each: 1 },
      onKey: (cell, args) => {
        const added = args.slice(2).map(textOf);
        const members = membersFor(cell, added);
        const before = members.size;
        for (const member of added) members.add(member);
        if (members.size > before) cell.put(members);
        return integerReply(members.size - before);
      },
    },
  ),
  defineCommand(
    'srem key member [member ...]',
    'set write fast 1.0.0',
    'Removes members. Returns the number of members removed.',
    {
      isRepeatable: () => true,
      elements: { each: 1 },
      onKey: (cell, args) => integerReply(remove(cell, args.slice(2).map(textOf))),
    },
  ),
  defineCommand('smembers key', 'set readonly 1.0.0 nondeterministic_output_order', 'Returns all members.', {
    effort: 'The command reads the whole set. Use SSCAN to read it incrementally',
    onKey: (cell) => {
      const members = membersOf(cell);
      return lazyReply('set', members.keys(), elementReply, expectedBytesOf(members));
    },
  }),
  defineCommand(
    'sismember key member',
    'set readonly fast 1.0.0',
    'Returns 1 if a member is in the set, and 0 otherwise.',
    (cell, args) => integerReply(membersOf(cell).has(textOf(args[2])) ? 1 : 0),
  ),
  defineCommand(
    'smismember key member [member ...]',
    'set readonly fast 6.2.0',
    'For each member, returns 1 if it is in the set, and 0 otherwise.',
    (cell, args) => {
      const names = args.slice(2).map(textOf);
      const members = membersFor(cell, names);
      return lazyReply('array', names, (name) => integerReply(members.has(name) ? 1 : 0));
    },
  ),
  defineCommand('scard key', 'set readonly fast 1.0.0', 'Returns the number of members.', (cell) =>
    integerReply(membersOf(cell).size),
  ),
  defineCommand(
    'spop key [count]',
    'set write fast 1.0.0 nondeterministic_output',
    'Removes and returns one or more random members.',
    popMembers,
  ),
  defineCommand(
    'srandmember key [count]',
    'set readonly 1.0.0 nondeterministic_output',
    'Returns one or more random members. With a negative count, members may repeat.',
    randomMembers,
  ),
  defineCommand(
    'sscan key cursor [MATCH pattern] [COUNT count]',
    'set readonly 2.8.0 nondeterministic_output',
    'Returns one page of matching members. A small set of integers is returned whole.',
    (cell, args) => {
      cursorOf(args);
      const set = cell.as('set');
      return set === undefined ? emptyScan : scanReply(args, set);
    },
  ),
];

/** Returns the key's set, or an empty set if the key does not exist. */
export function membersOf(cell: KeyCell): MemberSet {
  return cell.as('set') ?? new MemberSet();
}

/** Like `membersOf`, but also prefetches the named members. For a large set, their B+tree pages are fetched in one batch. */
function membersFor(cell: KeyCell, names: readonly BinaryText[]): MemberSet {
  const members = membersOf(cell);
  members.prepare(names);
  return members;
}

/** Removes members; returns how many existed. */
function remove(cell: KeyCell, names: readonly BinaryText[]): number {
  const members = membersFor(cell, names);
  const removed = names.filter((name) => members.delete(name)).length;
  if (removed > 0) cell.put(members);
  return removed;
}

function popMembers(cell: KeyCell, args: Args): Reply {
  if (args.length > 3) throw syntaxError();
  const count = args.length === 3 ? countOf(args[2]) : undefined;
  const members = membersOf(cell).elements;
  if (count === undefined && members.length === 0) return nullReply;
  reserveTaken(cell, membersOf(cell), count ?? 1);
  const popped = count === undefined ? [chooseOne(cell, members)] : [...choose(cell, members, count)];
  const names = takenOf(popped.map(([member]) => member));
  remove(cell, names);
  return count === undefined ? elementReply(names[0]) : lazyReply('set', names, elementReply);
}

function randomMembers(cell: KeyCell, args: Args): Reply {
  if (args.length > 3) throw syntaxError();
  const count = args.length === 3 ? signedCountOf(args[2]) : undefined;
  const set = membersOf(cell);
  const members = set.elements;
  if (count === undefined)
    return members.length === 0 ? nullReply : elementReply(chooseOne(cell, members)[0]);
  return lazyReply(
    'array',
    choose(cell, members, count),
    ([member]) => elementReply(member),
    expectedOfChoice(cell, set, count),
  );
}
