/**
 * `mini-dynamo restore <folder>`: restores a backup into the data directories of stopped nodes. With `--merge`, it writes the backup's keys
 * to a running cluster instead. With `--as-of`, it needs no backup (restore-as-of.ts).
 */

import { createReadStream } from 'node:fs';
import { resolve } from 'node:path';

import { InvalidArgumentError } from 'commander';

import { createInitialRecord } from '../../core/cluster/cluster-record.ts';
import type { Regions } from '../../core/cluster/regions.ts';
import { createNodeConfig, type ClusterSettings } from '../../config/cluster-settings.ts';
import { dataDirectoryOf, openLocalCluster } from '../../server/local-cluster/local-cluster.ts';
import { workerDirectory } from '../../server/worker-folders.ts';
import { withStoredPartitions } from '../../config/record-nodes.ts';
import { defaultDataRoot } from '../../config/default-nodes-file.ts';
import { CommandFailure, UsageFailure } from '../../program/command-failure.ts';
import { printDiagnostic, printLine } from '../../program/terminal.ts';
import {
  findPartitioner,
  describeMissingMembers,
  findMissingMembers,
  readManifest,
  type BackupManifest,
} from '../../tools/backup/backup-manifest.ts';
import { throwIfUnfinished, runLongTask, type LongTask } from '../../tools/long-task.ts';
import { selectListedKeys, selectScope, type PastScope } from '../../tools/backup/as-of/past-scope.ts';
import { KeyList } from '../../tools/backup/key-list.ts';
import { KeySelection } from '../../tools/backup/key-selection.ts';
import { mergeBackup, type MergeBackupResult } from '../../tools/backup/merge-backup.ts';
import { KeyScope, type ScopeOptions } from '../../tools/redis-migration/key-scope.ts';
import { RetryingClient } from '../../tools/retrying-client.ts';
import { restoreFolders, type RestoreTarget } from '../../tools/backup/restore-folders.ts';
import { chooseTarget, clientCommand, type ClientOptions } from '../options/client-command.ts';
import { parseInteger, withExamples, withPrivateFiles } from '../options/command-options.ts';
import { withScopeOptions } from '../options/scope-options.ts';
import { restoreAsOf } from './restore-as-of.ts';

interface RestoreOptions extends ClientOptions, ScopeOptions {
  readonly dataDir: string;
  readonly to?: string;
  readonly wholeCluster?: boolean;
  readonly replace?: boolean;
  readonly merge?: boolean;
  readonly asOf?: string;
  readonly all?: boolean;
  readonly overwrite?: boolean;
  readonly key?: readonly string[];
  readonly keysFrom?: string;
  readonly dryRun?: boolean;
  readonly json?: boolean;
  readonly partial?: boolean;
  readonly from: number;
}

export const restoreCommand = withExamples(
  withScopeOptions(withPrivateFiles(clientCommand('restore')))
    .description(
      'set keys back to an earlier time, or restore a backup into stopped nodes or a running cluster',
    )
    .argument('[folder]', 'the backup')
    .argument('[ids...]', 'only these stopped nodes')
    .option(
      '--as-of <time>',
      'without a backup: set keys of the running cluster back to 14:02, an ISO time or "10m ago"',
    )
    .option('--all', 'with --as-of: all keys of all databases')
    .option(
      '-d, --data-dir <folder>',
      'where the stopped nodes keep their data, one folder each',
      defaultDataRoot,
    )
    .option('--to <folder>', 'the data directory of the one node to restore')
    .option(
      '--whole-cluster',
      'with --to: confirm that all other nodes are being restored from this backup too',
    )
    .option(
      '--replace',
      'replace the existing data of the stopped nodes; it is moved to a subfolder, not deleted',
    )
    .option(
      '--merge',
      'write the keys into a running cluster of any size; newer values in the cluster are kept',
    )
    .option(
      '--overwrite',
      'with --merge: also overwrite newer values, and restore keys that were deleted after the backup',
    )
    .option(
      '--key <key>',
      'with --merge or --as-of: only this key, in database 0 or those of --db; repeatable',
      collectKey,
    )
    .option(
      '--keys-from <file>',
      'with --merge or --as-of: replace the keys in these lines of an export, unless they have changed since',
      parseListPath,
    )
    .option(
      '--dry-run',
      'with --merge or --as-of: write nothing, and show which keys would be created, replaced or left',
    )
    .option('--json', 'print one JSON object, for scripts')
    .option('--partial', 'restore even if nodes are missing from the backup; some writes may then be missing')
    .option(
      '--from <number>',
      'with --merge: resume an interrupted restore at this partition',
      parseInteger(0, 65_535),
      0,
    )
    .action(restore),
  [
    ['restore --as-of 14:02 --db 3 --dry-run', 'preview the undoing of a mistake'],
    ['restore --as-of "10m ago" --prefix cart:', 'undo the last ten minutes of some keys'],
    ['restore /backups/monday', 'the stopped cluster of nodes.json'],
    ['restore /backups/monday n2 --replace', 'one stopped node'],
    ['restore /backups/monday n2 --to /var/lib/mini-dynamo --whole-cluster', 'on each machine'],
    ['restore /backups/monday --merge --addr 10.0.0.7:9001', 'a running cluster'],
    ['restore /backups/monday --merge --overwrite --key cart/7 --dry-run', 'preview the recovery of one key'],
    ['restore /backups/monday --merge --overwrite --db 0', 'only database 0'],
    ['restore /backups/monday --merge --keys-from damaged.jsonl', 'undo a bad deploy'],
  ],
);

function collectKey(text: string, previous: readonly string[] = []): readonly string[] {
  if (text === '') throw new InvalidArgumentError('It must not be empty.');
  return [...previous, text];
}

function parseListPath(path: string, previous: string | undefined): string {
  if (path === '') throw new InvalidArgumentError('It must not be empty.');
  if (previous !== undefined) throw new InvalidArgumentError('It cannot be repeated: join the files.');
  return path;
}

async function restore(
  path: string | undefined,
  ids: readonly string[],
  options: RestoreOptions,
): Promise<void> {
  const { asOf } = options;
  if (asOf !== undefined) {
    const scope = await readPastScope(path, options);
    return await runLongTask((task) => restoreAsOf(task, scope, { ...options, asOf }));
  }
  if (path === undefined) throw new UsageFailure('Name the folder of a backup, or give --as-of <time>.');
  if (options.all === true) throw new UsageFailure('--all requires --as-of.');
  const isMerge = options.merge === true;
  const hasSelection = (options.db ?? options.prefix ?? options.key) !== undefined;
  if (!isMerge && (hasSelection || options.dryRun === true))
    throw new UsageFailure('--db, --prefix, --key and --dry-run require --merge.');
  if (options.keysFrom !== undefined && (!isMerge || hasSelection || options.overwrite === true))
    throw new UsageFailure(
      '--keys-from requires --merge, and cannot be combined with --db, --prefix, --key or --overwrite.',
    );
  const folder = resolve(path);
  const manifest = await readManifest(folder);
  if (isMerge && (ids.length > 0 || options.to !== undefined || options.replace === true)) {
    throw new UsageFailure(
      '--merge cannot be combined with node ids, --to or --replace, which apply only to stopped nodes.',
    );
  }
  if (!isMerge && (options.overwrite === true || options.from > 0)) {
    throw new UsageFailure('--overwrite and --from require --merge.');
  }
  if (options.wholeCluster === true && options.to === undefined)
    throw new UsageFailure('--whole-cluster requires --to.');
  if (isMerge) await runLongTask((task) => merge(task, { folder, manifest, options }));
  else await runLongTask((task) => restoreOffline(task, { folder, manifest, ids, options }));
}

async function merge(
  task: LongTask,
  { folder, manifest, options }: { folder: string; manifest: BackupManifest; options: RestoreOptions },
): Promise<void> {
  const warning = describeMissingMembers(manifest);
  if (warning !== undefined && manifest.isComplete === false && options.partial !== true) {
    throw new CommandFailure(`${warning} Add --partial to restore it anyway.`);
  }
  if (warning !== undefined) printDiagnostic(warning);
  const selection = await readSelection(options);
  using client = new RetryingClient(await chooseTarget(options));
  await client.announce('restore', options);
  const { from: firstPartition, overwrite: shouldOverwrite = false, dryRun: isDryRun = false } = options;
  const result = await mergeBackup({
    folder,
    manifest,
    client,
    task,
    firstPartition,
    overwrite: shouldOverwrite,
    selection,
    isDryRun,
  });
  const { report, refused } = result;
  printLine(
    options.json === true
      ? formatMergeJson(result, { isDryRun, hasList: selection instanceof KeyList })
      : report.format({ isDryRun }),
  );
  refused.lines.forEach(printDiagnostic);
  throwIfUnfinished(result);
  if (selection instanceof KeyList) {
    const count = refused.count + report.damagedCount;
    if (count > 0) throw new CommandFailure(`${count} of the listed keys may still be damaged.`);
    return;
  }
  if (refused.count > 0)
    throw new CommandFailure(`${refused.count} keys ${isDryRun ? 'could not be read' : 'were not written'}.`);
  // A resumed merge has not seen the earlier partitions.
  const unmatched = firstPartition === 0 ? selection.listUnmatched() : [];
  if (unmatched.length === 0) return;
  const suggestions = selection.listSuggestions();
  const hint =
    suggestions.length === 0
      ? ''
      : `\nKeys outside database 0 have a prefix. Try ${suggestions.join(' or ')}.`;
  throw new CommandFailure(`The backup has no value for ${unmatched.join(', ')}.${hint}`);
}

async function readPastScope(path: string | undefined, options: RestoreOptions): Promise<PastScope> {
  const { merge, overwrite, partial, replace, to, wholeCluster, from, db, prefix, key, keysFrom, all } =
    options;
  if (path !== undefined)
    throw new UsageFailure('--as-of takes no backup. Put a time with spaces in quotes: --as-of "10m ago".');
  if ((merge ?? overwrite ?? partial ?? replace ?? to ?? wholeCluster) !== undefined || from > 0)
    throw new UsageFailure(
      '--as-of cannot be combined with the options for a backup, such as --merge or --from.',
    );
  if ([db ?? prefix ?? key, keysFrom, all].filter((choice) => choice !== undefined).length !== 1)
    throw new UsageFailure(
      '--as-of needs one choice of keys: --db, --prefix or --key; or --keys-from; or --all for all databases.',
    );
  const selection = await readSelection(options);
  return selection instanceof KeyList
    ? selectListedKeys(selection)
    : selectScope(KeyScope.parse(options), key);
}

async function readSelection(options: RestoreOptions): Promise<KeySelection | KeyList> {
  const { key: keys, keysFrom } = options;
  if (keysFrom === undefined) return new KeySelection({ keys, scope: KeyScope.parse(options) });
  return await (keysFrom === '-'
    ? KeyList.read(process.stdin, 'Standard input')
    : KeyList.read(createReadStream(keysFrom), keysFrom));
}

function formatMergeJson(
  { report, refused, next }: MergeBackupResult,
  { isDryRun, hasList }: { readonly isDryRun: boolean; readonly hasList: boolean },
): string {
  const { created, replaced, deleted, left, newer, deletedLater, expired, unreadable } = report;
  const tallies = {
    created,
    replaced,
    deleted,
    left,
    newer,
    deleted_later: deletedLater,
    expired,
    unreadable,
    ...(hasList && { left_keys: report.leftKeys }),
  };
  const fields = { dry_run: isDryRun, ...tallies, refused: refused.count, resume_from: next ?? null };
  return JSON.stringify(fields, undefined, 2);
}

async function restoreOffline(
  task: LongTask,
  options: {
    readonly folder: string;
    readonly manifest: BackupManifest;
    readonly ids: readonly string[];
    readonly options: RestoreOptions;
  },
): Promise<void> {
  const { folder, manifest } = options;
  const targets = await resolveTargets(manifest, options.ids, options.options);
  const replaceExisting = options.options.replace === true;
  const { wholeCluster: isWholeCluster = false, to } = options.options;
  const { regions, members } = manifest.record;
  if (regions !== undefined && (isWholeCluster || targets.length === members.length))
    printDiagnostic(describeReconnection(regions));
  const movedFolders = await restoreFolders({
    folder,
    manifest,
    targets,
    replaceExisting,
    isWholeCluster,
    task,
  });
  if (options.options.json === true) {
    const nodes = targets.map(({ node, startsEmpty, dataDirectory }) => ({
      id: node.id,
      data_directory: dataDirectory,
      starts_empty: startsEmpty,
    }));
    printLine(JSON.stringify({ nodes, moved_folders: movedFolders }, undefined, 2));
  } else {
    for (const { node, startsEmpty, dataDirectory } of targets) {
      const outcome = startsEmpty
        ? 'is not in the backup: it starts empty, and is rebuilt from the other nodes'
        : `restored to ${dataDirectory}`;
      printLine(`${node.id}: ${outcome}`);
    }
  }
  for (const movedFolder of movedFolders)
    printDiagnostic(`The previous data was moved to ${movedFolder}; delete it when you no longer need it.`);
  if (to !== undefined && !isWholeCluster && manifest.record.members.length > targets.length) {
    printDiagnostic(
      'This node will fetch the membership from the other nodes. If you are restoring all nodes, rerun this command with --whole-cluster.',
    );
  }
}

function describeReconnection({ here, others }: Regions): string {
  const other = others[0]?.name ?? '';
  return [
    `This is a backup of the region ${here}. Reconnecting it with "regions add" undoes the restore: the later writes and deletes of ${other} return.`,
    `To go back to the time of the backup instead, stop the nodes of ${other}, and start them on empty disks. Then run in ${here}:`,
    `  mini-dynamo regions remove ${other} --accept-loss`,
    `  mini-dynamo regions add ${other} <host:port> --here ${here}`,
  ].join('\n');
}

async function resolveTargets(
  manifest: BackupManifest,
  ids: readonly string[],
  options: RestoreOptions,
): Promise<readonly RestoreTarget[]> {
  const createTarget = (id: string, dataDirectory: string): RestoreTarget => {
    const node = manifest.nodes.find((candidate) => candidate.id === id);
    if (node !== undefined) return { node, dataDirectory, startsEmpty: false };
    throw new CommandFailure(
      `The backup has ${manifest.nodes.map((candidate) => candidate.id).join(', ')}, but not ${id}. ` +
        'Start that node with an empty data directory: it is rebuilt from the other nodes.',
    );
  };
  if (options.to !== undefined) {
    const [id = manifest.nodes[0]?.id ?? '', ...others] = ids;
    if (others.length > 0 || (ids.length === 0 && manifest.nodes.length > 1)) {
      throw new UsageFailure(
        `--to requires exactly one node id: one of ${manifest.nodes.map((node) => node.id).join(', ')}.`,
      );
    }
    if (options.wholeCluster === true) requireComplete(manifest, options);
    const missingIds = findMissingMembers(manifest);
    return listWorkerDirectories(manifest, { id, to: resolve(options.to) }).flatMap(
      ([workerId, dataDirectory]) => {
        const missing = missingIds.find((candidate) => candidate === workerId);
        if (missing !== undefined && options.wholeCluster === true)
          return { node: { id: missing, files: [] }, dataDirectory, startsEmpty: true };
        if (missing === undefined || workerId === id) return createTarget(workerId, dataDirectory);
        // Its folder may hold the only copies of its keys, or have been restored from a backup of its own.
        printDiagnostic(`${workerId} is not in the backup, so ${dataDirectory} is left as it is.`);
        return [];
      },
    );
  }
  const cluster = await openLocalCluster(options);
  const { settings, fileSettings } = cluster;
  const { nodes } = settings;
  // A whole cluster starts from the record of the backup, however long the node list has become since its founding.
  const restoredSettings =
    ids.length === 0
      ? withStoredPartitions({ ...fileSettings, nodes }, fileSettings, manifest.record)
      : settings;
  const problem = findMismatch(manifest, restoredSettings);
  if (problem !== undefined) {
    throw new CommandFailure(
      `${problem} Start the cluster, and use --merge, which works with any set of nodes. To also overwrite newer values, add --overwrite.`,
    );
  }
  const selected =
    ids.length === 0 ? nodes : nodes.filter(({ id, worker }) => ids.includes(worker?.node ?? id));
  for (const id of ids) {
    if (!nodes.some((node) => (node.worker?.node ?? node.id) === id))
      throw new UsageFailure(`There is no node ${id}.`);
  }
  const missing = new Set(findMissingMembers(manifest));
  if (ids.length === 0) requireComplete(manifest, options);
  return selected.map((node) => {
    const dataDirectory = dataDirectoryOf(cluster, node);
    if (ids.length > 0 || !missing.has(node.id)) return createTarget(node.id, dataDirectory);
    return { node: { id: node.id, files: [] }, dataDirectory, startsEmpty: true };
  });
}

/** The id and the data directory of each worker of a node. The first worker has the node's id, and the others `<id>-<number>`. */
function listWorkerDirectories(
  { record }: BackupManifest,
  { id, to }: { readonly id: string; readonly to: string },
): readonly (readonly [id: string, dataDirectory: string])[] {
  const otherIds = record.members.flatMap((member) =>
    member.node === id && member.id !== id ? [member.id] : [],
  );
  return [
    [id, to],
    ...otherIds.map((other) => [other, workerDirectory(to, Number(other.slice(id.length + 1)))] as const),
  ];
}

function requireComplete(manifest: BackupManifest, { partial }: RestoreOptions): void {
  const warning = describeMissingMembers(manifest);
  if (warning === undefined || manifest.isComplete === true || partial === true) return;
  throw new CommandFailure(
    `${warning} Add --partial to restore it anyway; the missing nodes then start empty.`,
  );
}

/** Explains why a backup is incompatible with a nodes file; undefined if it is compatible. */
function findMismatch(manifest: BackupManifest, settings: ClusterSettings): string | undefined {
  const { record, replicas } = manifest;
  const formatMemberIds = (members: readonly { readonly id: string }[]): string =>
    members
      .map(({ id }) => id)
      .toSorted()
      .join(', ');
  const [backupMembers, fileMembers] = [formatMemberIds(record.members), formatMemberIds(settings.nodes)];
  if (backupMembers !== fileMembers)
    return `The backup has the nodes ${backupMembers}, but ${settings.path} lists ${fileMembers}.`;
  const { partitions, partitioner = 'murmur3', quorum } = settings.config;
  if (findPartitioner(manifest) !== partitioner) {
    return `The backup has the partitioner ${findPartitioner(manifest)}, but ${settings.path} specifies ${partitioner}.`;
  }
  if (record.owners.length !== partitions) {
    return `The backup has ${record.owners.length} partitions, but ${settings.path} specifies ${partitions}.`;
  }
  if (replicas !== quorum.n)
    return `The backup has n = ${replicas}, but ${settings.path} has n = ${quorum.n}.`;
  // compat(level 6): the backup of a cluster from that level or a lower one may leave its members to the nodes file.
  if (!record.followsFile) return undefined;
  const [first] = settings.nodes;
  const members = first === undefined ? [] : createNodeConfig(settings, first.id).members;
  const initial = createInitialRecord(
    members.map((member) => ({ ...member, address: '', clients: '' })),
    { partitions, replicas },
  );
  if (initial.founding === record.founding) return undefined;
  return `${settings.path} has different zones or weights from the backup, so it assigns keys to different nodes.`;
}
