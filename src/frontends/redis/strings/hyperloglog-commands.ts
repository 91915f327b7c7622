/** The HyperLogLog commands `PFADD`, `PFCOUNT` and `PFMERGE`: approximate counts of distinct elements, in a string of at most 12 KiB. */

import type { Args } from '../command/command-args.ts';
import type { Command } from '../command/command.ts';
import { defineCommand } from '../command/define-command.ts';
import type { KeyHandle } from '../engine/key-handle.ts';
import { integerReply, okReply } from '../protocol/reply.ts';
import {
  addElement,
  checkHeader,
  emptyHyperLogLog,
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
    (handle, args) => {
      let isChanged = !handle.exists;
      if (isChanged) handle.putBytes(emptyHyperLogLog);
      checkHeader(handle.borrowBytes());
      for (const element of args.slice(2)) if (addElement(handle, element)) isChanged = true;
      return integerReply(isChanged ? 1 : 0);
    },
  ),
  defineCommand(
    'pfcount key [key ...]',
    'string readonly 2.8.9 @hyperloglog',
    'Estimates the number of distinct elements in the union of one or more HyperLogLogs.',
    {
      isPipelineBarrier: () => false,
      onKey: (handle, args) => integerReply(estimateCardinality(mergeRegisters(handle, args))),
    },
  ),
  defineCommand(
    'pfmerge destkey [sourcekey ...]',
    'string write 2.8.9 denyoom @hyperloglog',
    'Merges HyperLogLogs into the first key, which is created if it is missing.',
    {
      event: 'pfadd',
      onKey: (handle, args) => {
        handle.putBytes(encodeRegisters(mergeRegisters(handle, args)));
        return okReply;
      },
    },
  ),
];

/** The union of the HyperLogLogs at the command's keys. Each register of the union is the maximum of that register across all keys. */
function mergeRegisters(handle: KeyHandle, args: Args): Registers {
  const registerSets = args.slice(1).map((key) => decodeRegisters(handle.forKey(key).as('string')?.bytes));
  return registerSets.reduce((union, registers) =>
    union.map((rank, index) => Math.max(rank, registers[index] ?? 0)),
  );
}
