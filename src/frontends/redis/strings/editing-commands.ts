/**
 * Commands that modify a string or read a part of it: `INCR`, `APPEND`, `SETRANGE`, `GETRANGE` and others. A modified string keeps its
 * expiry and its content type.
 */

import type { Args } from '../command/command-args.ts';
import type { Command } from '../command/command.ts';
import { defineCommand, type Version } from '../command/define-command.ts';
import type { KeyCell } from '../engine/key-cell.ts';
import { addFloats, addIntegers, integerOf, minusOf, wholeNumberOf } from '../command/numbers.ts';
import { CommandError, integerReply, textReply, type Reply } from '../protocol/reply.ts';
import { bytesIn, checkLength } from './string-cell.ts';
import type { WholeNumber } from '../../values/whole-number.ts';

const zero = Buffer.from('0');
const none: Buffer = Buffer.alloc(0);

export const editingCommands: readonly Command[] = [
  counting('incr key', 'Increments an integer by one. A missing key counts as 0.', () => 1),
  counting('decr key', 'Decrements an integer by one.', () => -1),
  counting('incrby key increment', 'Increments an integer by the given amount.', (args) =>
    wholeNumberOf(args[2]),
  ),
  counting('decrby key decrement', 'Decrements an integer by the given amount.', (args) =>
    minusOf(wholeNumberOf(args[2])),
  ),
  defineCommand(
    'incrbyfloat key increment',
    'string write fast 2.6.0 denyoom',
    'Increments a number by a decimal amount.',
    (cell, args) => {
      const sum = addFloats(cell.as('string')?.bytes ?? zero, args[2] ?? none);
      cell.putBytes(Buffer.from(sum));
      return textReply(sum);
    },
  ),
  defineCommand(
    'append key value',
    'string write fast 2.0.0 denyoom',
    'Appends bytes to a value. Returns the new length.',
    (cell, args) => writeAt(cell, bytesIn(cell).length, args[2] ?? none),
  ),
  defineCommand(
    'setrange key offset value',
    'string write 2.2.0 denyoom',
    'Overwrites part of a value. Pads with zero bytes if the offset is past the end. Returns the new length.',
    (cell, args) => {
      const [offset, bytes = none] = [integerOf(args[2]), args[3]];
      if (offset < 0) throw new CommandError('ERR offset is out of range');
      return bytes.length === 0 ? integerReply(bytesIn(cell).length) : writeAt(cell, offset, bytes);
    },
  ),
  ranging('getrange', 'Returns a substring of a value. Negative positions count from the end.', '2.4.0'),
  ranging('substr', 'An alias of GETRANGE.', '1.0.0'),
  defineCommand('strlen key', 'string readonly fast 2.2.0', 'Returns the length of a value.', (cell) =>
    integerReply(bytesIn(cell).length),
  ),
];

function counting(call: string, summary: string, incrementOf: (args: Args) => WholeNumber): Command {
  return defineCommand(call, 'string write fast 1.0.0 denyoom', summary, {
    event: 'incrby',
    onKey: (cell, args) => {
      const increment = incrementOf(args);
      const sum = addIntegers(wholeNumberOf(cell.as('string')?.bytes ?? zero), increment);
      cell.putBytes(Buffer.from(String(sum)));
      return integerReply(sum);
    },
  });
}

function writeAt(cell: KeyCell, offset: number, bytes: Uint8Array): Reply {
  const held = bytesIn(cell);
  const length = Math.max(held.length, offset + bytes.length);
  checkLength(cell, length);
  const written = new Uint8Array(length);
  written.set(held);
  written.set(bytes, offset);
  cell.putBytes(written);
  return integerReply(length);
}

function ranging(name: string, summary: string, since: Version): Command {
  return defineCommand(`${name} key start end`, `string readonly ${since}`, summary, (cell, args) => {
    const [start, end] = [integerOf(args[2]), integerOf(args[3])];
    const bytes = bytesIn(cell);
    return { kind: 'bulk', value: bytes.subarray(...rangeOf({ start, end }, bytes.length)) };
  });
}

/** Converts an inclusive Redis range, in which negative positions count from the end, to a half-open range. */
export function rangeOf({ start, end }: { start: number; end: number }, length: number): [number, number] {
  const from = Math.max(0, start < 0 ? length + start : start);
  // If `end` lies before the first byte, it is clamped to that byte. The range is empty if both positions are negative and `start > end`.
  const to = Math.max(0, end < 0 ? length + end : end) + 1;
  return start < 0 && end < 0 && start > end ? [0, 0] : [from, Math.max(from, Math.min(to, length))];
}
