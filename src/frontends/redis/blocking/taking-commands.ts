/**
 * Commands that pop from the first non-empty key among their arguments: `LMPOP`, `ZMPOP`, and the blocking pops and moves.
 *
 * The keys are tried in order, and only one of them changes. Commands that move an item change two keys atomically.
 */

import type { Command } from '../command/command.ts';
import { optionOf, syntaxError, type Args } from '../command/command-args.ts';
import { elementReply } from '../collections/elements.ts';
import { addItems, takeItems, type End } from '../collections/list.ts';
import { countOf } from '../collections/positions.ts';
import { scoredReply, scoresOf, takeMembers } from '../collections/sorted-set.ts';
import { defineCommand, type Traits } from '../command/define-command.ts';
import type { KeyCell } from '../engine/key-cell.ts';
import { doubleOf } from '../command/numbers.ts';
import { arrayReply, CommandError, nullReply, type Reply } from '../protocol/reply.ts';
import { orEndWait, type Taken } from './take-request.ts';

type Take = (cell: KeyCell) => Taken | undefined;

export const takingCommands: readonly Command[] = [
  taking(
    'lmpop numkeys key [key ...] <LEFT | RIGHT> [COUNT count]',
    'list write 7.0.0',
    'Pops elements from the first non-empty list.',
    (args) => someItems(args, 1),
  ),
  taking(
    'blpop key [key ...] timeout',
    'list write 2.0.0 noscript blocking',
    'Pops the first element of the first non-empty list, or blocks until there is one.',
    () => oneItem('head'),
  ),
  taking(
    'brpop key [key ...] timeout',
    'list write 2.0.0 noscript blocking',
    'Pops the last element of the first non-empty list, or blocks until there is one.',
    () => oneItem('tail'),
  ),
  taking(
    'blmpop timeout numkeys key [key ...] <LEFT | RIGHT> [COUNT count]',
    'list write 7.0.0 blocking',
    'Like LMPOP, but blocks until there are elements.',
    (args) => someItems(args, 2),
  ),
  turning('lmove source destination <LEFT | RIGHT> <LEFT | RIGHT>', 'list write 6.2.0 denyoom', (args) => [
    endOf(args[3]),
    endOf(args[4]),
  ]),
  turning('rpoplpush source destination', 'list write 1.2.0 denyoom', () => ['tail', 'head']),
  taking(
    'blmove source destination <LEFT | RIGHT> <LEFT | RIGHT> timeout',
    'list write 6.2.0 denyoom noscript blocking',
    'Like LMOVE, but blocks until there is an element.',
    (args) => moveElement(args, endOf(args[3]), endOf(args[4])),
  ),
  taking(
    'brpoplpush source destination timeout',
    'list write 2.2.0 denyoom noscript blocking',
    'Like RPOPLPUSH, but blocks until there is an element.',
    (args) => moveElement(args, 'tail', 'head'),
  ),
  taking(
    'zmpop numkeys key [key ...] <MIN | MAX> [COUNT count]',
    'sorted-set write 7.0.0',
    'Pops members from the first non-empty sorted set.',
    (args) => someMembers(args, 1),
  ),
  taking(
    'bzpopmin key [key ...] timeout',
    'sorted-set write fast 5.0.0 noscript blocking',
    'Pops the member with the lowest score from the first non-empty sorted set, or blocks until there is one.',
    () => oneMember('min'),
  ),
  taking(
    'bzpopmax key [key ...] timeout',
    'sorted-set write fast 5.0.0 noscript blocking',
    'Pops the member with the highest score from the first non-empty sorted set, or blocks until there is one.',
    () => oneMember('max'),
  ),
  taking(
    'bzmpop timeout numkeys key [key ...] <MIN | MAX> [COUNT count]',
    'sorted-set write 7.0.0 blocking',
    'Like ZMPOP, but blocks until there are members.',
    (args) => someMembers(args, 2),
  ),
];

/**
 * Defines a popping command, which blocks if its syntax has a timeout. `takeOf` parses the arguments, and throws `CommandError` if they are
 * invalid.
 */
function taking(call: string, traits: Traits, summary: string, takeOf: (args: Args) => Take): Command {
  const timeoutAt = call.endsWith(' timeout') ? -1 : call.includes(' timeout ') ? 1 : undefined;
  return defineCommand(call, traits, summary, {
    wants: (args, keys) => {
      const timeoutMs = timeoutAt && timeoutMsOf(args.at(timeoutAt));
      const want = { keys, take: takeOf(args), alike: () => traits, timeoutMs };
      // A move command pops only from its first key. The second key is the destination.
      return call.includes(' destination ') ? { ...want, keys: keys.slice(0, 1), none: nullReply } : want;
    },
  });
}

/** Defines a non-blocking command that moves an item from one list to another, such as `LMOVE`. */
function turning(
  call: string,
  traits: Traits,
  endsOf: (args: Args) => readonly [from: End, to: End],
): Command {
  const summary =
    'Pops an element from one list, pushes it to another list or the same list, and returns it.';
  return defineCommand(
    call,
    traits,
    summary,
    (cell, args) => moveElement(args, ...endsOf(args))(cell)?.reply ?? nullReply,
  );
}

function oneItem(end: End): Take {
  return (cell) => {
    const taken = cell.during(popOf(end), () => takeItems(cell, 1, end));
    return (
      taken && {
        reply: arrayReply([named(cell), ...taken.map(elementReply)]),
        putBack: itemsBack(taken, end),
      }
    );
  };
}

function someItems(args: Args, countedAt: number): Take {
  const [place, count] = placeAndCountOf(args, countedAt);
  const end = endOf(place);
  return (cell) => {
    const taken = cell.during(popOf(end), () => takeItems(cell, count, end));
    const reply = arrayReply([named(cell), arrayReply((taken ?? []).map(elementReply))]);
    return taken && { reply, putBack: itemsBack(taken, end) };
  };
}

function itemsBack(taken: readonly string[], end: End): (cell: KeyCell) => void {
  return (cell) => void cell.during(pushOf(end), () => addItems(cell, taken.toReversed(), end));
}

function popOf(end: End): string {
  return end === 'head' ? 'lpop' : 'rpop';
}

function pushOf(end: End): string {
  return end === 'head' ? 'lpush' : 'rpush';
}

function moveElement([, , destination = Buffer.alloc(0)]: Args, from: End, to: End): Take {
  return (cell) => {
    const items = cell.as('list');
    if (items === undefined) return undefined;
    const target = orEndWait(() => {
      const list = cell.beside(destination);
      list.as('list');
      return list;
    });
    const at = from === 'head' ? 0 : items.size - 1;
    const taken = items.slice(at, at + 1);
    // Push before popping. Otherwise, rotating a one-item list would delete the key and lose its expiry.
    addItems(target, taken, to);
    takeItems(cell, 1, from);
    target.events.push(pushOf(to));
    cell.events.push(popOf(from));
    if (!cell.isThere) cell.events.push('del');
    const putBack = (source: KeyCell): void => {
      const list = source.beside(destination);
      const items = list.as('list');
      // There is nothing to put back if source and destination are the same list. Also give up if the item is no longer where it was
      // pushed, for example because another client has popped it.
      if (list === source || items?.at(to === 'head' ? 0 : items.size - 1) !== taken[0]) return;
      takeItems(list, 1, to);
      addItems(source, taken, from);
    };
    return { reply: elementReply(taken[0]), putBack };
  };
}

function oneMember(end: 'min' | 'max'): Take {
  return (cell) => {
    const taken = cell.during(`zpop${end}`, () => takeMembers(cell, 1, end));
    const reply = arrayReply([named(cell), ...taken.flatMap(scoredReply)]);
    return taken.length === 0 ? undefined : { reply, putBack: membersBack(taken) };
  };
}

function someMembers(args: Args, countedAt: number): Take {
  const [place, count] = placeAndCountOf(args, countedAt);
  const end = optionOf(place);
  if (end !== 'min' && end !== 'max') throw syntaxError();
  return (cell) => {
    const taken = cell.during(`zpop${end}`, () => takeMembers(cell, count, end));
    const members = arrayReply(taken.map((member) => arrayReply(scoredReply(member))));
    return taken.length === 0
      ? undefined
      : { reply: arrayReply([named(cell), members]), putBack: membersBack(taken) };
  };
}

/** Puts popped members back. A member that was added again in the meantime keeps its new score. */
function membersBack(taken: ReturnType<typeof takeMembers>): (cell: KeyCell) => void {
  return (cell) => {
    const scores = scoresOf(cell);
    for (const [member, score] of taken) if (!scores.has(member)) scores.set(member, score);
    cell.during('zadd', () => cell.put(scores));
  };
}

function named({ name }: KeyCell): Reply {
  return { kind: 'bulk', value: Buffer.from(name) };
}

/**
 * Parses the arguments after the keys: which end to pop from, and the count. Throws `CommandError` if the arguments are invalid, or if
 * there are fewer keys than `numkeys`.
 */
function placeAndCountOf(args: Args, countedAt: number): readonly [place: Buffer, count: number] {
  const keys = positiveOf(args[countedAt], 'numkeys');
  const [place, option, count, ...others] = args.slice(countedAt + 1 + keys);
  if (place === undefined || others.length > 0) throw syntaxError();
  if (option === undefined) return [place, 1];
  if (optionOf(option) !== 'count' || count === undefined) throw syntaxError();
  return [place, positiveOf(count, 'count')];
}

function positiveOf(arg: Buffer | undefined, name: string): number {
  const message = `${name} should be greater than 0`;
  const count = countOf(arg, message);
  if (count === 0) throw new CommandError(`ERR ${message}`);
  return count;
}

function endOf(arg: Buffer | undefined): End {
  const end = { left: 'head', right: 'tail' }[optionOf(arg)];
  if (end !== 'head' && end !== 'tail') throw syntaxError();
  return end;
}

/** Converts a timeout in fractional seconds to milliseconds. */
function timeoutMsOf(arg: Buffer | undefined): number {
  const timeoutMs = Math.ceil(doubleOf(arg, 'timeout is not a float or out of range') * 1_000);
  if (timeoutMs < 0) throw new CommandError('ERR timeout is negative');
  if (timeoutMs >= 2 ** 63) throw new CommandError('ERR timeout is out of range');
  return timeoutMs;
}
