/** The HyperLogLog commands `PFADD`, `PFCOUNT` and `PFMERGE`: approximate counts of distinct elements, in a string of at most 12 KiB. */

import type { Args } from '../command/command-args.ts';
import type { Command } from '../command/command.ts';
import { defineCommand } from '../command/define-command.ts';
import type { KeyCell } from '../engine/key-cell.ts';
import { integerReply, okReply } from '../protocol/reply.ts';
import {
  addElement,
  encodeRegisters,
  estimateCardinality,
  decodeRegisters,
  type Registers,
} from './hyperloglog.ts';

export const hyperLogLogCommands: readonly Command[] = [
  defineCommand(
    'pfadd key [element ...]',
    'string write fast 2.8.9 denyoom @hyperloglog',
    'Adds elements to a HyperLogLog. Returns 1 if its estimate may have changed.',
    (cell, args) => {
      const current = cell.as('string')?.bytes;
      const registers = decodeRegisters(current);
      let isChanged = current === undefined;
      for (const element of args.slice(2)) if (addElement(registers, element)) isChanged = true;
      if (isChanged) cell.putBytes(encodeRegisters(registers));
      return integerReply(isChanged ? 1 : 0);
    },
  ),
  defineCommand(
    'pfcount key [key ...]',
    'string readonly 2.8.9 @hyperloglog',
    'Estimates the number of distinct elements in the union of one or more HyperLogLogs.',
    {
      isPipelineBarrier: () => false,
      onKey: (cell, args) => integerReply(estimateCardinality(mergeRegisters(cell, args))),
    },
  ),
  defineCommand(
    'pfmerge destkey [sourcekey ...]',
    'string write 2.8.9 denyoom @hyperloglog',
    'Merges HyperLogLogs into the first key, which is created if it is missing.',
    {
      event: 'pfadd',
      onKey: (cell, args) => {
        cell.putBytes(encodeRegisters(mergeRegisters(cell, args)));
        return okReply;
      },
    },
  ),
];

/** The union of the HyperLogLogs at the command's keys. Each register of the union is the maximum of that register across all keys. */
function mergeRegisters(cell: KeyCell, args: Args): Registers {
  const registerSets = args.slice(1).map((key) => decodeRegisters(cell.forKey(key).as('string')?.bytes));
  return registerSets.reduce((union, registers) =>
    union.map((run, index) => Math.max(run, registers[index] ?? 0)),
  );
}
