/** `follow --plan`: finds what would not move from a Redis server to a cluster from `init`. It only reads, and only the server. */

import { defaultUser } from '../../../serving/access/users.ts';
import { databaseCount } from '../../../redis/command/database.ts';
import { UsageFailure } from '../../../program/command-failure.ts';
import { KeyScope } from '../key-scope.ts';
import { RedisClient, type RedisServer } from '../redis-client.ts';
import { passwordVariable } from '../redis-url.ts';
import { RedisError } from '../resp.ts';
import { countKeys, parseInfo } from '../server-state.ts';
import { encodeKeyId, type RedisKey } from '../store-keys.ts';
import { LeftBehindCounter, type LeftKeys } from './left-behind.ts';
import { PacedReader, type Pacing } from './paced-reader.ts';
import { chooseQueueGroups, recognizeQueue, type QueueGroups } from './queue-groups.ts';
import { findRefusedKeys } from './refused-keys.ts';
import type { SharedState } from './shared-state.ts';
import { readSourceSettings, type SourceSettings } from './source-settings.ts';
import { findRefusedCommands, type RefusedCommands } from './used-commands.ts';

/** Further refused keys are only counted: a module may own millions. */
const listedKeysMax = 1_000;

export interface MigrationPlan extends RefusedCommands, QueueGroups, SourceSettings {
  readonly scope: KeyScope;
  /** The cluster's numbers of the databases that the application uses. */
  readonly databases: readonly number[];
  readonly leftBehind: readonly LeftKeys[];
  /** Without the built-in modules, which show in the commands and keys if they are used. */
  readonly modules: readonly string[];
  readonly scannedCount: number;
  readonly refusedCount: number;
  /** The first refused keys, by `encodeKeyId`, each with the reason. */
  readonly refused: ReadonlyMap<string, string>;
  /** The keys that the cluster has too, with another value (collisions.ts). Absent if no cluster was compared. */
  readonly collisions?: readonly RedisKey[];
  /** Absent if there is no cluster yet. */
  readonly cluster?: SharedState;
  /** What could not be read, each with the reason. */
  readonly unread: ReadonlyMap<string, string>;
}

/** Throws `UsageFailure` if the login fails, and `CommandFailure` if the connection is lost or the task is interrupted. */
export async function planMigration(
  server: RedisServer,
  pacing: Pacing,
  scope = KeyScope.whole,
): Promise<MigrationPlan> {
  using client = await RedisClient.connect(server);
  const greeting = await client.call('PING');
  if (greeting instanceof RedisError && greeting.message.startsWith('NOAUTH'))
    throw new UsageFailure(`The server requires a password. Set ${passwordVariable}.`);
  const reader = await PacedReader.open(client, pacing);
  const commandStats = (await readInfo(reader, 'commandstats')) ?? '';
  const { builtInModules, ...settings } = await readSourceSettings(client, server.login?.name || defaultUser);
  const allModules = (await readInfo(reader, 'modules'))?.match(/(?<=^module:name=)[\w.-]+/gm) ?? [];
  const modules = allModules.filter((name) => !builtInModules.includes(name));
  const commands = findRefusedCommands(commandStats, allModules);
  const keyspace = await readInfo(reader, 'keyspace');
  const { keyCounts } = parseInfo(keyspace ?? '');
  const serverDatabases =
    keyspace === undefined
      ? Array.from({ length: databaseCount }, (_, index) => index)
      : [...keyCounts.keys()];
  const databases = serverDatabases.filter((database) => scope.toClusterDatabase(database) !== undefined);
  const refused = new Map<string, string>();
  const queues = new Set<string>();
  const leftBehind = new LeftBehindCounter(scope);
  let [scannedCount, refusedCount] = [0, 0];
  for await (const page of reader.scan(databases)) {
    const keys = page.flatMap((key) => scope.toClusterKey(key) ?? []);
    for (const key of page) if (scope.toClusterKey(key) === undefined) leftBehind.add(key);
    for (const [key, reason] of await findRefusedKeys(reader, keys)) {
      if (!refused.has(encodeKeyId(key))) refusedCount++;
      if (refused.size < listedKeysMax) refused.set(encodeKeyId(key), reason);
    }
    for (const queue of await Promise.all(keys.map((key) => recognizeQueue(reader, key))))
      if (queue !== undefined) queues.add(queue);
    scannedCount += keys.length;
    const text = `${scannedCount} keys checked`;
    if (scannedCount < countKeys(keyCounts))
      pacing.task.progress(scannedCount / countKeys(keyCounts), () => text);
    else pacing.task.show(() => text);
  }
  const groups = await chooseQueueGroups(reader, databases, queues);
  const usedDatabases = [...keyCounts.keys()].filter((database) => database < databaseCount);
  return {
    ...commands,
    ...groups,
    ...settings,
    unchecked: new Map([...settings.unchecked, ...commands.unchecked]),
    scope,
    databases: [...(scope.databases?.values() ?? (usedDatabases.length === 0 ? [0] : usedDatabases))],
    leftBehind: leftBehind.list(keyCounts),
    modules,
    scannedCount,
    refusedCount,
    refused,
    unread: reader.unread,
  };
}

/** Returns undefined if the server refuses the section, or leaves it out, as some hosted services do. */
async function readInfo(reader: PacedReader, section: string): Promise<string | undefined> {
  const subject = `INFO ${section}`;
  const text = (await reader.read(subject, 'INFO', section))?.toString();
  if (text === undefined || text.toLowerCase().includes(`# ${section}`)) return text;
  reader.unread.set(subject, 'the server has no such section');
  return undefined;
}
