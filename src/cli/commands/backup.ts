/** `mini-dynamo backup <folder>`: takes an online backup of the whole cluster, or of a single node with `--node`. */

import { rmdir } from 'node:fs/promises';
import { basename, resolve } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';

import { formatAddress, type Address } from '../../program/address.ts';
import { AnyMember } from '../options/any-member.ts';
import { readNodesFileOrDefault } from '../../config/nodes-file-choice.ts';
import { ask } from '../../program/api-client/typed-request.ts';
import { healthOf, type InspectedNode } from '../../program/api-client/health-check.ts';
import { requestNode } from '../../program/api-client/node-client.ts';
import { LoginFailure } from '../../program/api-client/reply-fields.ts';
import type { AnswerTo } from '../../program/api-client/routes.ts';
import { CommandFailure } from '../../program/command-failure.ts';
import { formatBytes, remark, say } from '../../program/terminal.ts';
import { BackupSeries } from '../../tools/backup/backup-series.ts';
import { LastingFailure, takeBackup } from '../../tools/backup/take-backup.ts';
import { chooseNode, askingCommand, type ClientOptions } from '../options/client-command.ts';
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
 * The backoff between attempts starts at `pauseMsMin`, and doubles up to `pauseMsMax`. The default of four retries is enough to wait out a
 * node restart.
 */
const pauseMsMin = 1_000;
const pauseMsMax = 60_000;
const retriesDefault = 4;
const noteTimeoutMs = 30_000;

export const backupCommand = withExamples(
  withPrivateFiles(askingCommand('backup'))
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

async function backup(given: string, options: BackupOptions): Promise<void> {
  const { keep } = options;
  const series = new BackupSeries(resolve(given), options.all === true ? undefined : options.node);
  if (keep !== undefined) {
    for (const removed of await series.removeInterrupted())
      say(`${removed} was interrupted, and was removed.`);
  }
  const folder = keep === undefined ? resolve(given) : series.nextFolder(Date.now());
  try {
    await withRetries(() => attempt(folder, options), options);
  } catch (error) {
    // Remove the folder only if it is empty. If a concurrent backup is using the same folder, `rmdir` fails harmlessly.
    if (keep !== undefined) await rmdir(folder).catch(() => undefined);
    throw error;
  }
  if (keep === undefined) return;
  const { removed, others } = await series.advance(basename(folder), keep);
  for (const old of removed) say(`${old} was removed.`);
  for (const other of others) remark(`${other.folder} is kept because ${other.reason}.`);
  if (others.length > 0)
    remark(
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
      const isLasting = error instanceof LastingFailure || error instanceof LoginFailure;
      if (!(error instanceof CommandFailure) || isLasting || retry === options.retries) throw error;
      const pauseMs = Math.min(pauseMsMin * 2 ** retry, pauseMsMax);
      remark(
        `${error.message}\nTrying again in ${pauseMs / 1_000} s (retry ${retry + 1} of ${options.retries}).`,
      );
      await sleep(pauseMs);
    }
  }
}

async function attempt(folder: string, options: BackupOptions): Promise<void> {
  const address = await chooseNode(options);
  const asked = { name: options.node ?? formatAddress(address), address };
  const cluster = await ask(asked, 'GET /debug/cluster');
  const isOne = options.node !== undefined && options.all !== true;
  const nodes = isOne ? [asked] : await membersUp(asked, cluster, options);
  const { nodes: taken, missing } = await takeBackup({
    folder,
    nodes,
    writeQuorum: cluster.quorum.w,
    onNode: ({ id, files }, linked) => {
      const bytes = files.reduce((sum, file) => sum + file.bytes, 0);
      const space =
        linked === files.length ? 'hard-linked, no extra space' : `${files.length - linked} files copied`;
      say(`${id}: ${formatBytes(bytes)} (${space})`);
    },
  }).catch((error: unknown) => {
    if (error instanceof CommandFailure && !isOne && options.addr !== undefined) {
      // Suggest a single-node backup, since the other nodes may be unreachable from here, for example inside containers.
      error.message += `\nTo back up only the node at ${asked.name}, add --node ${cluster.id}.`;
    }
    throw error;
  });
  const only = taken.length === 1 ? `${taken[0]?.id} only` : `${taken.length} nodes`;
  const others = missing.length === 0 ? 'the whole cluster' : `${only} (not included: ${missing.join(', ')})`;
  say(`${folder} is a backup of ${others}.`);
  if (missing.length > 0 && isOne) return;
  // Report the completed backup to the nodes. The backup-age alert uses the newest time recorded on any node, so it is harmless if some
  // nodes are unreachable or run an older release.
  const done = {
    method: 'POST',
    path: '/debug/backup/done',
    body: Buffer.from('{}'),
    timeoutMs: noteTimeoutMs,
  };
  await Promise.all(nodes.map((node) => requestNode(node.address, done)));
}

/**
 * Returns the members that are up. Every acknowledged write is on W nodes, so if fewer than W members are down, the others together have
 * all acknowledged writes. Throws if W or more members are down.
 */
async function membersUp(
  asked: InspectedNode,
  { id: askedId, members, quorum }: AnswerTo<'GET /debug/cluster'>,
  options: BackupOptions,
): Promise<readonly InspectedNode[]> {
  if (members.length === 1) return [asked];
  const known = new Map<string, Address>();
  if (options.addr === undefined) {
    // Resolve addresses through the nodes file, so that they use its TLS certificates. The certificates also apply to members that joined
    // after the file was written.
    const file = await readNodesFileOrDefault(options.config);
    const { nodes } = await new AnyMember([asked.address], file).cluster();
    for (const { id, address } of nodes) known.set(id, address);
  }
  const located = await Promise.all(
    members.map(async ({ id, url, state }) => {
      const told = url === null ? undefined : parseNodeAddress(url);
      const address = known.get(id) ?? told ?? (id === askedId ? asked.address : undefined);
      // A busy node can miss heartbeats but still serve requests, so probe it before treating it as down.
      const isDown =
        state === 'down' && (address === undefined || (await healthOf(address)).kind === 'silent');
      return { id, address, isDown };
    }),
  );
  const down = located.filter(({ isDown }) => isDown).map(({ id }) => id);
  if (down.length >= quorum.w) {
    throw new CommandFailure(
      `${down.join(' and ')} are down, and may hold the only copies of acknowledged writes. Start them before taking a backup.`,
    );
  }
  if (down.length > 0)
    remark(
      `Skipping nodes that are down: ${down.join(', ')}. The other nodes have every acknowledged write.`,
    );
  return located
    .filter(({ isDown }) => !isDown)
    .map(({ id, address }) => {
      if (address !== undefined) return { name: id, address };
      throw new LastingFailure(
        `The address of ${id} is unknown. Use --config to specify a nodes file that lists it.`,
      );
    });
}
