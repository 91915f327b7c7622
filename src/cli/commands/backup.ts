/** `mini-dynamo backup <folder>`: copies the whole cluster while it runs, or with `--node` one node of it. */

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

/** The backoff between attempts doubles from the minimum to the maximum. Four retries outlast the restart of a node. */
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
      'write to a timestamped subfolder, keep this many backups and delete older ones',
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
    ['backup /backups/n2 --node n2', 'n2 alone'],
  ],
);

async function backup(given: string, options: BackupOptions): Promise<void> {
  const { keep } = options;
  const series = new BackupSeries(resolve(given), options.all === true ? undefined : options.node);
  const folder = keep === undefined ? resolve(given) : series.nextFolder(Date.now());
  try {
    await withRetries(() => attempt(folder, options), options);
  } catch (error) {
    // If another backup has claimed this folder, it is not empty, so `rmdir` leaves it alone.
    if (keep !== undefined) await rmdir(folder).catch(() => undefined);
    throw error;
  }
  if (keep === undefined) return;
  for (const removed of await series.advance(basename(folder), keep)) say(`${removed} was removed.`);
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
      // The peers' addresses may be unreachable from here, as with containers.
      error.message += `\nTo copy the node at ${asked.name} alone, add --node ${cluster.id}.`;
    }
    throw error;
  });
  const only = taken.length === 1 ? `${taken[0]?.id} alone` : `${taken.length} nodes`;
  const others = missing.length === 0 ? 'the whole cluster' : `${only}, without ${missing.join(', ')}`;
  say(`${folder} is a backup of ${others}.`);
  if (missing.length > 0 && isOne) return;
  // Tell the nodes that the backup is done. The backup-age alert uses the newest time of all nodes, so it does no harm if a node is
  // unreachable or runs an earlier release.
  const done = {
    method: 'POST',
    path: '/debug/backup/done',
    body: Buffer.from('{}'),
    timeoutMs: noteTimeoutMs,
  };
  await Promise.all(nodes.map((node) => requestNode(node.address, done)));
}

/**
 * The members that are up. Each acknowledged write is on W nodes, so these members have every write as long as fewer
 * than W are down.
 */
async function membersUp(
  asked: InspectedNode,
  { id: askedId, members, quorum }: AnswerTo<'GET /debug/cluster'>,
  options: BackupOptions,
): Promise<readonly InspectedNode[]> {
  if (members.length === 1) return [asked];
  const known = new Map<string, Address>();
  if (options.addr === undefined) {
    // The file also has the certificates for members that joined later.
    const file = await readNodesFileOrDefault(options.config);
    const { nodes } = await new AnyMember([asked.address], file).cluster();
    for (const { id, address } of nodes) known.set(id, address);
  }
  const located = await Promise.all(
    members.map(async ({ id, url, state }) => {
      const told = url === null ? undefined : parseNodeAddress(url);
      const address = known.get(id) ?? told ?? (id === askedId ? asked.address : undefined);
      // A busy node may miss its heartbeats for a moment, and still answer.
      const isDown =
        state === 'down' && (address === undefined || (await healthOf(address)).kind === 'silent');
      return { id, address, isDown };
    }),
  );
  const down = located.filter(({ isDown }) => isDown).map(({ id }) => id);
  if (down.length >= quorum.w) {
    throw new CommandFailure(
      `${down.join(' and ')} are down, and may have acknowledged writes that no other node has. Start them first.`,
    );
  }
  if (down.length > 0)
    remark(`${down.join(', ')}: down, and left out. The other nodes have every acknowledged write.`);
  return located
    .filter(({ isDown }) => !isDown)
    .map(({ id, address }) => {
      if (address !== undefined) return { name: id, address };
      throw new LastingFailure(`The address of ${id} is unknown. Name a nodes file that has it (--config).`);
    });
}
