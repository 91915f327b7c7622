/** `mini-dynamo follow <url>`: replicates a Redis server into a running cluster: first all keys, then every change. */

import { existsSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { setTimeout as sleep } from 'node:timers/promises';

import { Option } from 'commander';

import { formatAddress } from '../../program/address.ts';
import { getCredentials } from '../../program/api-client/credentials.ts';
import { CommandFailure, UsageFailure } from '../../program/command-failure.ts';
import { jsonOption, printJson, printText, type JsonOptions } from '../options/json-option.ts';
import { printDiagnostic } from '../../program/terminal.ts';
import { runLongTask, type LongTask } from '../../tools/long-task.ts';
import { CheckpointStore } from '../../tools/redis-migration/checkpoint-store.ts';
import { listCollisions } from '../../tools/redis-migration/collisions.ts';
import { judgeCheck, judgeFollow } from '../../tools/redis-migration/follow-verdict.ts';
import { KeyScope, type ScopeOptions } from '../../tools/redis-migration/key-scope.ts';
import { KeySource } from '../../tools/redis-migration/key-source.ts';
import type { MigrationPlan } from '../../tools/redis-migration/plan/migration-plan.ts';
import { readSharedState, type SharedState } from '../../tools/redis-migration/plan/shared-state.ts';
import { withScopeOptions } from '../options/scope-options.ts';
import { describeShard, toShardJson } from '../../tools/redis-migration/cluster-shard.ts';
import { compareStores, findComparedShard } from '../../tools/redis-migration/compare-stores.ts';
import { DatabaseClients } from '../../tools/redis-migration/database-clients.ts';
import { follow } from '../../tools/redis-migration/follower.ts';
import { NodeClients, type NodeOptions } from '../../tools/redis-migration/node-clients.ts';
import type { RedisServer } from '../../tools/redis-migration/redis-client.ts';
import { parseRedisUrl, passwordVariable } from '../../tools/redis-migration/redis-url.ts';
import {
  decodeKeyId,
  formatKey,
  formatKeyId,
  toKeyJson,
  type RedisKey,
} from '../../tools/redis-migration/store-keys.ts';
import { requireMatchingPrefixes } from '../../tools/redis-migration/unmatched-prefixes.ts';
import { clientCommand, chooseTarget, type ClientOptions } from '../options/client-command.ts';
import { withExamples, withPrivateFiles } from '../options/command-options.ts';
import { formatMigrationPlan, isPlanClear, toMigrationPlanJson } from '../output/migration-plan-text.ts';

interface FollowCommandOptions extends ClientOptions, JsonOptions, ScopeOptions {
  readonly plan?: boolean;
  readonly check?: boolean;
  readonly delete?: boolean;
  readonly acceptLoss?: boolean;
  readonly skip?: boolean;
  readonly allowEmpty?: boolean;
  readonly folder: string;
  readonly cacert?: string;
  readonly cert?: string;
  readonly key?: string;
  readonly tlsName?: string;
}

/** Maximum number of differing keys to print. */
const printedKeysMax = 1_000;

export const followCommand = withExamples(
  withScopeOptions(withPrivateFiles(clientCommand('follow')))
    .description('replicate a running Redis or Valkey server into the cluster until Ctrl+C')
    .argument(
      '<server>',
      `redis://[user[:password]@]host[:port], or rediss:// for TLS; the password may be in ${passwordVariable}`,
      (text) => parseRedisUrl(text, process.env),
    )
    .addOption(
      new Option('--plan', 'only report what would not move; writes nothing, and needs no cluster').conflicts(
        ['check', 'delete', 'acceptLoss'],
      ),
    )
    .option('--check', 'compare the server with the cluster instead of replicating; both can stay in use')
    .option(
      '--delete',
      'delete keys that exist in the cluster but not on the server, within --db and --prefix',
    )
    .option(
      '--accept-loss',
      'allow data loss: overwrite or delete keys even if the cluster may hold the only copy: keys that follow has not written, or after the server was flushed or rolled back',
    )
    .option(
      '--skip',
      'exit 0 even if some keys differ or could not be compared or written, or the plan has findings; go on after a command that crosses the scope',
    )
    .option('--allow-empty', 'accept a --prefix that matches no key of the server')
    .option('--folder <folder>', 'temporary folder for the RDB snapshot of the server', tmpdir())
    .option('--cacert <file>', 'the CA certificate to verify the Redis server with')
    .option('--tls-name <name>', 'the name in the certificate of the Redis server, if it is not the host')
    .option('--cert <file>', 'the client certificate to present to the Redis server')
    .option('--key <file>', 'the private key of the client certificate')
    .addOption(jsonOption())
    .action((server: RedisServer, options: FollowCommandOptions) =>
      runLongTask(async (task) => {
        const source = withCertificates({ ...server, isSource: true }, options);
        const scope = KeyScope.parse(options);
        if (scope.assumesDatabaseZero) await requireOnlyDatabaseZero(source);
        if (options.allowEmpty !== true) {
          using clients = new DatabaseClients(source, scope);
          await requireMatchingPrefixes(clients, task);
        }
        await chooseAction(options)(task, source, options);
      }),
    ),
  [
    ['follow redis://old:6379 --plan', 'report what would not move; needs no cluster'],
    ['follow redis://old:6379 --delete', 'into an empty cluster, in the folder of its nodes.json'],
    ['follow redis://other:6379 --db 0:3 --delete', 'database 0 of a second server, into database 3'],
    ['follow redis://old:6379 --check', 'verify that both have the same data'],
  ],
);

/** A prefix alone selects keys in database 0. Keys of the same prefix in another database must not be left behind unnoticed. */
async function requireOnlyDatabaseZero(source: RedisServer): Promise<void> {
  using server = new DatabaseClients(source);
  const databases = [...(await new KeySource(server).fetchKeyCounts()).keys()];
  if (databases.some((database) => database !== 0))
    throw new UsageFailure(
      `The server has keys in the databases ${databases.join(', ')}. Add --db for each one in which --prefix applies.`,
    );
}

function chooseAction(options: FollowCommandOptions): typeof followServer {
  if (options.plan === true) return reportPlan;
  return options.check === true ? check : followServer;
}

async function reportPlan(task: LongTask, server: RedisServer, options: FollowCommandOptions): Promise<void> {
  // The plan needs the table of all Redis commands, which loads slowly.
  const { planMigration } = await import('../../tools/redis-migration/plan/migration-plan.ts');
  const plan = await compareWithCluster(
    await planMigration(server, { task, sleep }, KeyScope.parse(options)),
    server,
    options,
  );
  printText(options, formatMigrationPlan(plan));
  printJson(options, toMigrationPlanJson(plan));
  if (!isPlanClear(plan) && options.skip !== true)
    throw new CommandFailure('Some commands or keys would not move, or could not be checked.');
}

/** Compares the server with the cluster, if there is one yet. */
async function compareWithCluster(
  plan: MigrationPlan,
  source: RedisServer,
  options: FollowCommandOptions,
): Promise<MigrationPlan> {
  if (options.addr === undefined && !existsSync(options.config)) return plan;
  using server = new DatabaseClients(source, KeyScope.parse(options));
  const unchecked = new Map(plan.unchecked);
  let cluster: SharedState = {};
  try {
    using node = await NodeClients.open(nodeOptions(options));
    cluster = await readSharedState({ server, node }, unchecked);
    const checkpointStore = new CheckpointStore(node, source.address, server.scope);
    await checkpointStore.read(server);
    return {
      ...plan,
      cluster,
      unchecked,
      collisions: await listCollisions({ server, node, checkpointStore }),
    };
  } catch (error) {
    if (!(error instanceof CommandFailure || error instanceof UsageFailure)) throw error;
    unchecked.set("collisions with the cluster's keys and channels", error.message.split('\n')[0] ?? '');
    return { ...plan, cluster, unchecked };
  }
}

async function followServer(
  task: LongTask,
  server: RedisServer,
  options: FollowCommandOptions,
): Promise<void> {
  const skips = options.skip === true;
  const result = await follow({
    ...nodeOptions(options),
    ...{ server, task, folder: options.folder },
    scope: KeyScope.parse(options),
    deleteExtra: options.delete === true,
    acceptLoss: options.acceptLoss === true,
    allowsCrossing: skips,
  });
  const { copiedCount, deletedCount, refused, extraCount, shard } = result;
  const { isCaughtUp, ...verdict } = judgeFollow(result, { skips });
  const counts = `${copiedCount} keys copied${deletedCount === 0 ? '' : `, ${deletedCount} deleted`}.`;
  printText(options, isCaughtUp ? `${counts} The cluster has caught up with the server.` : counts);
  if (shard !== undefined) printText(options, describeShard(shard));
  printJson(options, {
    copied: copiedCount,
    deleted: deletedCount,
    caught_up: isCaughtUp,
    extra: extraCount,
    refused: [...refused].map(([keyId, reason]) => ({ ...toKeyJson(decodeKeyId(keyId)), reason })),
    shard: toShardJson(shard),
  });
  for (const [keyId, reason] of refused) printDiagnostic(`${formatKeyId(keyId)}: ${reason}`);
  reportProblems(verdict);
}

function reportProblems({ isSuccess, problems }: ReturnType<typeof judgeCheck>): void {
  if (!isSuccess) throw new CommandFailure(problems.join(' '));
  if (problems.length > 0) printDiagnostic(problems.join(' '));
}

function nodeOptions(options: ClientOptions): NodeOptions {
  return { findNode: async () => ({ address: await chooseTarget(options), login: getCredentials() }) };
}

async function check(task: LongTask, source: RedisServer, options: FollowCommandOptions): Promise<void> {
  using server = new DatabaseClients(source, KeyScope.parse(options));
  using cluster = await NodeClients.open(nodeOptions(options));
  const shard = await findComparedShard(server);
  const differences: object[] = [];
  const onDifference = (key: RedisKey, reason: string): void => {
    if (differences.length === printedKeysMax) return;
    differences.push({ ...toKeyJson(key), reason });
    printText(options, `${formatKey(key)}: ${reason}`);
  };
  const skips = options.skip === true;
  const comparison = await compareStores({ server, cluster, task, onDifference, skips });
  const { equal, different, inconclusive, replicaOf = null } = comparison;
  const busyNote = inconclusive === 0 ? '' : ` ${inconclusive} keys kept changing during the comparison.`;
  printText(options, `${equal} keys are equal, ${different} differ.${busyNote}`);
  if (shard !== undefined) printText(options, describeShard(shard));
  printJson(options, {
    equal,
    different,
    inconclusive,
    differences,
    shard: toShardJson(shard),
    replica_of: replicaOf,
  });
  reportProblems(judgeCheck(comparison, { skips }));
}

function withCertificates(
  server: RedisServer,
  { cacert, cert, key, tlsName }: FollowCommandOptions,
): RedisServer {
  if ((cacert ?? cert ?? key ?? tlsName) === undefined) return server;
  const { address } = server;
  if (address.tls === undefined)
    throw new UsageFailure(
      `--cacert, --tls-name, --cert and --key are for the Redis server, and require TLS. If it has TLS, use rediss://${formatAddress(address)}.\n` +
        "For the cluster's TLS, leave out these options and --addr, and run the command in the folder of its nodes.json.",
    );
  if ((cert === undefined) !== (key === undefined))
    throw new UsageFailure('--cert and --key must be given together.');
  const clientCertificate = cert === undefined || key === undefined ? undefined : { cert, key };
  return { ...server, address: { ...address, tls: { ca: cacert, name: tlsName, clientCertificate } } };
}
