/** Commands on hashes. Fields keep their insertion order. */

import type { BinaryText } from '../../values/text-codec.ts';
import { Hash } from '../../values/collections/hash.ts';
import type { Command } from '../command/command.ts';
import { optionOf, wrongArguments, type Args } from '../command/command-args.ts';
import { defineCommand } from '../command/define-command.ts';
import type { KeyCell } from '../engine/key-cell.ts';
import { addFloats, addIntegers, doubleOf, wholeNumberOf } from '../command/numbers.ts';
import { arrayReply, CommandError, integerReply, nullReply, okReply, type Reply } from '../protocol/reply.ts';
import { elementReply, expectedBytesOf, expectedOfChoice, lazyReply, textOf } from './elements.ts';
import { choose, chooseOne, randomRequestOf } from './random-elements.ts';
import { cursorOf, emptyScan, scanReply } from './scan-elements.ts';
import { fieldArgumentsOf } from './field-arguments.ts';
import { integerIn } from '../../values/whole-number.ts';

const wholeHash = 'The command reads the whole hash. Use HSCAN to read it incrementally';

export const hashCommands: readonly Command[] = [
  defineCommand(
    'hset key field value [field value ...]',
    'hash write fast 2.0.0 denyoom',
    'Sets fields of a hash. Returns the number of new fields.',
    {
      isRepeatable: () => true,
      elements: { each: 2 },
      onKey: (cell, args) => integerReply(setFields(cell, args)),
    },
  ),
  defineCommand(
    'hmset key field value [field value ...]',
    'hash write fast 2.0.0 denyoom',
    'Like HSET, but returns `OK`.',
    {
      event: 'hset',
      isRepeatable: () => true,
      elements: { each: 2 },
      onKey: (cell, args) => {
        setFields(cell, args);
        return okReply;
      },
    },
  ),
  defineCommand(
    'hsetnx key field value',
    'hash write fast 2.0.0 denyoom',
    'Sets a field only if it does not exist.',
    {
      event: 'hset',
      onKey: (cell, args) => integerReply(fieldsOf(cell).has(textOf(args[2])) ? 0 : setFields(cell, args)),
    },
  ),
  defineCommand('hget key field', 'hash readonly fast 2.0.0', 'Returns the value of a field.', (cell, args) =>
    elementReply(fieldsOf(cell).get(textOf(args[2]))),
  ),
  defineCommand(
    'hmget key field [field ...]',
    'hash readonly fast 2.0.0',
    'Returns the values of several fields.',
    (cell, args) => {
      const names = args.slice(2).map(textOf);
      const fields = fieldsFor(cell, names);
      return lazyReply('array', names, (name) => elementReply(fields.get(name)));
    },
  ),
  defineCommand(
    'hgetall key',
    'hash readonly 2.0.0 nondeterministic_output_order',
    'Returns all fields and their values.',
    {
      effort: wholeHash,
      onKey: (cell) => lazyReply('map', fieldsOf(cell), pairOf, expectedBytesOf(fieldsOf(cell))),
    },
  ),
  defineCommand(
    'hkeys key',
    'hash readonly 2.0.0 nondeterministic_output_order',
    'Returns all field names.',
    {
      effort: wholeHash,
      onKey: (cell) =>
        lazyReply('array', fieldsOf(cell).keys(), elementReply, expectedBytesOf(fieldsOf(cell))),
    },
  ),
  defineCommand(
    'hvals key',
    'hash readonly 2.0.0 nondeterministic_output_order',
    'Returns the values of all fields.',
    {
      effort: wholeHash,
      onKey: (cell) =>
        lazyReply(
          'array',
          fieldsOf(cell),
          ([, value]) => elementReply(value),
          expectedBytesOf(fieldsOf(cell)),
        ),
    },
  ),
  defineCommand(
    'hdel key field [field ...]',
    'hash write fast 2.0.0',
    'Deletes fields. Returns the number of fields deleted.',
    {
      isRepeatable: () => true,
      elements: { each: 1 },
      onKey: (cell, args) => {
        const names = args.slice(2).map(textOf);
        const fields = fieldsFor(cell, names);
        const deleted = names.filter((name) => fields.delete(name)).length;
        if (deleted > 0) cell.put(fields);
        return integerReply(deleted);
      },
    },
  ),
  defineCommand(
    'hgetdel key FIELDS numfields field [field ...]',
    'hash write fast 8.0.0',
    'Deletes fields and returns their values.',
    { event: 'hdel', onKey: getAndDelete },
  ),
  defineCommand(
    'hexists key field',
    'hash readonly fast 2.0.0',
    'Returns 1 if a field exists, and 0 otherwise.',
    (cell, args) => integerReply(fieldsOf(cell).has(textOf(args[2])) ? 1 : 0),
  ),
  defineCommand('hlen key', 'hash readonly fast 2.0.0', 'Returns the number of fields.', (cell) =>
    integerReply(fieldsOf(cell).size),
  ),
  defineCommand(
    'hstrlen key field',
    'hash readonly fast 3.2.0',
    'Returns the length of the value of a field.',
    (cell, args) => integerReply(fieldsOf(cell).get(textOf(args[2]))?.length ?? 0),
  ),
  defineCommand(
    'hincrby key field increment',
    'hash write fast 2.0.0 denyoom',
    'Increments a field by an integer.',
    addInteger,
  ),
  defineCommand(
    'hincrbyfloat key field increment',
    'hash write fast 2.6.0 denyoom',
    'Increments a field by a decimal number.',
    addFloat,
  ),
  defineCommand(
    'hrandfield key [count [WITHVALUES]]',
    'hash readonly 6.2.0 nondeterministic_output',
    'Returns one or more random fields. With a negative count, fields may repeat.',
    randomFields,
  ),
  defineCommand(
    'hscan key cursor [MATCH pattern] [COUNT count] [NOVALUES]',
    'hash readonly 2.8.0 nondeterministic_output',
    'Returns one page of matching fields with their values. A small hash is returned whole.',
    (cell, args) => {
      cursorOf(args);
      const hash = cell.as('hash');
      return hash === undefined ? emptyScan : scanReply(args, hash);
    },
  ),
];

/** Returns the key's hash, or an empty hash if the key does not exist. */
function fieldsOf(cell: KeyCell): Hash {
  return cell.as('hash') ?? new Hash();
}

/** Like `fieldsOf`, but also prefetches the named fields. For a large hash, their B+tree pages are fetched in one batch. */
export function fieldsFor(cell: KeyCell, names: readonly BinaryText[]): Hash {
  const fields = fieldsOf(cell);
  fields.prepare(names);
  return fields;
}

function pairOf([field, value]: readonly [BinaryText, BinaryText]): readonly [Reply, Reply] {
  return [elementReply(field), elementReply(value)];
}

/** Sets fields; returns how many are new. */
function setFields(cell: KeyCell, args: Args): number {
  if (args.length % 2 !== 0) throw wrongArguments(optionOf(args[0]));
  const fields = fieldsFor(cell, args.filter((_, index) => index >= 2 && index % 2 === 0).map(textOf));
  const before = fields.size;
  for (let index = 2; index < args.length; index += 2) {
    fields.set(textOf(args[index]), textOf(args[index + 1]));
  }
  cell.put(fields);
  return fields.size - before;
}

function getAndDelete(cell: KeyCell, args: Args): Reply {
  const { names } = fieldArgumentsOf(args);
  const fields = fieldsFor(cell, names);
  const before = fields.size;
  const values = names.map((name) => {
    const value = fields.get(name);
    fields.delete(name);
    return elementReply(value);
  });
  if (fields.size < before) cell.put(fields);
  return arrayReply(values);
}

function addInteger(cell: KeyCell, args: Args): Reply {
  const increment = wholeNumberOf(args[3]);
  const fields = fieldsOf(cell);
  const field = textOf(args[2]);
  const held = fields.get(field);
  const number = held === undefined ? 0 : integerIn(Buffer.from(held, 'latin1'));
  if (number === undefined) throw new CommandError('ERR hash value is not an integer');
  const sum = addIntegers(number, increment);
  cell.put(fields.update(field, String(sum)));
  return integerReply(sum);
}

function addFloat(cell: KeyCell, args: Args): Reply {
  if (!Number.isFinite(doubleOf(args[3]))) throw new CommandError('ERR value is NaN or Infinity');
  const fields = fieldsOf(cell);
  const field = textOf(args[2]);
  const held = Buffer.from(fields.get(field) ?? '0', 'latin1');
  const sum = addFloats(held, args[3] ?? held, 'hash value is not a float');
  cell.put(fields.update(field, sum));
  return elementReply(sum);
}

function randomFields(cell: KeyCell, args: Args): Reply {
  const { count, withPartners } = randomRequestOf(args, 'withvalues');
  const fields = fieldsOf(cell).elements;
  if (count === undefined) return fields.length === 0 ? nullReply : elementReply(chooseOne(cell, fields)[0]);
  const chosen = choose(cell, fields, count);
  const expectedBytes = expectedOfChoice(cell, fieldsOf(cell), count);
  if (withPartners) return lazyReply('pairs', chosen, pairOf, expectedBytes);
  return lazyReply('array', chosen, ([field]) => elementReply(field), expectedBytes);
}
