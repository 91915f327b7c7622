/** `mini-dynamo backup <folder>`: takes an online backup of the whole cluster, or of a single node with `--node`. */

import { rmdir } from 'node:fs/promises';
import { basename, resolve } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';

import { formatSize } from '../../core/text/format-size.ts';
import { formatDuration } from '../../core/text/format-duration.ts';
import { HostResolver } from '../../platform/network/host-resolver.ts';
import { SystemClock } from '../../platform/system-clock.ts';
import { silentObserver } from '../../ports/observer.ts';
import { formatAddress, type Address } from '../../program/address.ts';
import { requestNode } from '../../program/api-client/node-client.ts';
import { AuthFailure } from '../../program/api-client/reply-fields.ts';
import { CommandFailure } from '../../program/command-failure.ts';
import { jsonOption, printJson, printText, type JsonOptions } from '../options/json-option.ts';
import { printDiagnostic } from '../../program/terminal.ts';
import { BackupSeries } from '../../tools/backup/backup-series.ts';
import { CopyFailure, PermanentFailure, TooFewCopies } from '../../tools/backup/copy-failure.ts';
import { SkippedNodes } from '../../tools/backup/skipped-nodes.ts';
import { takeBackup } from '../../tools/backup/take-backup.ts';
import { planBackup, waitMinutesMax, type BackupPlan } from '../options/backup-plan.ts';
import { clientCommand, type ClientOptions } from '../options/client-command.ts';
import { parseInteger, withExamples, withPrivateFiles } from '../options/command-options.ts';

interface BackupOptions extends ClientOptions, JsonOptions {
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
    .addOption(jsonOption())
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
  const interrupted = keep === undefined ? [] : await series.removeInterruptedBackups();
  for (const removed of interrupted) printText(options, `${removed} was interrupted, and was removed.`);
  const folder = keep === undefined ? resolve(path) : await series.begin(Date.now());
  let report: BackupReport;
  try {
    report = await backUpWithRetries(folder, options);
  } catch (error) {
    // Remove the folder only if it is empty.
    if (keep !== undefined) await rmdir(folder).catch(() => undefined);
    throw error;
  }
  if (keep === undefined) return printJson(options, { ...report, removed: [] });
  const { removed, retained } = await series.rotate(basename(folder), keep);
  printJson(options, { ...report, removed: [...interrupted, ...removed] });
  for (const oldBackup of removed) printText(options, `${oldBackup} was removed.`);
  for (const retainedBackup of retained)
    printDiagnostic(`${retainedBackup.folder} is kept because ${retainedBackup.reason}.`);
  if (retained.length > 0)
    printDiagnostic(
      'Delete these when you no longer need them. Give each cluster a folder of its own: "latest" links to the newest backup of any cluster.',
    );
}

/** Starting again without a node takes neither a retry nor a backoff. It cannot go on for ever, since each time fewer nodes are left. */
async function backUpWithRetries(folder: string, options: BackupOptions): Promise<BackupReport> {
  const skipped = new SkippedNodes();
  const resolver = new HostResolver({ clock: new SystemClock(), observer: silentObserver });
  const waitUntilMs = performance.now() + waitMinutesMax * 60_000;
  for (let retry = 0; ;) {
    let plan: BackupPlan | undefined;
    try {
      plan = await planBackup(options, { skippedIds: skipped.names, resolver });
      return await tryBackup(folder, plan, { ...options, waitUntilMs });
    } catch (error) {
      const isPermanent = error instanceof PermanentFailure || error instanceof AuthFailure;
      if (!(error instanceof CommandFailure) || isPermanent) throw error;
      if (error instanceof TooFewCopies) skipped.includeAll();
      const addedIds =
        error instanceof CopyFailure && plan !== undefined
          ? skipped.recordFaults(error.faults, plan.canSpare)
          : [];
      if (addedIds.length > 0) {
        printDiagnostic(`${error.message}\nStarting again without ${addedIds.join(' and ')}.`);
        continue;
      }
      if (plan !== undefined && options.addr !== undefined)
        error.message += adviseOnAddresses(plan, options.addr);
      if (retry === options.retries) throw error;
      const backoffMs = Math.min(backoffMsMin * 2 ** retry++, backoffMsMax);
      printDiagnostic(
        `${error.message}\nTrying again in ${formatDuration(backoffMs)} (retry ${retry} of ${options.retries}).`,
      );
      await sleep(backoffMs);
    }
  }
}

/** The lines to add to a failure. The addresses that the node at `--addr` reports may be unreachable from here, as in containers. */
function adviseOnAddresses({ isSingleNode, nodeId, nodes }: BackupPlan, contacted: Address): string {
  const remedy = 'have other addresses from here, as containers do, omit --addr and use a nodes file.';
  if (!isSingleNode)
    return `\nTo back up only the node at ${formatAddress(contacted)}, add --node ${nodeId}.\nIf the nodes ${remedy}`;
  if (nodes.every(({ address }) => address === contacted)) return '';
  const workers = nodes.map(({ name, address }) => `${name} at ${formatAddress(address)}`).join(', ');
  return `\nEach worker is copied from its own address: ${workers}. If these ports are closed, run the backup on the machine of ${nodeId}.\nIf the workers ${remedy}`;
}

interface BackupReport {
  readonly folder: string;
  readonly complete: boolean;
  readonly nodes: readonly { readonly id: string; readonly bytes: number }[];
  readonly missing: readonly string[];
  readonly rebuilding: readonly string[];
}

async function tryBackup(
  folder: string,
  { writeQuorum, isSingleNode, nodes }: BackupPlan,
  options: JsonOptions & { readonly waitUntilMs: number },
): Promise<BackupReport> {
  const {
    nodes: backedUpNodes,
    missing,
    rebuilding,
    isComplete,
  } = await takeBackup({
    folder,
    nodes,
    writeQuorum,
    mustBeComplete: !isSingleNode,
    waitUntilMs: options.waitUntilMs,
    onWait: (reason) => printDiagnostic(`${reason} Waiting for up to ${waitMinutesMax} minutes.`),
    onNode: ({ id, files }, linkedCount) => {
      const diskUsage =
        linkedCount === files.length
          ? 'hard-linked, no extra space'
          : `${files.length - linkedCount} files copied`;
      printText(options, `${id}: ${formatSize(sumBytes(files))} (${diskUsage})`);
    },
  });
  const partialScope =
    backedUpNodes.length === 1 ? `${backedUpNodes[0]?.id} only` : `${backedUpNodes.length} nodes`;
  const scope =
    missing.length === 0 ? 'the whole cluster' : `${partialScope} (not included: ${missing.join(', ')})`;
  printText(options, `${folder} is a backup of ${scope}.`);
  const sizes = backedUpNodes.map(({ id, files }) => ({ id, bytes: sumBytes(files) }));
  const report = { folder, complete: isComplete, nodes: sizes, missing, rebuilding };
  if (!isComplete && rebuilding.length > 0) {
    printDiagnostic(
      `The backup may lack acknowledged writes, because these nodes are being rebuilt: ${rebuilding.join(', ')}. Take another backup when they are done.`,
    );
    return report;
  }
  if (missing.length > 0 && isSingleNode) return report;
  // Report the completed backup to the nodes. The backup-age alert uses the newest time recorded on any node, so it is harmless if some
  // nodes are unreachable.
  const doneRequest = {
    method: 'POST',
    path: '/debug/backup/done',
    body: Buffer.from('{}'),
    timeoutMs: reportTimeoutMs,
  };
  await Promise.all(nodes.map((node) => requestNode(node.address, doneRequest)));
  return report;
}

function sumBytes(files: readonly { readonly bytes: number }[]): number {
  return files.reduce((sum, file) => sum + file.bytes, 0);
}
