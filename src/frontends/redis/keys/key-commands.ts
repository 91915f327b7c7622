/**
 * Commands on keys of any type: `DEL`, `EXISTS`, `TYPE`, `OBJECT` and others.
 *
 * `DEL` returns an exact count, because it checks and deletes each key in one Paxos round. The key is then managed by Paxos, which slows
 * down later blind writes to it. `UNLINK`, which cache libraries use, is a quorum read followed by a quorum delete, unless the key is
 * already managed by Paxos.
 */

import type { Command, KeyHandler } from '../command/command.ts';
import { optionOf, syntaxError, type Args } from '../command/command-args.ts';
import { defineCommand, type Version } from '../command/define-command.ts';
import type { KeyCell } from '../engine/key-cell.ts';
import { storedBytesOf, type KeyValue } from '../../values/key-value.ts';
import { integerOf } from '../command/numbers.ts';
import {
  errorReply,
  integerReply,
  nullReply,
  simpleReply,
  textReply,
  type Reply,
} from '../protocol/reply.ts';
import { encodingOf } from './value-encoding.ts';
import { defineSubcommandsOnKey } from '../command/subcommands.ts';

/** The estimated overhead per key, excluding its name and value. It covers the record's metadata and the index entry. */
const overheadBytes = 100;
/** Command tips that tell cluster-mode clients to split the keys by node and add up the replies. */
const summed = 'request_policy:multi_shard response_policy:agg_sum';

export const keyCommands: readonly Command[] = [
  deleting('del', 'Deletes keys. Returns the number of keys that existed.', '1.0.0', 'exactly'),
  deleting(
    'unlink',
    'Deletes keys with quorum writes. The returned count may be wrong under concurrent writes.',
    '4.0.0',
    'plainly',
  ),
  counting('exists', 'Returns how many of the keys exist. A key that is given twice counts twice.', '1.0.0'),
  counting('touch', 'Like EXISTS. It does not update any access time.', '3.2.1'),
  defineCommand(
    'type key',
    'generic readonly fast 1.0.0',
    'Returns `string`, `hash`, `set`, `zset`, `list` or `stream`, or `none` for a missing key.',
    (cell) => simpleReply(cell.value?.kind ?? 'none'),
  ),
  defineSubcommandsOnKey(
    'object ENCODING key | IDLETIME key | REFCOUNT key | FREQ key',
    'generic readonly 2.2.3',
    'Returns the encoding that Redis would use for a value, or the seconds since the value was written.',
    {
      encoding: aboutValue((value) => textReply(encodingOf(value))),
      idletime: aboutValue((_, { nowMs, dot }) =>
        integerReply(Math.max(0, Math.floor((nowMs - (dot?.wallMs ?? 0)) / 1_000))),
      ),
      refcount: aboutValue(() => integerReply(1)),
      freq: aboutValue(() =>
        errorReply('ERR An LFU maxmemory policy is not selected, access frequency not tracked.'),
      ),
    },
  ),
  defineSubcommandsOnKey(
    'memory USAGE key [SAMPLES count]',
    'generic readonly 4.0.0',
    'Estimates the bytes that a key uses on each of its replicas.',
    { usage: memoryUsage },
  ),
];

function deleting(name: string, summary: string, since: Version, deletes: 'exactly' | 'plainly'): Command {
  return defineCommand(`${name} key [key ...]`, `generic write ${since} ${summed}`, summary, {
    event: 'del',
    isRepeatable: () => true,
    deletes,
    byKey: 'sum',
    onKey: (cell, args) => integerReply(args.slice(1).filter((key) => deleteKey(cell.beside(key))).length),
  });
}

/** Deletes a key, and returns whether it existed. */
function deleteKey(cell: KeyCell): boolean {
  const { isThere } = cell;
  cell.during('del', () => cell.delete());
  return isThere;
}

function counting(name: string, summary: string, since: Version): Command {
  return defineCommand(`${name} key [key ...]`, `generic readonly fast ${since} ${summed}`, summary, {
    byKey: 'sum',
    onKey: (cell, args) => integerReply(args.slice(1).filter((key) => cell.beside(key).isThere).length),
  });
}

/** Wraps a handler so that it replies null for a missing key. */
function aboutValue(replyOf: (value: KeyValue, cell: KeyCell) => Reply): KeyHandler {
  return (cell) => (cell.value === undefined ? nullReply : replyOf(cell.value, cell));
}

function memoryUsage(cell: KeyCell, args: Args): Reply {
  const isSampled = args.length === 5 && optionOf(args[3]) === 'samples' && integerOf(args[4]) >= 0;
  if (args.length !== 3 && !isSampled) throw syntaxError();
  if (cell.value === undefined) return nullReply;
  return integerReply((args[2]?.length ?? 0) + storedBytesOf(cell.value) + overheadBytes);
}
