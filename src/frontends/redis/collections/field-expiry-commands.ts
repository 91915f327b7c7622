/**
 * Hash field expiry: the `HEXPIRE` family of Redis 7.4, `HGETEX` and `HSETEX`. Like a key's expiry, a field's expiry is set and checked
 * against the clocks of a majority of nodes (core/clock/time-bounds.ts).
 */

import { hasPassed, remainingTtlMs, type TimeBounds } from '../../../core/clock/time-bounds.ts';
import type { Hash } from '../../values/collections/hash.ts';
import type { BinaryText } from '../../values/text-codec.ts';
import type { Command } from '../command/command.ts';
import {
  instantOf,
  isExpiryOption,
  optionOf,
  type ExpiryOption,
  type Args,
} from '../command/command-args.ts';
import { defineCommand } from '../command/define-command.ts';
import type { KeyCell } from '../engine/key-cell.ts';
import { integerOf } from '../command/numbers.ts';
import { arrayReply, CommandError, integerReply, type Reply } from '../protocol/reply.ts';
import { arrayOf, elementReply } from './elements.ts';
import { fieldArgumentsOf, type FieldArguments } from './field-arguments.ts';
import { fieldsFor } from './hash-commands.ts';

/** The per-field result codes. */
const replies = { missing: -2, noExpiry: -1, unmet: 0, set: 1, deleted: 2 } as const;
/** The expiry that a command sets: wall-clock milliseconds, or `passed` for a time in the past, which deletes the field. */
type NewExpiry = number | 'passed';

const fieldList = 'FIELDS numfields field [field ...]';
const expiryOptions = ['ex', 'px', 'exat', 'pxat'];
const expirySyntax = 'EX seconds | PX milliseconds | EXAT unix-time-seconds | PXAT unix-time-milliseconds';

export const fieldExpiryCommands: readonly Command[] = [
  expireCommand('hexpire key seconds', 'ex', 'in seconds from now'),
  expireCommand('hpexpire key milliseconds', 'px', 'in milliseconds from now'),
  expireCommand('hexpireat key unix-time-seconds', 'exat', 'as a Unix time in seconds'),
  expireCommand('hpexpireat key unix-time-milliseconds', 'pxat', 'as a Unix time in milliseconds'),
  defineCommand(`hpersist key ${fieldList}`, 'hash write fast 7.4.0', 'Removes the expiry of fields.', {
    isRepeatable: () => true,
    onKey: persist,
  }),
  expiryQuery('httl', 'Returns the TTL of fields in seconds', (atMs, time) =>
    Math.ceil(remainingTtlMs(atMs, time) / 1_000),
  ),
  expiryQuery('hpttl', 'Returns the TTL of fields in milliseconds', remainingTtlMs),
  expiryQuery('hexpiretime', 'Returns the expiry of fields as a Unix time in seconds', (atMs) =>
    Math.ceil(atMs / 1_000),
  ),
  expiryQuery('hpexpiretime', 'Returns the expiry of fields as a Unix time in milliseconds', (atMs) => atMs),
  defineCommand(
    `hgetex key [${expirySyntax} | PERSIST] ${fieldList}`,
    'hash write fast 8.0.0',
    'Returns the values of fields, and sets or removes their expiry.',
    { event: '', isAlone: () => true, onKey: getAndExpire },
  ),
  defineCommand(
    `hsetex key [NX | XX] [FNX | FXX] [${expirySyntax} | KEEPTTL] FIELDS numfields field value [field value ...]`,
    'hash write fast 8.0.0 denyoom',
    'Sets fields with an expiry. Returns 1, or 0 if a condition on the key (NX, XX) or on all fields (FNX, FXX) is not met.',
    { event: '', onKey: setAndExpire },
  ),
];

function expireCommand(call: string, option: ExpiryOption, when: string): Command {
  return defineCommand(
    `${call} [NX | XX | GT | LT] ${fieldList}`,
    'hash write fast 7.4.0',
    `Sets the expiry of fields ${when}. For each field, returns 1 if set, 2 if deleted, 0 if the condition is not met, -2 if missing.`,
    { event: '', onKey: (cell, args) => expire(cell, args, option) },
  );
}

function expiryQuery(
  name: string,
  summary: string,
  answer: (atMs: number, time: TimeBounds) => number,
): Command {
  return defineCommand(
    `${name} key ${fieldList}`,
    `hash readonly fast 7.4.0${name.endsWith('ttl') ? (' nondeterministic_output' as const) : ''}`,
    `${summary}; -1 if a field has no expiry, -2 if it is missing.`,
    (cell, args) => {
      const { names } = fieldArgumentsOf(args);
      const hash = fieldsFor(cell, names);
      return arrayOf(names, (field) => {
        if (!hash.has(field)) return integerReply(replies.missing);
        const atMs = hash.expiryOf(field);
        return integerReply(atMs === 0 ? replies.noExpiry : answer(atMs, cell.time));
      });
    },
  );
}

function expire(cell: KeyCell, args: Args, option: ExpiryOption): Reply {
  const { names, options } = fieldArgumentsOf(args, {
    from: 3,
    choices: [['nx', 'xx', 'gt', 'lt']],
    isExpire: true,
  });
  const atMs = instantFor(cell, args, option, args[2]);
  const expiry = newExpiryOf(cell, atMs);
  const hash = fieldsFor(cell, names);
  const results = names.map((name) => {
    if (!hash.has(name)) return replies.missing;
    // A field without an expiry is treated as having an infinite TTL.
    const current = hash.expiryOf(name) || Infinity;
    const isMet = {
      nx: current === Infinity,
      xx: current !== Infinity,
      gt: atMs > current,
      lt: atMs < current,
    };
    if (Object.entries(isMet).some(([condition, is]) => options.has(condition) && !is)) return replies.unmet;
    applyExpiry(hash, name, expiry);
    return expiry === 'passed' ? replies.deleted : replies.set;
  });
  if (results.some((result) => result > 0)) putExpiries(cell, hash, expiry);
  return arrayReply(results.map(integerReply));
}

function persist(cell: KeyCell, args: Args): Reply {
  const { names } = fieldArgumentsOf(args);
  const hash = fieldsFor(cell, names);
  const results = names.map((name) => {
    if (!hash.has(name)) return replies.missing;
    if (hash.expiryOf(name) === 0) return replies.noExpiry;
    hash.expireAt(name, 0);
    return replies.set;
  });
  if (results.includes(replies.set)) cell.putExpiries(hash);
  return arrayReply(results.map(integerReply));
}

function getAndExpire(cell: KeyCell, args: Args): Reply {
  const { names, options } = fieldArgumentsOf(args, { choices: [[...expiryOptions, 'persist']] });
  const expiry = options.has('persist') ? 0 : expiryAmong(cell, args, options);
  const hash = fieldsFor(cell, names);
  // Build the reply first: if it is too large, the call fails before anything changes.
  const reply = arrayOf(names, (name) => elementReply(hash.get(name)));
  if (expiry === undefined) return reply;
  const changed = names.filter((name) => hash.has(name) && hash.expiryOf(name) !== expiry);
  for (const name of changed) applyExpiry(hash, name, expiry);
  if (changed.length > 0) putExpiries(cell, hash, expiry);
  return reply;
}

function setAndExpire(cell: KeyCell, args: Args): Reply {
  const choices = [
    ['nx', 'xx'],
    ['fnx', 'fxx'],
    [...expiryOptions, 'keepttl'],
  ];
  const { names, values, options } = fieldArgumentsOf(args, { choices, hasValues: true });
  const expiry = expiryAmong(cell, args, options);
  const hash = fieldsFor(cell, names);
  const isRefused =
    options.has(hash.size > 0 ? 'nx' : 'xx') ||
    names.some((name) => options.has(hash.has(name) ? 'fnx' : 'fxx'));
  if (isRefused) return integerReply(0);
  for (const [at, name] of names.entries()) {
    if (options.has('keepttl')) hash.update(name, values[at] ?? '');
    else hash.set(name, values[at] ?? '');
    if (expiry !== undefined) applyExpiry(hash, name, expiry);
  }
  cell.put(hash);
  raiseEvents(cell, hash, ['hset', ...(expiry === undefined ? [] : [eventOf(expiry)])]);
  return integerReply(1);
}

/** The expiry given by `EX`, `PX`, `EXAT` or `PXAT`; undefined if none of these options is present. */
function expiryAmong(cell: KeyCell, args: Args, options: FieldArguments['options']): NewExpiry | undefined {
  const option = [...options.keys()].find(isExpiryOption);
  return option && newExpiryOf(cell, instantFor(cell, args, option, options.get(option)));
}

function instantFor(
  { time }: KeyCell,
  [command]: Args,
  option: ExpiryOption,
  amount: Buffer | undefined,
): number {
  if (integerOf(amount) < 0) throw new CommandError('ERR invalid expire time, must be >= 0');
  return instantOf(option, amount, { time, command: optionOf(command) });
}

/**
 * Converts an expiry time to a `NewExpiry`. Throws if too few clocks confirm that the time has passed, or if the cluster can't store field
 * expiries yet. Call it before making any change.
 */
function newExpiryOf(cell: KeyCell, atMs: number): NewExpiry {
  if (hasPassed(atMs, cell.time)) return 'passed';
  cell.checkFieldExpiry();
  return atMs;
}

function applyExpiry(hash: Hash, name: BinaryText, expiry: NewExpiry): void {
  if (expiry === 'passed') hash.delete(name);
  else hash.expireAt(name, expiry);
}

function eventOf(expiry: NewExpiry): string {
  return expiry === 'passed' ? 'hdel' : expiry === 0 ? 'hpersist' : 'hexpire';
}

function putExpiries(cell: KeyCell, hash: Hash, expiry: NewExpiry): void {
  cell.putExpiries(hash);
  raiseEvents(cell, hash, [eventOf(expiry)]);
}

function raiseEvents(cell: KeyCell, hash: Hash, events: readonly string[]): void {
  cell.events.push(...events, ...(hash.size === 0 ? ['del'] : []));
}
