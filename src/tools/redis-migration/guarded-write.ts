/**
 * Ties a command in a file for `redis-cli --pipe` to its database. That program sends the whole file before it reports an error. So if the
 * server refuses a `SELECT`, plain commands would replace the keys of the database that was selected before. `MULTI` does not help, because
 * Redis runs the rest of a transaction after such an error. A script stops at it.
 */

import type { Arg } from './resp.ts';

const script = "redis.call('SELECT',ARGV[1]) redis.call(unpack(ARGV,2))";
/** `EVAL`, the script, the number of keys, the key and the database. */
const guardArgCount = 5;
/** Lua unpacks fewer than 8,000 values. Only a stream entry with thousands of fields has more, and cannot be split. */
const guardedArgsMax = 7_900;

/** Wraps a command on `key` in a script that fails, and writes nothing, unless it can select the database. Returns the commands to send. */
export function guardWrite(
  command: readonly Arg[],
  { database, key }: { readonly database: number; readonly key: Uint8Array },
): readonly (readonly Arg[])[] {
  if (command.length > guardedArgsMax) return [command];
  return [...listVersionChecks(command, key), ['EVAL', script, '1', key, String(database), ...command]];
}

/**
 * In a transaction, a server that is too old for a command fails its script only within `EXEC`, and `redis-cli --pipe` reports no error from
 * there. So a read that is as new as the command precedes it. The server refuses that at once, and aborts the transaction.
 */
function listVersionChecks([name]: readonly Arg[], key: Uint8Array): readonly (readonly Arg[])[] {
  if (name === 'HPEXPIREAT') return [['HPEXPIRETIME', key, 'FIELDS', '1', '']];
  // The counters of a stream came with Redis 7.
  return name === 'XSETID' ? [['PEXPIRETIME', key]] : [];
}

/** The inverse of `guardWrite`, for `import`, which itself writes nothing after an invalid `SELECT`. Other commands are returned unchanged. */
export function removeGuard(args: readonly Buffer[]): readonly Buffer[] {
  const isGuarded =
    args[1]?.length === script.length && String(args[0]) === 'EVAL' && String(args[1]) === script;
  return isGuarded ? args.slice(guardArgCount) : args;
}
