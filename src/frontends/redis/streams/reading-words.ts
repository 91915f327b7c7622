/** Parses the arguments of `XREAD` and `XREADGROUP`. */

import { clientLimits } from '../../client-limits.ts';
import type { CommandKeys } from '../command/command.ts';
import { optionOf, syntaxError, type Args } from '../command/command-args.ts';
import { integerOf } from '../command/numbers.ts';
import { CommandError } from '../protocol/reply.ts';
import { integerIn } from '../../values/whole-number.ts';

const { streamEntriesAtOnce, streamEntriesMax, streamReadBytesMax } = clientLimits;

/** The limits on a read from one stream. The first entry is returned even if it exceeds `bytesMax`. */
export interface ReadRoom {
  readonly count: number;
  readonly bytesMax: number;
}

export interface Reading extends ReadRoom {
  readonly keys: Args;
  /** The start id (exclusive) for each stream, not yet parsed. */
  readonly ids: Args;
  /** The `BLOCK` timeout: 0 blocks forever, and undefined does not block. */
  readonly timeoutMs: number | undefined;
}

export interface GroupReading extends Reading {
  readonly group: Buffer;
  readonly consumer: Buffer;
  /** Whether delivered entries stay pending until acknowledged. False with `NOACK`. */
  readonly isPending: boolean;
}

/** Locates the keys in the arguments. After `STREAMS` come the keys, and then one id per key. */
export const streamKeys: CommandKeys = {
  first: 0,
  last: 0,
  step: 0,
  among: (args) => {
    const start = streamsAt(args) + 1;
    return args.slice(start, start + Math.floor((args.length - start) / 2));
  },
};

/**
 * The index of the `STREAMS` keyword, or of the last argument if the keyword is missing. Option values are skipped, since a consumer group
 * may itself be named "streams".
 */
function streamsAt(args: Args): number {
  for (let index = 1; index < args.length; index++) {
    const option = optionOf(args[index]);
    if (option === 'streams') return index;
    if (option === 'group') index += 2;
    else if (option === 'count' || option === 'block') index++;
  }
  return args.length - 1;
}

export function readingOf(args: Args): Reading {
  return wordsOf(args, 'xread');
}

export function groupReadingOf(args: Args): GroupReading {
  const { group, consumer, ...others } = wordsOf(args, 'xreadgroup');
  if (group === undefined || consumer === undefined) {
    throw new CommandError('ERR Missing GROUP option for XREADGROUP');
  }
  return { group, consumer, ...others };
}

function wordsOf(
  args: Args,
  command: 'xread' | 'xreadgroup',
): Omit<GroupReading, 'group' | 'consumer'> & Partial<Pick<GroupReading, 'group' | 'consumer'>> {
  let [count, isPending]: [number, boolean] = [0, true];
  let timeoutMs: number | undefined;
  let names: Partial<Pick<GroupReading, 'group' | 'consumer'>> = {};
  for (let index = 1; index < args.length; index++) {
    const option = optionOf(args[index]);
    const [next, afterNext] = args.slice(index + 1);
    if (option === 'block' && next !== undefined) {
      timeoutMs = timeoutMsOf(next);
      index++;
    } else if (option === 'count' && next !== undefined) {
      count = integerOf(next);
      index++;
    } else if (option === 'group' && next !== undefined && afterNext !== undefined) {
      if (command === 'xread') throw onlyForGroups('GROUP');
      names = { group: next, consumer: afterNext };
      index += 2;
    } else if (option === 'noack') {
      if (command === 'xread') throw onlyForGroups('NOACK');
      isPending = false;
    } else if (option === 'streams' && next !== undefined) {
      const streams = streamsOf(args.slice(index + 1));
      const bytesMax = Math.floor(streamReadBytesMax / streams.keys.length);
      return { ...streams, count: countOf(count), bytesMax, timeoutMs, isPending, ...names };
    } else throw syntaxError();
  }
  throw syntaxError();
}

function countOf(asked: number): number {
  return asked > 0 ? Math.min(asked, streamEntriesMax) : streamEntriesAtOnce;
}

function streamsOf(args: Args): Pick<Reading, 'keys' | 'ids'> {
  if (args.length % 2 !== 0) {
    throw new CommandError(
      "ERR Unbalanced XREAD list of streams: for each stream key an ID or '$' must be specified.",
    );
  }
  const half = args.length / 2;
  return { keys: args.slice(0, half), ids: args.slice(half) };
}

function onlyForGroups(option: string): CommandError {
  return new CommandError(
    `ERR The ${option} option is only supported by XREADGROUP. You called XREAD instead.`,
  );
}

function timeoutMsOf(arg: Buffer): number {
  const timeoutMs = integerIn(arg);
  if (timeoutMs === undefined) throw new CommandError('ERR timeout is not an integer or out of range');
  if (timeoutMs < 0) throw new CommandError('ERR timeout is negative');
  return Number(timeoutMs);
}
