/** Commands on whole strings, other than `SET`: `GET`, `SETNX`, `GETDEL`, `MGET` and others. */

import { lazyReply } from '../collections/elements.ts';
import { type DataCommand } from '../../command/command.ts';
import {
  parsePositiveExpiryMs,
  isExpiryOption,
  toKeyword,
  syntaxError,
  arityError,
  type Args,
} from '../../command/command-args.ts';
import { defineCommand, type RedisVersion } from '../../command/define-command.ts';
import type { KeyHandle } from '../../command/key-handle.ts';
import { integerReply, nullReply, okReply, type Reply } from '../../protocol/reply.ts';
import { hasValue, setCommand, msetexCommand } from './set-command.ts';
import { setString, stringReply } from './string-access.ts';

const emptyBuffer: Buffer = Buffer.alloc(0);

export const stringCommands: readonly DataCommand[] = [
  defineCommand(
    'get key',
    'string readonly fast 1.0.0',
    'Returns the value of a key, read from R replicas.',
    {
      plainArgCount: 2,
      onKey: stringReply,
    },
  ),
  setCommand,
  defineSetWithTtl('setex', 'ex', 'seconds', '2.0.0'),
  defineSetWithTtl('psetex', 'px', 'milliseconds', '2.6.0'),
  defineCommand(
    'setnx key value',
    'string write fast 1.0.0 denyoom',
    'Sets a key only if it does not exist. Returns 1 if it was set.',
    {
      event: 'set',
      onKey: (handle, args) => {
        if (handle.value !== undefined) return integerReply(0);
        setString(handle, args[2]);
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
      isPipelineBarrier: () => true,
      onKey: (handle, args) => {
        const oldValueReply = stringReply(handle);
        setString(handle, args[2]);
        return oldValueReply;
      },
    },
  ),
  defineCommand('getdel key', 'string write fast 6.2.0', 'Deletes a key and returns its value.', {
    event: 'del',
    isPipelineBarrier: () => true,
    onKey: (handle) => {
      const oldValueReply = stringReply(handle);
      if (oldValueReply.kind !== 'null') handle.delete();
      return oldValueReply;
    },
  }),
  defineCommand(
    'getex key [EX seconds | PX milliseconds | EXAT unix-seconds | PXAT unix-milliseconds | PERSIST]',
    'string write fast 6.2.0',
    'Returns the value of a key, and sets or removes its expiry.',
    { event: 'expire', isPipelineBarrier: () => true, changesOnlyExpiry: true, onKey: getAndExpire },
  ),
  defineCommand(
    'delex key [IFEQ value | IFNE value]',
    'string write fast 8.4.0',
    'Deletes a key if its value equals (IFEQ) or differs from (IFNE) the given value. Returns 1 if it was deleted.',
    { event: 'del', onKey: deleteIf },
  ),
  defineCommand('delifeq key value', 'string write fast 9.0.0', 'The Valkey name for DELEX with IFEQ.', {
    event: 'del',
    onKey: (handle, [, , value = emptyBuffer]) => {
      const isConditionMet = hasValue(handle, value);
      if (isConditionMet) handle.delete();
      return integerReply(Number(isConditionMet));
    },
  }),
  defineCommand(
    'mget key [key ...]',
    'string readonly fast 1.0.0 request_policy:multi_shard',
    'Returns the values of several keys. It never shows part of a transaction.',
    { mergeMode: 'list', onKey: getMany },
  ),
  defineCommand(
    'mset key value [key value ...]',
    'string write 1.0.1 denyoom request_policy:multi_shard response_policy:all_succeeded',
    'Sets several keys atomically.',
    { event: 'set', isBlind: () => true, mergeMode: 'all', onKey: setMany },
  ),
  msetexCommand,
];

function defineSetWithTtl(name: string, option: 'ex' | 'px', unit: string, since: RedisVersion): DataCommand {
  return defineCommand(
    `${name} key ${unit} value`,
    `string write ${since} denyoom`,
    `Sets a value with a TTL in ${unit}.`,
    {
      event: 'set',
      isBlind: () => true,
      onKey: (handle, args) => {
        setString(
          handle,
          args[3],
          parsePositiveExpiryMs(option, args[2], { time: handle.time, command: name }),
        );
        return okReply;
      },
    },
  );
}

function getAndExpire(handle: KeyHandle, args: Args): Reply {
  let option = '';
  let amount: Buffer | undefined;
  for (let index = 2; index < args.length; index++) {
    const keyword = toKeyword(args[index]);
    const hasAmount = isExpiryOption(keyword);
    // An option may be repeated, but two different options cannot be combined.
    if ((!hasAmount && keyword !== 'persist') || (option || keyword) !== keyword) throw syntaxError();
    option = keyword;
    if (!hasAmount) continue;
    amount = args[++index];
    if (amount === undefined) throw syntaxError();
  }
  const reply = stringReply(handle);
  if (reply.kind === 'null') return reply;
  if (isExpiryOption(option)) {
    handle.expireAt(parsePositiveExpiryMs(option, amount, { time: handle.time, command: 'getex' }));
  } else if (option === 'persist') {
    handle.withEvent('persist', () => handle.expireAt(0));
  }
  return reply;
}

function deleteIf(handle: KeyHandle, args: Args): Reply {
  const option = toKeyword(args[2]);
  if (args.length > 2 && (args.length !== 4 || !/^if(?:eq|ne)$/.test(option))) throw syntaxError();
  const exists = handle.value !== undefined;
  const isConditionMet =
    args[3] === undefined || (exists && hasValue(handle, args[3]) === (option === 'ifeq'));
  if (isConditionMet) handle.delete();
  return integerReply(exists && isConditionMet ? 1 : 0);
}

function getMany(handle: KeyHandle, args: Args): Reply {
  return lazyReply('array', args.slice(1), (key) => {
    const keyHandle = handle.peek(key);
    return keyHandle.value?.kind === 'string' ? stringReply(keyHandle) : nullReply;
  });
}

function setMany(handle: KeyHandle, args: Args): Reply {
  if (args.length % 2 === 0) throw arityError('mset');
  for (let index = 1; index < args.length; index += 2) {
    const keyHandle = handle.forKey(args[index] ?? emptyBuffer);
    keyHandle.withEvent('set', () => setString(keyHandle, args[index + 1]));
  }
  return okReply;
}
