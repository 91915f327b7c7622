/**
 * Ties a command in a file for `redis-cli --pipe` to its database. That program sends the whole file before it reports an error. So if the
 * server refuses a `SELECT`, plain commands would replace the keys of the database that was selected before. `MULTI` does not help, because
 * Redis runs the rest of a transaction after such an error. A script stops at it.
 */

import { CommandFailure } from '../../program/command-failure.ts';
import type { Arg } from './resp.ts';
import { formatKey, type RedisKey } from './store-keys.ts';

const script = "redis.call('SELECT',ARGV[1]) redis.call(unpack(ARGV,2))";
/** `EVAL`, the script, the number of keys, the key and the database. */
const guardArgCount = 5;
/** Lua unpacks fewer than 8,000 values. Only a stream entry with thousands of fields has more, and cannot be split. */
const guardedArgsMax = 7_900;

/**
 * Fails unless the user may run a command. Redis 6 cannot be asked, so there the command runs on a temporary key. mini-dynamo refuses every
 * such question, and has no permissions for single commands.
 */
const permissionScript = `if redis.acl_check_cmd then
  if not pcall(redis.acl_check_cmd,'EVAL','','0') then return end
  if redis.acl_check_cmd(unpack(ARGV,2)) then return end
  return redis.error_reply('NOPERM this user may not run '..ARGV[2]..', so '..KEYS[1]..' is incomplete')
end
ARGV[3]=KEYS[1]..':mini-dynamo-permission-check'
redis.call('SELECT',ARGV[1]) redis.call('DEL',ARGV[3]) redis.call(unpack(ARGV,2)) redis.call('DEL',ARGV[3])`;
/** Every command that is written has a valid number of arguments if it is cut to this length. */
const sampleArgsMax = 6;

/**
 * Wraps a command on `key` in a script that fails, and writes nothing, unless it can select the database. Returns the commands to send.
 * Throws `CommandFailure` if a script cannot run the command.
 */
export function guardWrite(command: readonly Arg[], target: RedisKey): readonly (readonly Arg[])[] {
  if (command.length > guardedArgsMax) {
    throw new CommandFailure(
      `The stream ${formatKey(target)} has an entry with over 3,900 fields, which this file cannot write safely. ` +
        'Save that entry elsewhere, remove it with XDEL, and export again.',
    );
  }
  return [...listVersionChecks(command, target.key), toScriptCall(script, command, target)];
}

/**
 * The server checks the permissions of a script's commands only when they run, and `redis-cli --pipe` reports no error from within `EXEC`.
 * So a transaction is followed by one check for each kind of command in it.
 */
export class PermissionChecks {
  readonly #checksByName = new Map<string, readonly Arg[]>();

  add(command: readonly Arg[], target: RedisKey): void {
    const name = command.slice(0, command[0] === 'XGROUP' ? 2 : 1).join(' ');
    if (!this.#checksByName.has(name))
      this.#checksByName.set(name, toScriptCall(permissionScript, command.slice(0, sampleArgsMax), target));
  }

  /** Returns the checks for the commands that were added since the last call. */
  take(): readonly (readonly Arg[])[] {
    const checks = [...this.#checksByName.values()];
    this.#checksByName.clear();
    return checks;
  }
}

function toScriptCall(source: string, command: readonly Arg[], { database, key }: RedisKey): readonly Arg[] {
  return ['EVAL', source, '1', key, String(database), ...command];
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

/**
 * The inverse of `guardWrite`, for `import`, which itself writes nothing after an invalid `SELECT`, and reports every error. A permission
 * check becomes an empty command. Other commands are returned unchanged.
 */
export function removeGuard(args: readonly Buffer[]): readonly Buffer[] {
  if (callsScript(args, permissionScript)) return [];
  return callsScript(args, script) ? args.slice(guardArgCount) : args;
}

function callsScript([name, firstArg]: readonly Buffer[], source: string): boolean {
  return firstArg?.length === source.length && String(name) === 'EVAL' && String(firstArg) === source;
}
