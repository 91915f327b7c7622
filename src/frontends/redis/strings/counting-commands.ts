/** The HyperLogLog commands `PFADD`, `PFCOUNT` and `PFMERGE`: approximate counts of distinct elements, in a string of at most 12 KiB. */

import type { Args } from '../command/command-args.ts';
import type { Command } from '../command/command.ts';
import { defineCommand } from '../command/define-command.ts';
import type { KeyCell } from '../engine/key-cell.ts';
import { integerReply, okReply } from '../protocol/reply.ts';
import { addElement, bytesOfRegisters, estimateOf, registersIn, type Registers } from './hyper-log-log.ts';

export const countingCommands: readonly Command[] = [
  defineCommand(
    'pfadd key [element ...]',
    'string write fast 2.8.9 denyoom @hyperloglog',
    'Adds elements to a HyperLogLog. Returns 1 if its estimate may have changed.',
    (cell, args) => {
      const held = cell.as('string')?.bytes;
      const registers = registersIn(held);
      let isChanged = held === undefined;
      for (const element of args.slice(2)) if (addElement(registers, element)) isChanged = true;
      if (isChanged) cell.putBytes(bytesOfRegisters(registers));
      return integerReply(isChanged ? 1 : 0);
    },
  ),
  defineCommand(
    'pfcount key [key ...]',
    'string readonly 2.8.9 @hyperloglog',
    'Estimates the number of distinct elements in the union of one or more HyperLogLogs.',
    { isAlone: () => false, onKey: (cell, args) => integerReply(estimateOf(joined(cell, args))) },
  ),
  defineCommand(
    'pfmerge destkey [sourcekey ...]',
    'string write 2.8.9 denyoom @hyperloglog',
    'Merges HyperLogLogs into the first key, which is created if it is missing.',
    {
      event: 'pfadd',
      onKey: (cell, args) => {
        cell.putBytes(bytesOfRegisters(joined(cell, args)));
        return okReply;
      },
    },
  ),
];

/** The union of the HyperLogLogs at the command's keys. Each register of the union is the maximum of that register across all keys. */
function joined(cell: KeyCell, args: Args): Registers {
  const all = args.slice(1).map((key) => registersIn(cell.beside(key).as('string')?.bytes));
  return all.reduce((sum, registers) => sum.map((run, index) => Math.max(run, registers[index] ?? 0)));
}
