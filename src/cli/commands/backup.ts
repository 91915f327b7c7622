/** `mini-dynamo backup <folder>`: takes an online backup of the whole cluster, or of a single node with `--node`. */

import { rmdir } from 'node:fs/promises';
import { basename, resolve } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';

import { isNodeId } from '../../core/config.ts';
import { parseClusterRecord } from '../../core/ring/cluster-record-json.ts';
import { countCopies, type ClusterRecord } from '../../core/ring/cluster-record.ts';
import { formatAddress, type Address } from '../../program/address.ts';
import { ClusterAdminClient } from '../options/cluster-admin-client.ts';
import { readNodesFileOrDefault } from '../../config/default-nodes-file.ts';
import { callRoute } from '../../program/api-client/typed-request.ts';
import { checkHealth, type InspectedNode } from '../../program/api-client/health-check.ts';
import { requestNode } from '../../program/api-client/node-client.ts';
import { AuthFailure } from '../../program/api-client/reply-fields.ts';
import type { RouteReply } from '../../program/api-client/routes.ts';
import { CommandFailure } from '../../program/command-failure.ts';
import { formatBytes, printDiagnostic, printLine } from '../../program/terminal.ts';
import { BackupSeries } from '../../tools/backup/backup-series.ts';
import { PermanentFailure, takeBackup } from '../../tools/backup/take-backup.ts';
import { chooseTarget, clientCommand, type ClientOptions } from '../options/client-command.ts';
import {
  parseInteger,
  parseNodeAddress,
  withExamples,
  withPrivateFiles,
} from '../options/command-options.ts';

interface BackupOptions extends ClientOptions {
  readonly all?: boolean;
  readonly keep?: number;
  readonly retries: number;
}

/**
 * The backoff between attempts starts at `backoffMsMin`, and doubles up to `backoffMsMax`. The default of four retries is enough to wait out a
 * node restart.
 */
const backoffMsMin = 1_000;
const backoffMsMax = 60_000;
const retriesDefault = 4;
const reportTimeoutMs = 30_000;

export const backupCommand = withExamples(
  withPrivateFiles(clientCommand('backup'))
    .description('take an online backup of the whole cluster, or of one node')
    .argument('<folder>', 'a new folder for the backup; with --keep, the parent folder of all backups')
    .option('--all', 'back up every node (the default without --node)')
    .option(
      '--keep <count>',
      'write to a timestamped subfolder, keep this many backups of this cluster and delete older ones',
      parseInteger(1, 100_000),
    )
    .option(
      '--retries <count>',
      'how many times to retry after a failure',
      parseInteger(0, 1_000),
      retriesDefault,
    )
    .action(backup),
  [
    ['backup /backups/monday', 'the whole cluster'],
    ['backup /backups --keep 7', 'for cron: keep seven, link the newest as /backups/latest'],
    ['backup /backups/n2 --node n2', 'only n2'],
  ],
);

async function backup(path: string, options: BackupOptions): Promise<void> {
  const { keep } = options;
  const series = new BackupSeries(resolve(path), options.all === true ? undefined : options.node);
  if (keep !== undefined) {
    for (const removed of await series.removeInterruptedBackups())
      printLine(`${removed} was interrupted, and was removed.`);
  }
  const folder = keep === undefined ? resolve(path) : series.nextFolder(Date.now());
  try {
    await withRetries(() => tryBackup(folder, options), options);
  } catch (error) {
    // Remove the folder only if it is empty. If a concurrent backup is using the same folder, `rmdir` fails harmlessly.
    if (keep !== undefined) await rmdir(folder).catch(() => undefined);
    throw error;
  }
  if (keep === undefined) return;
  const { removed, retained } = await series.rotate(basename(folder), keep);
  for (const oldBackup of removed) printLine(`${oldBackup} was removed.`);
  for (const retainedBackup of retained)
    printDiagnostic(`${retainedBackup.folder} is kept because ${retainedBackup.reason}.`);
  if (retained.length > 0)
    printDiagnostic(
      'Delete these when you no longer need them. Give each cluster a folder of its own: "latest" links to the newest backup of any cluster.',
    );
}

async function withRetries(
  work: () => Promise<void>,
  options: Pick<BackupOptions, 'retries'>,
): Promise<void> {
  for (let retry = 0; ; retry++) {
    try {
      return await work();
    } catch (error) {
      const isPermanent = error instanceof PermanentFailure || error instanceof AuthFailure;
      if (!(error instanceof CommandFailure) || isPermanent || retry === options.retries) throw error;
      const backoffMs = Math.min(backoffMsMin * 2 ** retry, backoffMsMax);
      printDiagnostic(
        `${error.message}\nTrying again in ${backoffMs / 1_000} s (retry ${retry + 1} of ${options.retries}).`,
      );
      await sleep(backoffMs);
    }
  }
}

async function tryBackup(folder: string, options: BackupOptions): Promise<void> {
  const address = await chooseTarget(options);
  const seed = { name: options.node ?? formatAddress(address), address };
  const cluster = await callRoute(seed, 'GET /debug/cluster');
  const isSingleNode = options.node !== undefined && options.all !== true;
  const nodes = isSingleNode ? [seed] : await findLiveMembers(seed, cluster, options);
  const {
    nodes: backedUpNodes,
    missing,
    rebuilding,
    isComplete,
  } = await takeBackup({
    folder,
    nodes,
    writeQuorum: cluster.quorum.w,
    onNode: ({ id, files }, linkedCount) => {
      const bytes = files.reduce((sum, file) => sum + file.bytes, 0);
      const diskUsage =
        linkedCount === files.length
          ? 'hard-linked, no extra space'
          : `${files.length - linkedCount} files copied`;
      printLine(`${id}: ${formatBytes(bytes)} (${diskUsage})`);
    },
  }).catch((error: unknown) => {
    if (error instanceof CommandFailure && !isSingleNode && options.addr !== undefined) {
      // Suggest a single-node backup, since the other nodes may be unreachable from here, for example inside containers.
      error.message += `\nTo back up only the node at ${seed.name}, add --node ${cluster.id}.`;
      error.message +=
        '\nIf the nodes have other addresses from here, as containers do, omit --addr and use a nodes file.';
    }
    throw error;
  });
  const partialScope =
    backedUpNodes.length === 1 ? `${backedUpNodes[0]?.id} only` : `${backedUpNodes.length} nodes`;
  const scope =
    missing.length === 0 ? 'the whole cluster' : `${partialScope} (not included: ${missing.join(', ')})`;
  printLine(`${folder} is a backup of ${scope}.`);
  if (!isComplete && rebuilding.length > 0) {
    printDiagnostic(
      `The backup may lack acknowledged writes, because these nodes are being rebuilt: ${rebuilding.join(', ')}. Take another backup when they are done.`,
    );
    return;
  }
  if (missing.length > 0 && isSingleNode) return;
  // Report the completed backup to the nodes. The backup-age alert uses the newest time recorded on any node, so it is harmless if some
  // nodes are unreachable or run an older release.
  const doneRequest = {
    method: 'POST',
    path: '/debug/backup/done',
    body: Buffer.from('{}'),
    timeoutMs: reportTimeoutMs,
  };
  await Promise.all(nodes.map((node) => requestNode(node.address, doneRequest)));
}

/**
 * Returns the members that are up. Every acknowledged write is on W nodes, so if fewer than W nodes are down, the others together have
 * all acknowledged writes. Throws if W or more nodes are down.
 */
async function findLiveMembers(
  seed: InspectedNode,
  { id: seedId, members, quorum }: RouteReply<'GET /debug/cluster'>,
  options: BackupOptions,
): Promise<readonly InspectedNode[]> {
  if (members.length === 1) return [seed];
  const addresses = new Map<string, Address>();
  if (options.addr === undefined) {
    // Resolve addresses through the nodes file, so that they use its TLS certificates. The certificates also apply to members that joined
    // after the file was written.
    const file = await readNodesFileOrDefault(options.config);
    const { nodes } = await new ClusterAdminClient([seed.address], file).fetchCluster();
    for (const { id, address } of nodes) addresses.set(id, address);
  }
  const candidates = await Promise.all(
    members.map(async ({ id, url, state }) => {
      const advertised = url === null ? undefined : parseNodeAddress(url);
      const address = addresses.get(id) ?? advertised ?? (id === seedId ? seed.address : undefined);
      // A busy node can miss heartbeats but still serve requests, so probe it before treating it as down.
      const isDown =
        state === 'down' && (address === undefined || (await checkHealth(address)).kind === 'no-reply');
      return { id, address, isDown };
    }),
  );
  const downIds = candidates.filter(({ isDown }) => isDown).map(({ id }) => id);
  if (
    downIds.length >= quorum.w &&
    countCopies(await fetchRecord(seed), downIds.filter(isNodeId), quorum.n) >= quorum.w
  ) {
    throw new CommandFailure(
      `${downIds.join(' and ')} are down, and may hold the only copies of acknowledged writes. Start them before taking a backup.`,
    );
  }
  if (downIds.length > 0) printDiagnostic(`Skipping nodes that are down: ${downIds.join(', ')}.`);
  return candidates
    .filter(({ isDown }) => !isDown)
    .map(({ id, address }) => {
      if (address !== undefined) return { name: id, address };
      throw new PermanentFailure(
        `The address of ${id} is unknown. Use --config to specify a nodes file that lists it.`,
      );
    });
}

async function fetchRecord(seed: InspectedNode): Promise<ClusterRecord> {
  const { record, level } = await callRoute(seed, 'GET /cluster');
  return { ...parseClusterRecord(JSON.stringify(record)), level };
}
