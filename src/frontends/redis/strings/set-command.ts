/**
 * `SET` and its options.
 *
 * `SET` is a plain write unless it depends on the old value. With a condition, `GET` or `KEEPTTL` it is a
 * change that the owners of the key agree on.
 */

import { type Command } from '../command.ts';
import {
  expiryOf,
  isExpiryOption,
  optionOf,
  syntaxError,
  type ExpiryOption,
  type Words,
} from '../command-words.ts';
import { defineCommand } from '../define-command.ts';
import type { KeyCell } from '../key-cell.ts';
import { nullReply, okReply, type Reply } from '../reply.ts';
import { setString, stringReply } from './string-cell.ts';

interface SetOptions {
  /** With the value that `ifeq` and `ifne` compare with. */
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
  'Sets the value of a key, durable on W replicas.',
  {
    isAlone: (words) => words.length > 3 && words.slice(3).some((word) => optionOf(word) === 'get'),
    isBlind: (words) => isBlind(optionsOf(words)),
    plainWords: 3,
    onKey: set,
  },
);

function set(cell: KeyCell, words: Words): Reply {
  const options = optionsOf(words);
  const { expiry } = options;
  const expiresAtMs = expiry && expiryOf(expiry.option, expiry.amount, { time: cell.time, command: 'set' });
  const old = options.wantsOld ? stringReply(cell) : undefined;
  if (options.condition !== undefined && !isMet(options.condition, cell)) return old ?? nullReply;
  setString(cell, words[2], options.keepsExpiry ? cell.expiresAtMs : expiresAtMs);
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

function optionsOf(words: Words): SetOptions {
  const options: SetOptions = { wantsOld: false, keepsExpiry: false };
  for (let index = 3; index < words.length; index++) {
    const name = optionOf(words[index]);
    // An option may come twice, and the last one counts.
    const isTimed = options.keepsExpiry || (options.expiry?.option ?? name) !== name;
    const mayDecide = (options.condition?.name ?? name) === name;
    if (name === 'get') {
      options.wantsOld = true;
    } else if (name === 'keepttl' && options.expiry === undefined) {
      options.keepsExpiry = true;
    } else if (/^(?:nx|xx)$/.test(name) && mayDecide) {
      options.condition = { name, value: none };
    } else {
      // All other options are followed by a word.
      const value = words[++index];
      if (value === undefined) throw syntaxError();
      if (isExpiryOption(name) && !isTimed) options.expiry = { option: name, amount: value };
      else if (/^if(?:eq|ne)$/.test(name) && mayDecide) options.condition = { name, value };
      else throw syntaxError();
    }
  }
  return options;
}
