/** Takes a backup of a simulated cluster and merges it back, as `backup` and `restore --merge` do, but without HTTP. */

import { crc32 } from '../core/bytes/crc32.ts';
import { countCopies, type ReplicaTable } from '../core/cluster/cluster-record.ts';
import type { NodeId } from '../core/config.ts';
import { StoreError } from '../core/errors.ts';
import { toOriginalVersion } from '../core/record/history.ts';
import type { StoredRecord } from '../core/record/record.ts';
import { writeUnlessNewer } from '../http/kv/write-unless-newer.ts';
import { BackupRecords } from '../node/backup/backup-records.ts';
import type { NodeApi } from '../node/node-api.ts';
import { sleep } from '../ports/clock.ts';
import { History } from './clients/history.ts';
import { SimClient } from './clients/sim-client.ts';
import { SimDisk } from './disk/sim-disk.ts';
import { ProcessScope } from './kernel/process-scope.ts';
import { SimClock, SimClockHardware } from './kernel/sim-clock.ts';
import type { SimRandom } from './kernel/sim-random.ts';
import type { World } from './kernel/world.ts';
import type { SimCluster } from './sim-cluster.ts';
import type { SimNode } from './sim-node.ts';

export const backupFolder = 'backups/taken';
/** How many milliseconds a node waits for the others at each step of a cut. */
const cutPollsMax = 1_000;

interface BackupContext {
  readonly world: World;
  readonly cluster: SimCluster;
  readonly plan: { readonly quorum: { readonly n: number; readonly w: number } };
}

/** Resolves to the records of a new backup; undefined if so many nodes are missing from it that it may lack acknowledged writes. */
export async function takeBackup(context: BackupContext): Promise<readonly StoredRecord[] | undefined> {
  const { world, cluster } = context;
  const random = world.random.fork('backup');
  const client = new SimClient({ world, history: new History(), random });
  const rebuilding = listRebuilding(cluster);
  const disks = await Promise.all(cluster.nodes.map((node) => backUpNode(client, node)));
  return await readBackup(context, random, { disks, rebuilding });
}

/** Like `takeBackup`, but leaves out one node, and ends the other copies at a consistent cut. Resolves to undefined if the cut fails. */
export async function takeConsistentBackup(
  context: BackupContext,
  omitted: SimNode,
): Promise<readonly StoredRecord[] | undefined> {
  const { world, cluster } = context;
  const random = world.random.fork(`backup at ${world.scheduler.nowMicros}`);
  const client = new SimClient({ world, history: new History(), random });
  const counts = { met: 0, paused: 0, marked: 0, resumed: 0 };
  const nodeCount = cluster.nodes.length - 1;
  const copy = async (node: SimNode): Promise<SimDisk | undefined> => {
    const { api, clock } = node;
    if (node === omitted || api === undefined || clock === undefined) return undefined;
    const { operator } = api;
    const meet = async (phase: keyof typeof counts): Promise<void> => {
      counts[phase]++;
      for (let polls = 0; counts[phase] < nodeCount; polls++) {
        if (polls === cutPollsMax)
          throw new StoreError('REQUEST_TIMEOUT', 'another node has not reached the cut');
        await sleep(clock, 1);
      }
    };
    const cut = async (mark: () => void): Promise<void> => {
      await meet('met');
      const resume = await operator.pauseWrites(cutPollsMax);
      await meet('paused');
      mark();
      await meet('marked');
      if (resume()) counts.resumed++;
    };
    return await backUpNode(client, node, () => operator.backup(backupFolder, cut));
  };
  const rebuilding = listRebuilding(cluster);
  const disks = await Promise.all(cluster.nodes.map(copy));
  return counts.resumed === nodeCount ? await readBackup(context, random, { disks, rebuilding }) : undefined;
}

/** The nodes that count as missing although their copies are read, as in `backup` (tools/backup/take-backup.ts). */
function listRebuilding({ nodes }: SimCluster): readonly NodeId[] {
  return nodes.flatMap(({ id, api }) => {
    const lossReason = api?.storage().lossReason;
    const isJoining = lossReason === 'fresh' && api?.members.record.next !== undefined;
    return lossReason === false || isJoining ? [] : id;
  });
}

/** `disks` has the copy of each node, in the cluster's order. */
async function readBackup(
  { world, cluster, plan }: BackupContext,
  random: SimRandom,
  {
    disks,
    rebuilding,
  }: { readonly disks: readonly (SimDisk | undefined)[]; readonly rebuilding: readonly NodeId[] },
): Promise<readonly StoredRecord[] | undefined> {
  const diskByNode = new Map(
    cluster.nodes.flatMap(({ id }, index) =>
      disks[index] === undefined ? [] : [[id, disks[index]] as const],
    ),
  );
  const missing = cluster.nodes.flatMap(({ id }) =>
    diskByNode.has(id) && !rebuilding.includes(id) ? [] : id,
  );
  const record = cluster.nodes.find(({ isServing }) => isServing)?.api?.members.record;
  if (record === undefined || countCopies(record, missing, plan.quorum.n) >= plan.quorum.w) return undefined;
  const replicaTable = Array.from({ length: cluster.placement.partitions }, (_, partition) =>
    cluster.placement.replicaIds(partition),
  );
  return await withBackupRecords({ world, random, disks: diskByNode, replicaTable }, listRecords);
}

export async function withBackupRecords<Result>(
  options: {
    readonly world: World;
    readonly random: SimRandom;
    readonly disks: ReadonlyMap<NodeId, SimDisk>;
    readonly replicaTable: ReplicaTable;
  },
  read: (records: BackupRecords) => Promise<Result>,
): Promise<Result> {
  const { world, random, disks, replicaTable } = options;
  const { scheduler } = world;
  const scope = new ProcessScope('backup', scheduler);
  const clock = new SimClock({ hardware: new SimClockHardware({ scheduler }), scheduler, random, scope });
  const backup = await BackupRecords.open(disks, { replicaTable, checksum: crc32, clock, random });
  const result = await read(backup);
  await backup[Symbol.asyncDispose]();
  scope.kill();
  return result;
}

export async function listRecords(backup: BackupRecords): Promise<readonly StoredRecord[]> {
  const records: StoredRecord[] = [];
  for (let partition = 0; partition < backup.partitionCount; partition++) {
    for await (const batch of backup.readBatches(partition)) records.push(...batch);
  }
  return records;
}

/** Makes a node copy its store, and moves the copy to a disk of its own. */
export async function backUpNode(
  client: SimClient,
  node: SimNode,
  backUp = (api: NodeApi): Promise<void> => api.operator.backup(backupFolder),
): Promise<SimDisk | undefined> {
  const { kind } = await client.call(node, (api) =>
    backUp(api).then(
      () => ({ kind: 'copied' }),
      () => ({ kind: 'failed' }),
    ),
  );
  const copy = new SimDisk();
  const paths = node.disk.paths().filter((path) => path.startsWith(`${backupFolder}/`));
  for (const path of paths)
    copy.writeNow(path.slice(backupFolder.length + 1), node.disk.readNow(path) ?? new Uint8Array(0));
  if (paths.length > 0) node.disk.removeNow(backupFolder);
  return kind === 'copied' ? copy : undefined;
}

/** Writes the records unless the cluster has newer versions. Large collections, which are merged in parts over HTTP, are left out. */
export async function mergeBackup(
  { world, cluster }: BackupContext,
  records: readonly StoredRecord[],
): Promise<void> {
  const random = world.random.fork('merge');
  const client = new SimClient({ world, history: new History(), random });
  for (const record of records.filter(({ isTree }) => !isTree)) {
    const { key, version } = record;
    const originalVersion = toOriginalVersion(record);
    const { tombstone: isDelete, value, contentType, expiresAtMs } = version;
    await client.call(random.pick(cluster.nodes.filter(({ isServing }) => isServing)), (api) =>
      writeUnlessNewer(
        api,
        { key, value, contentType, expiresAtMs, client: undefined },
        { originalVersion, isDelete },
      ),
    );
  }
}
