/** Applies a scope (key-scope.ts) to the keys and commands of a Redis file, and gives them the cluster's database numbers. */

import { toKeyword } from '../../redis/command/command-args.ts';
import { CommandFailure, UsageFailure } from '../../program/command-failure.ts';
import { listCommandKeys, nameCommand, type FileCommand } from './command-sender.ts';
import { findDestinationDatabaseIndex } from './deferred-expiries.ts';
import type { KeyScope } from './key-scope.ts';
import { formatKey, type RedisKey } from './store-keys.ts';

/** Undefined if the key is outside the scope. Throws `UsageFailure` rather than leave a key behind because the user has named no database. */
export function restrictKey<Key extends RedisKey>(key: Key, scope: KeyScope): Key | undefined {
  if (
    key.database !== 0 &&
    scope.assumesDatabaseZero &&
    scope.toClusterKey({ ...key, database: 0 }) !== undefined
  )
    throw new UsageFailure(
      `The file has ${formatKey(key)}. Add --db for each database in which --prefix applies.`,
    );
  return scope.toClusterKey(key);
}

/** Undefined if the command of an AOF is outside the scope. Throws `CommandFailure` if it may use keys on both sides. */
export function restrictCommand(command: FileCommand, scope: KeyScope): FileCommand | undefined {
  const { args } = command;
  const name = toKeyword(args[0]);
  // A flush is never sent (replay-plan.ts).
  if (scope.isWhole || name === 'flushall') return command;
  if (name === 'function' || name === 'script') return undefined;
  const database = scope.toClusterDatabase(command.database);
  const keys = listCommandKeys(command).map((key) => restrictKey(key, scope));
  const crosses =
    name === 'swapdb'
      ? args.slice(1).some((arg) => scope.toClusterDatabase(Number(arg)) !== undefined)
      : name.startsWith('eval') || new Set(keys.map((key) => key === undefined)).size > 1;
  if (crosses) {
    throw new CommandFailure(
      `${nameCommand(command)} may use keys both inside and outside the scope. Nothing was written.\n` +
        'Import an RDB snapshot instead: load the file into Redis, and run SAVE.',
    );
  }
  if (database === undefined || name === 'swapdb' || keys.includes(undefined)) return undefined;
  const index = findDestinationDatabaseIndex(args);
  const destination = Buffer.from(String(keys.at(-1)?.database));
  return { ...command, database, args: index === undefined ? args : args.with(index, destination) };
}
