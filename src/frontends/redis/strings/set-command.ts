/**
 * `SET` and its options, and `MSETEX`, which has most of these options.
 *
 * `SET` is a blind quorum write unless it depends on the old value. With `NX`, `XX`, `IFEQ`, `IFNE`, `GET` or `KEEPTTL`, it is an atomic
 * update that uses consensus.
 */

import { hasPassed } from '../../../core/clock/time-bounds.ts';
import { integerIn } from '../../values/whole-number.ts';
import { keysOf, type Command } from '../command/command.ts';
import {
  expiryOf,
  isExpiryOption,
  optionOf,
  syntaxError,
  type ExpiryOption,
  type Args,
} from '../command/command-args.ts';
import { defineCommand } from '../command/define-command.ts';
import type { KeyCell } from '../engine/key-cell.ts';
import { CommandError, integerReply, nullReply, okReply, type Reply } from '../protocol/reply.ts';
import { setString, stringReply } from './string-cell.ts';

interface SetOptions {
  /** The `NX`, `XX`, `IFEQ` or `IFNE` option. `value` is the operand of `IFEQ` or `IFNE`. */
  condition?: { readonly name: string; readonly value: Buffer };
  expiry?: { readonly option: ExpiryOption; readonly amount: Buffer };
  wantsOld: boolean;
  keepsExpiry: boolean;
}

const none = Buffer.alloc(0);

export const setCommand: Command = defineCommand(
  'set key value [NX | XX | IFEQ value | IFNE value] [GET] ' +
    '[EX seconds | PX milliseconds | EXAT unix-seconds | PXAT unix-milliseconds | KEEPTTL]',
  'string write 1.0.0 denyoom',
  'Sets the value of a key. Replies once the write is durable on W replicas.',
  {
    isAlone: (args) => args.length > 3 && args.slice(3).some((arg) => optionOf(arg) === 'get'),
    isBlind: (args) => isBlind(optionsOf(args)),
    plainWords: 3,
    onKey: set,
  },
);

export const setManyCommand: Command = defineCommand(
  'msetex numkeys key value [key value ...] [NX | XX] ' +
    '[EX seconds | PX milliseconds | EXAT unix-seconds | PXAT unix-milliseconds | KEEPTTL]',
  'string write 8.4.0 denyoom request_policy:multi_shard response_policy:all_succeeded',
  'Atomically sets several keys with one expiry. Returns 1, or 0 if any key fails the condition.',
  { keys: { first: 2, last: 2, step: 2, countedAt: 1 }, event: '', onKey: setMany },
);

function setMany(cell: KeyCell, args: Args): Reply {
  const count = Number(integerIn(args[1]) ?? 0);
  if (count < 1) throw new CommandError('ERR invalid numkeys value');
  if (2 + 2 * count > args.length) throw new CommandError('ERR wrong number of key-value pairs');
  const { condition, expiry, keepsExpiry, wantsOld } = optionsOf(args, 2 + 2 * count);
  if (wantsOld || condition?.name.startsWith('if') === true) throw syntaxError();
  const expiresAtMs =
    expiry && expiryOf(expiry.option, expiry.amount, { time: cell.time, command: 'msetex' });
  // Check the expiry before changing any key. `hasPassed` throws if the clock is too uncertain to decide whether the expiry is in the past.
  if (expiresAtMs !== undefined) hasPassed(expiresAtMs, cell.time);
  const cells = keysOf(setManyCommand, args).map((key) => cell.beside(key));
  if (condition !== undefined && !cells.every((each) => isMet(condition, each))) return integerReply(0);
  for (const [at, each] of cells.entries())
    each.during('set', () => setString(each, args[3 + 2 * at], keepsExpiry ? each.expiresAtMs : expiresAtMs));
  return integerReply(1);
}

function set(cell: KeyCell, args: Args): Reply {
  const options = optionsOf(args);
  const { expiry } = options;
  const expiresAtMs = expiry && expiryOf(expiry.option, expiry.amount, { time: cell.time, command: 'set' });
  const old = options.wantsOld ? stringReply(cell) : undefined;
  if (options.condition !== undefined && !isMet(options.condition, cell)) return old ?? nullReply;
  setString(cell, args[2], options.keepsExpiry ? cell.expiresAtMs : expiresAtMs);
  return old ?? okReply;
}

/** Whether the write is independent of the key's old value. */
function isBlind({ condition, wantsOld, keepsExpiry }: SetOptions): boolean {
  return condition === undefined && !wantsOld && !keepsExpiry;
}

function isMet({ name, value }: NonNullable<SetOptions['condition']>, cell: KeyCell): boolean {
  if (name === 'nx') return cell.value === undefined;
  if (name === 'xx') return cell.value !== undefined;
  return holds(cell, value) === (name === 'ifeq');
}

/** Whether a key holds exactly this string. */
export function holds(cell: KeyCell, value: Buffer): boolean {
  const held = cell.as('string');
  return held !== undefined && value.equals(held.bytes);
}

function optionsOf(args: Args, first = 3): SetOptions {
  const options: SetOptions = { wantsOld: false, keepsExpiry: false };
  for (let index = first; index < args.length; index++) {
    const name = optionOf(args[index]);
    // An option may be repeated, and the last occurrence wins.
    const isTimed = options.keepsExpiry || (options.expiry?.option ?? name) !== name;
    const mayDecide = (options.condition?.name ?? name) === name;
    if (name === 'get') {
      options.wantsOld = true;
    } else if (name === 'keepttl' && options.expiry === undefined) {
      options.keepsExpiry = true;
    } else if (/^(?:nx|xx)$/.test(name) && mayDecide) {
      options.condition = { name, value: none };
    } else {
      // All other options take an argument.
      const value = args[++index];
      if (value === undefined) throw syntaxError();
      if (isExpiryOption(name) && !isTimed) options.expiry = { option: name, amount: value };
      else if (/^if(?:eq|ne)$/.test(name) && mayDecide) options.condition = { name, value };
      else throw syntaxError();
    }
  }
  return options;
}
