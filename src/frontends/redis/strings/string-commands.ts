/** Commands on whole strings, other than `SET`: `GET`, `SETNX`, `GETDEL`, `MGET` and others. */

import { lazyReply } from '../collections/elements.ts';
import { type Command } from '../command/command.ts';
import {
  expiryOf,
  isExpiryOption,
  optionOf,
  syntaxError,
  wrongArguments,
  type Args,
} from '../command/command-args.ts';
import { defineCommand, type Version } from '../command/define-command.ts';
import type { KeyCell } from '../engine/key-cell.ts';
import { integerReply, nullReply, okReply, type Reply } from '../protocol/reply.ts';
import { holds, setCommand, setManyCommand } from './set-command.ts';
import { setString, stringReply } from './string-cell.ts';

const none: Buffer = Buffer.alloc(0);

export const stringCommands: readonly Command[] = [
  defineCommand(
    'get key',
    'string readonly fast 1.0.0',
    'Returns the value of a key, read from R replicas.',
    {
      plainWords: 2,
      onKey: stringReply,
    },
  ),
  setCommand,
  expiringSet('setex', 'ex', 'seconds', '2.0.0'),
  expiringSet('psetex', 'px', 'milliseconds', '2.6.0'),
  defineCommand(
    'setnx key value',
    'string write fast 1.0.0 denyoom',
    'Sets a key only if it does not exist. Returns 1 if it was set.',
    {
      event: 'set',
      onKey: (cell, args) => {
        if (cell.value !== undefined) return integerReply(0);
        setString(cell, args[2]);
        return integerReply(1);
      },
    },
  ),
  defineCommand(
    'getset key value',
    'string write fast 1.0.0 denyoom',
    'Sets a value and returns the old value.',
    {
      event: 'set',
      isAlone: () => true,
      onKey: (cell, args) => {
        const old = stringReply(cell);
        setString(cell, args[2]);
        return old;
      },
    },
  ),
  defineCommand('getdel key', 'string write fast 6.2.0', 'Deletes a key and returns its value.', {
    event: 'del',
    isAlone: () => true,
    onKey: (cell) => {
      const old = stringReply(cell);
      if (old.kind !== 'null') cell.delete();
      return old;
    },
  }),
  defineCommand(
    'getex key [EX seconds | PX milliseconds | EXAT unix-seconds | PXAT unix-milliseconds | PERSIST]',
    'string write fast 6.2.0',
    'Returns the value of a key, and sets or removes its expiry.',
    { event: 'expire', isAlone: () => true, keepsValue: true, onKey: getAndExpire },
  ),
  defineCommand(
    'delex key [IFEQ value | IFNE value]',
    'string write fast 8.4.0',
    'Deletes a key if its value equals (IFEQ) or differs from (IFNE) the given value. Returns 1 if it was deleted.',
    { event: 'del', onKey: deleteIf },
  ),
  defineCommand('delifeq key value', 'string write fast 9.0.0', 'The Valkey name for DELEX with IFEQ.', {
    event: 'del',
    onKey: (cell, [, , value = none]) => {
      const isMet = holds(cell, value);
      if (isMet) cell.delete();
      return integerReply(Number(isMet));
    },
  }),
  defineCommand(
    'mget key [key ...]',
    'string readonly fast 1.0.0 request_policy:multi_shard',
    'Returns the values of several keys. Atomic if the keys share a key group.',
    { byKey: 'list', onKey: getSeveral },
  ),
  defineCommand(
    'mset key value [key value ...]',
    'string write 1.0.1 denyoom request_policy:multi_shard response_policy:all_succeeded',
    'Sets several keys. Atomic if the keys share a key group; otherwise other clients may see a partial result.',
    { event: 'set', isBlind: () => true, byKey: 'all', onKey: setSeveral },
  ),
  setManyCommand,
];

function expiringSet(name: string, option: 'ex' | 'px', argument: string, since: Version): Command {
  return defineCommand(
    `${name} key ${argument} value`,
    `string write ${since} denyoom`,
    `Sets a value with a TTL in ${argument}.`,
    {
      event: 'set',
      isBlind: () => true,
      onKey: (cell, args) => {
        setString(cell, args[3], expiryOf(option, args[2], { time: cell.time, command: name }));
        return okReply;
      },
    },
  );
}

function getAndExpire(cell: KeyCell, args: Args): Reply {
  let option = '';
  let amount: Buffer | undefined;
  for (let index = 2; index < args.length; index++) {
    const given = optionOf(args[index]);
    const isTimed = isExpiryOption(given);
    // An option may be repeated, but two different options cannot be combined.
    if ((!isTimed && given !== 'persist') || (option || given) !== given) throw syntaxError();
    option = given;
    if (!isTimed) continue;
    amount = args[++index];
    if (amount === undefined) throw syntaxError();
  }
  const value = stringReply(cell);
  if (value.kind === 'null') return value;
  if (isExpiryOption(option)) {
    cell.expireAt(expiryOf(option, amount, { time: cell.time, command: 'getex' }));
  } else if (option === 'persist') {
    cell.during('persist', () => cell.expireAt(0));
  }
  return value;
}

function deleteIf(cell: KeyCell, args: Args): Reply {
  const option = optionOf(args[2]);
  if (args.length > 2 && (args.length !== 4 || !/^if(?:eq|ne)$/.test(option))) throw syntaxError();
  const isThere = cell.value !== undefined;
  const isMet = args[3] === undefined || (isThere && holds(cell, args[3]) === (option === 'ifeq'));
  if (isMet) cell.delete();
  return integerReply(isThere && isMet ? 1 : 0);
}

function getSeveral(cell: KeyCell, args: Args): Reply {
  return lazyReply('array', args.slice(1), (key) => {
    const each = cell.peek(key);
    return each.value?.kind === 'string' ? stringReply(each) : nullReply;
  });
}

function setSeveral(cell: KeyCell, args: Args): Reply {
  if (args.length % 2 === 0) throw wrongArguments('mset');
  for (let index = 1; index < args.length; index += 2) {
    const each = cell.beside(args[index] ?? none);
    each.during('set', () => setString(each, args[index + 1]));
  }
  return okReply;
}
