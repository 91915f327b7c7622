/** Commands for key expiry: `EXPIRE`, `PERSIST`, `TTL` and their variants. An expiry is stored as an absolute wall-clock time. */

import { remainingTtlMs, type TimeBounds } from '../../../core/clock/time-bounds.ts';
import type { Command } from '../command/command.ts';
import { instantOf, optionOf, quotedOf, type ExpiryOption, type Args } from '../command/command-args.ts';
import { defineCommand, type Traits, type Version } from '../command/define-command.ts';
import type { KeyCell } from '../engine/key-cell.ts';
import { CommandError, integerReply, type Reply } from '../protocol/reply.ts';

/** The replies of Redis for a missing key, and for a key without an expiry. */
const noKey = integerReply(-2);
const noExpiry = integerReply(-1);

export const expiryCommands: readonly Command[] = [
  expireCommand('expire', 'ex', 'Sets the TTL of a key in seconds.', 'seconds', '1.0.0'),
  expireCommand('pexpire', 'px', 'Sets the TTL of a key in milliseconds.', 'milliseconds', '2.6.0'),
  expireCommand(
    'expireat',
    'exat',
    'Sets the expiry of a key as a Unix time in seconds.',
    'unix-seconds',
    '1.2.0',
  ),
  expireCommand(
    'pexpireat',
    'pxat',
    'Sets the expiry of a key as a Unix time in milliseconds.',
    'unix-milliseconds',
    '2.6.0',
  ),
  defineCommand('persist key', 'generic write fast 2.2.0', 'Removes the expiry of a key.', {
    isRepeatable: () => true,
    keepsValue: true,
    onKey: (cell) => {
      if (cell.expiresAtMs === 0) return integerReply(0);
      cell.expireAt(0);
      return integerReply(1);
    },
  }),
  expiryQuery(
    'ttl key',
    'generic readonly fast 1.0.0 nondeterministic_output',
    'Returns the TTL in seconds; -1 if the key has no expiry, -2 if it is missing.',
    (at, time) => Math.floor((remainingTtlMs(at, time) + 500) / 1_000),
  ),
  expiryQuery(
    'pttl key',
    'generic readonly fast 2.6.0 nondeterministic_output',
    'Returns the TTL in milliseconds; -1 if the key has no expiry, -2 if it is missing.',
    remainingTtlMs,
  ),
  expiryQuery(
    'expiretime key',
    'generic readonly fast 7.0.0',
    'Returns the expiry of a key as a Unix time in seconds.',
    (at) => Math.floor((at + 500) / 1_000),
  ),
  expiryQuery(
    'pexpiretime key',
    'generic readonly fast 7.0.0',
    'Returns the expiry of a key as a Unix time in milliseconds.',
    (at) => at,
  ),
];

function expireCommand(
  name: string,
  option: ExpiryOption,
  summary: string,
  argument: string,
  since: Version,
): Command {
  return defineCommand(
    `${name} key ${argument} [NX | XX | GT | LT]`,
    `generic write fast ${since}`,
    summary,
    {
      event: 'expire',
      isRepeatable: (args) => args.length === 3,
      keepsValue: true,
      onKey: (cell, args) => setExpiry(cell, args, { name, option }),
    },
  );
}

function expiryQuery(
  call: string,
  traits: Traits,
  summary: string,
  answer: (expiresAtMs: number, time: TimeBounds) => number,
): Command {
  return defineCommand(call, traits, summary, ({ value, expiresAtMs, time }) => {
    if (value === undefined) return noKey;
    return expiresAtMs === 0 ? noExpiry : integerReply(answer(expiresAtMs, time));
  });
}

function setExpiry(
  cell: KeyCell,
  args: Args,
  command: { readonly name: string; readonly option: ExpiryOption },
): Reply {
  const conditions = conditionsOf(args);
  const expiresAtMs = instantOf(command.option, args[2], { time: cell.time, command: command.name });
  // A key without an expiry is treated as having an infinite TTL.
  const current = cell.expiresAtMs === 0 ? Infinity : cell.expiresAtMs;
  const isMet =
    (!conditions.has('nx') || current === Infinity) &&
    (!conditions.has('xx') || current !== Infinity) &&
    (!conditions.has('gt') || expiresAtMs > current) &&
    (!conditions.has('lt') || expiresAtMs < current);
  if (cell.value === undefined || !isMet) return integerReply(0);
  if (expiresAtMs <= 0) cell.delete();
  else cell.expireAt(expiresAtMs);
  return integerReply(1);
}

function conditionsOf(args: Args): ReadonlySet<string> {
  const conditions = new Set(args.slice(3).map(optionOf));
  const unknown = args.slice(3).find((arg) => !/^(?:nx|xx|gt|lt)$/.test(optionOf(arg)));
  if (unknown !== undefined) {
    throw new CommandError(`ERR Unsupported option ${quotedOf(unknown, 128)}`, 'latin1');
  }
  if (conditions.has('nx') && conditions.size > 1) {
    throw new CommandError('ERR NX and XX, GT or LT options at the same time are not compatible');
  }
  if (conditions.has('gt') && conditions.has('lt')) {
    throw new CommandError('ERR GT and LT options at the same time are not compatible');
  }
  return conditions;
}
