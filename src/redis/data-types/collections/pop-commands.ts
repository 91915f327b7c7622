/**
 * Commands that pop from the first non-empty key among their arguments: `LMPOP`, `ZMPOP`, and the blocking pops and moves.
 *
 * The keys are tried in order, and only one of them changes. Commands that move an item change two keys atomically.
 */

import { mapInSlices } from '../../../core/async/sliced-arrays.ts';
import { runUnsliced, type Sliced } from '../../../core/async/time-slicing.ts';
import type { ScoredMember } from '../../../values/collections/sorted-set.ts';
import type { DataCommand } from '../../command/command.ts';
import { toKeyword, syntaxError, type Args } from '../../command/command-args.ts';
import { elementReply } from './elements.ts';
import { pushItems, popListItems, type ListEnd } from './list.ts';
import { parseCount } from './positions.ts';
import { scoredMemberReplies, getSortedSet, popSortedMembers } from './sorted-set.ts';
import { defineCommand, type Traits } from '../../command/define-command.ts';
import { checkDestinationLength } from '../../command/database.ts';
import type { KeyHandle } from '../../command/key-handle.ts';
import { parseDouble } from '../../protocol/numbers.ts';
import { arrayReply, CommandError, nullReply, type Reply } from '../../protocol/reply.ts';
import { unblockOnError, type TakeRequest, type TakeResult } from '../../command/take-request.ts';

type PopFunction = (handle: KeyHandle) => TakeResult | undefined;

export const popCommands: readonly DataCommand[] = [
  definePop(
    'lmpop numkeys key [key ...] <LEFT | RIGHT> [COUNT count]',
    'list write 7.0.0',
    'Pops elements from the first non-empty list.',
    (args) => popItems(args, 1),
  ),
  definePop(
    'blpop key [key ...] timeout',
    'list write 2.0.0 noscript blocking',
    'Pops the first element of the first non-empty list, or blocks until there is one.',
    () => popOneItem('head'),
  ),
  definePop(
    'brpop key [key ...] timeout',
    'list write 2.0.0 noscript blocking',
    'Pops the last element of the first non-empty list, or blocks until there is one.',
    () => popOneItem('tail'),
  ),
  definePop(
    'blmpop timeout numkeys key [key ...] <LEFT | RIGHT> [COUNT count]',
    'list write 7.0.0 blocking',
    'Like LMPOP, but blocks until there are elements.',
    (args) => popItems(args, 2),
  ),
  defineMove('lmove source destination <LEFT | RIGHT> <LEFT | RIGHT>', 'list write 6.2.0 denyoom', (args) => [
    parseEnd(args[3]),
    parseEnd(args[4]),
  ]),
  defineMove('rpoplpush source destination', 'list write 1.2.0 denyoom', () => ['tail', 'head']),
  definePop(
    'blmove source destination <LEFT | RIGHT> <LEFT | RIGHT> timeout',
    'list write 6.2.0 denyoom noscript blocking',
    'Like LMOVE, but blocks until there is an element.',
    (args) => moveElementBlocking(args, parseEnd(args[3]), parseEnd(args[4])),
  ),
  definePop(
    'brpoplpush source destination timeout',
    'list write 2.2.0 denyoom noscript blocking',
    'Like RPOPLPUSH, but blocks until there is an element.',
    (args) => moveElementBlocking(args, 'tail', 'head'),
  ),
  definePop(
    'zmpop numkeys key [key ...] <MIN | MAX> [COUNT count]',
    'sorted-set write 7.0.0',
    'Pops members from the first non-empty sorted set.',
    (args) => popMembers(args, 1),
  ),
  definePop(
    'bzpopmin key [key ...] timeout',
    'sorted-set write fast 5.0.0 noscript blocking',
    'Pops the member with the lowest score from the first non-empty sorted set, or blocks until there is one.',
    () => popOneMember('min'),
  ),
  definePop(
    'bzpopmax key [key ...] timeout',
    'sorted-set write fast 5.0.0 noscript blocking',
    'Pops the member with the highest score from the first non-empty sorted set, or blocks until there is one.',
    () => popOneMember('max'),
  ),
  definePop(
    'bzmpop timeout numkeys key [key ...] <MIN | MAX> [COUNT count]',
    'sorted-set write 7.0.0 blocking',
    'Like ZMPOP, but blocks until there are members.',
    (args) => popMembers(args, 2),
  ),
];

/**
 * Defines a popping command, which blocks if its syntax has a timeout. `parsePop` parses the arguments, and throws `CommandError` if they are
 * invalid.
 */
function definePop(
  syntax: string,
  traits: Traits,
  summary: string,
  parsePop: (args: Args) => TakeRequest['take'],
): DataCommand {
  const timeoutIndex = syntax.endsWith(' timeout') ? -1 : syntax.includes(' timeout ') ? 1 : undefined;
  const poppedKind = traits.startsWith('list ') ? 'list' : 'zset';
  return defineCommand(syntax, traits, summary, {
    blocking: (args, keys) => {
      const timeoutMs = timeoutIndex && parseTimeoutMs(args.at(timeoutIndex));
      const request: TakeRequest = {
        keys,
        poppedKind,
        take: parsePop(args),
        cacheKey: () => traits,
        timeoutMs,
      };
      // A move command pops only from its first key. The second key is the destination.
      return syntax.includes(' destination ')
        ? { ...request, keys: keys.slice(0, 1), emptyReply: nullReply }
        : request;
    },
  });
}

/** Defines a non-blocking command that moves an item from one list to another, such as `LMOVE`. */
function defineMove(
  syntax: string,
  traits: Traits,
  parseEnds: (args: Args) => readonly [from: ListEnd, to: ListEnd],
): DataCommand {
  const summary =
    'Pops an element from one list, pushes it to another list or the same list, and returns it.';
  return defineCommand(
    syntax,
    traits,
    summary,
    (handle, args) => moveElement(args, ...parseEnds(args))(handle)?.reply ?? nullReply,
  );
}

function popOneItem(end: ListEnd): PopFunction {
  return (handle) => {
    const popped = handle.withEvent(popEventName(end), () => popListItems(handle, 1, end));
    return (
      popped && {
        reply: arrayReply([keyNameReply(handle), ...popped.map(elementReply)]),
        restore: createItemRestorer(popped, end),
      }
    );
  };
}

function popItems(args: Args, numKeysIndex: number): PopFunction {
  const [endArg, count] = parseEndAndCount(args, numKeysIndex);
  const end = parseEnd(endArg);
  return (handle) => {
    const popped = handle.withEvent(popEventName(end), () => popListItems(handle, count, end));
    const reply = arrayReply([keyNameReply(handle), arrayReply((popped ?? []).map(elementReply))]);
    return popped && { reply, restore: createItemRestorer(popped, end) };
  };
}

function createItemRestorer(popped: readonly string[], end: ListEnd): (handle: KeyHandle) => void {
  return (handle) =>
    void handle.withEvent(pushEventName(end), () => pushItems(handle, popped.toReversed(), end));
}

function popEventName(end: ListEnd): string {
  return end === 'head' ? 'lpop' : 'rpop';
}

function pushEventName(end: ListEnd): string {
  return end === 'head' ? 'lpush' : 'rpush';
}

/** A blocking move declares only its source to the store. */
function moveElementBlocking(args: Args, from: ListEnd, to: ListEnd): PopFunction {
  const [, , destination = Buffer.alloc(0)] = args;
  const move = moveElement(args, from, to);
  return (handle) => {
    unblockOnError(() => checkDestinationLength(destination, handle.database));
    return move(handle);
  };
}

function moveElement([, , destination = Buffer.alloc(0)]: Args, from: ListEnd, to: ListEnd): PopFunction {
  return (handle) => {
    const items = handle.as('list');
    if (items === undefined) return undefined;
    const target = unblockOnError(() => {
      const list = handle.forKey(destination);
      list.as('list');
      return list;
    });
    const index = from === 'head' ? 0 : items.size - 1;
    const popped = items.slice(index, index + 1);
    // Push before popping. Otherwise, rotating a one-item list would delete the key and lose its expiry.
    pushItems(target, popped, to);
    popListItems(handle, 1, from);
    target.raise(pushEventName(to));
    handle.raise(popEventName(from));
    if (!handle.exists) handle.raise('del');
    const restore = (source: KeyHandle): void => {
      const list = source.forKey(destination);
      const items = list.as('list');
      // There is nothing to put back if source and destination are the same list. Also give up if the item is no longer where it was
      // pushed, for example because another client has popped it.
      if (list === source || items?.at(to === 'head' ? 0 : items.size - 1) !== popped[0]) return;
      popListItems(list, 1, to);
      pushItems(source, popped, from);
    };
    return { reply: elementReply(popped[0]), restore };
  };
}

function popOneMember(end: 'min' | 'max'): PopFunction {
  return (handle) => {
    const popped = runUnsliced(handle.withEvent(`zpop${end}`, () => popSortedMembers(handle, 1, end)));
    const reply = arrayReply([keyNameReply(handle), ...popped.flatMap(scoredMemberReplies)]);
    return popped.length === 0 ? undefined : { reply, restore: createMemberRestorer(popped) };
  };
}

function popMembers(args: Args, numKeysIndex: number): TakeRequest['take'] {
  const [endArg, count] = parseEndAndCount(args, numKeysIndex);
  const end = toKeyword(endArg);
  if (end !== 'min' && end !== 'max') throw syntaxError();
  return (handle) => takeMembers(handle, count, end);
}

function* takeMembers(handle: KeyHandle, count: number, end: 'min' | 'max'): Sliced<TakeResult | undefined> {
  const popped = yield* handle.withEvent(`zpop${end}`, () => popSortedMembers(handle, count, end));
  if (popped.length === 0) return undefined;
  const members = arrayReply(yield* mapInSlices(popped, (member) => arrayReply(scoredMemberReplies(member))));
  return { reply: arrayReply([keyNameReply(handle), members]), restore: createMemberRestorer(popped) };
}

/** Puts popped members back. A member that was added again in the meantime keeps its new score. */
function createMemberRestorer(popped: readonly ScoredMember[]): (handle: KeyHandle) => void {
  return (handle) => {
    const zset = getSortedSet(handle);
    for (const [member, score] of popped) if (!zset.has(member)) zset.set(member, score);
    handle.withEvent('zadd', () => handle.put(zset));
  };
}

function keyNameReply({ name }: KeyHandle): Reply {
  return { kind: 'bulk', value: Buffer.from(name) };
}

/**
 * Parses the arguments after the keys: which end to pop from, and the count. Throws `CommandError` if the arguments are invalid, or if
 * there are fewer keys than `numkeys`.
 */
function parseEndAndCount(args: Args, numKeysIndex: number): readonly [place: Buffer, count: number] {
  const keyCount = parsePositive(args[numKeysIndex], 'numkeys');
  const [endArg, option, count, ...extra] = args.slice(numKeysIndex + 1 + keyCount);
  if (endArg === undefined || extra.length > 0) throw syntaxError();
  if (option === undefined) return [endArg, 1];
  if (toKeyword(option) !== 'count' || count === undefined) throw syntaxError();
  return [endArg, parsePositive(count, 'count')];
}

function parsePositive(arg: Buffer | undefined, name: string): number {
  const message = `${name} should be greater than 0`;
  const count = parseCount(arg, message);
  if (count === 0) throw new CommandError(`ERR ${message}`);
  return count;
}

function parseEnd(arg: Buffer | undefined): ListEnd {
  const end = { left: 'head', right: 'tail' }[toKeyword(arg)];
  if (end !== 'head' && end !== 'tail') throw syntaxError();
  return end;
}

/** Converts a timeout in fractional seconds to milliseconds. */
function parseTimeoutMs(arg: Buffer | undefined): number {
  const timeoutMs = Math.ceil(parseDouble(arg, 'timeout is not a float or out of range') * 1_000);
  if (timeoutMs < 0) throw new CommandError('ERR timeout is negative');
  if (timeoutMs >= 2 ** 63) throw new CommandError('ERR timeout is out of range');
  return timeoutMs;
}
