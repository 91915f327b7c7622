/** HTTP frontends of nodes on the real disk, whose peers are down, for the tests of backups. */

import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { TestContext } from 'node:test';

import type { InspectedNode } from '../../../src/program/api-client/health-check.ts';
import { readManifest, type BackupManifest } from '../../../src/tools/backup/backup-manifest.ts';
import { takeBackup } from '../../../src/tools/backup/take-backup.ts';
import { FileDisk } from '../../../src/platform/disk/file-disk.ts';
import { BackupSnapshots } from '../../../src/platform/disk/backup-snapshots.ts';
import type { Health } from '../../../src/node/operator/status-api.ts';
import type { CoordinatedBackup } from '../../../src/node/replica/write-pause.ts';
import type { Store } from '../../../src/storage/store.ts';
import { startHarness } from './test-harness.ts';
import { createInitialRecord, type ClusterRecord } from '../../../src/core/cluster/cluster-record.ts';
import type { PartitionerName } from '../../../src/core/ring/partitioner.ts';
import { startTestNode } from '../node/test-node.ts';
import type { NodeId } from '../../../src/core/config.ts';

export interface StoredNode extends InspectedNode {
  readonly store: Store;
  readonly dataDirectory: string;
}

export async function temporaryFolder(test: TestContext): Promise<string> {
  const folder = await mkdtemp(join(tmpdir(), 'mini-dynamo-transfer-'));
  test.after(() => rm(folder, { recursive: true, force: true }));
  return folder;
}

/** The record of a new cluster with these members, 16 partitions and N = 3. */
export function createClusterRecord(ids: readonly string[]): ClusterRecord {
  const members = ids.map((id, index) => {
    const address = `127.0.0.1:${9_001 + index}`;
    return { id: id as NodeId, weight: 1, zone: '', address, clients: address };
  });
  return createInitialRecord(members, { partitions: 16, replicas: 3 });
}

/** Takes a backup of the nodes, and closes their stores. */
export async function backUpNodes(
  folder: string,
  nodes: readonly StoredNode[],
  writeQuorum = 2,
): Promise<{ readonly backup: string; readonly manifest: BackupManifest }> {
  const backup = join(folder, 'backup');
  await takeBackup({ folder: backup, nodes, writeQuorum, onNode: () => undefined });
  for (const { store } of nodes) await store.close();
  return { backup, manifest: await readManifest(backup) };
}

/**
 * Starts a node backed by a store with 16 partitions. With `isRemote`, the node reports a backup directory that does not exist locally, as
 * if it ran on another machine.
 */
export async function startStoredNode(
  test: TestContext,
  options: {
    readonly id: string;
    readonly folder: string;
    readonly isRemote?: boolean;
    readonly segmentBytesMax?: number;
    readonly partitioner?: PartitionerName;
    /** The ids of the cluster's members; n1, n2 and n3 by default. */
    readonly members?: readonly string[];
    /** Overrides the node's cluster record. */
    readonly record?: ClusterRecord;
    /** What the node reports at `/health`. */
    readonly health?: Health;
    /** Whether the node has yet to fetch some of its partitions. */
    readonly isFetching?: boolean;
    /** Set if a rebalance is moving partitions to the node. It may end while the node is being copied. */
    readonly rebalance?: 'goes on' | 'ends';
    /** Overrides the node's backup operations. */
    readonly operator?: Partial<CoordinatedBackup>;
  },
): Promise<StoredNode> {
  const {
    id,
    folder,
    isRemote = false,
    segmentBytesMax = 4_000,
    partitioner,
    members = ['n1', 'n2', 'n3'],
  } = options;
  const dataDirectory = join(folder, `data of ${id}`);
  const storeCopies = new BackupSnapshots(dataDirectory);
  const backupSnapshots = {
    create: async (copyTo: (path: string) => Promise<void>) => {
      const copy = await storeCopies.create(copyTo);
      return isRemote ? { ...copy, folder: '/elsewhere' } : copy;
    },
    read: storeCopies.read.bind(storeCopies),
    remove: storeCopies.remove.bind(storeCopies),
    recordBackup: storeCopies.recordBackup.bind(storeCopies),
  };
  const node = await startTestNode(test, {
    id: id as NodeId,
    members: [...new Set([...members, id])].sort(),
    partitioner,
    disk: new FileDisk({ root: dataDirectory }),
    store: { segmentBytesMax, tailBytes: 0 },
  });
  let { record = node.members.record } = options;
  Object.defineProperty(node.members, 'record', { get: () => record });
  Object.defineProperty(node, 'isFullyAuthoritative', { value: options.isFetching !== true });
  const { health, rebalance } = options;
  if (health !== undefined) node.health = () => health;
  if (rebalance !== undefined) {
    const status = { ...node.antiEntropy(), authorityGap: { cause: 'gained', partitions: 1 } } as const;
    node.antiEntropy = () => status;
  }
  const backUpNode = node.operator.backup.bind(node.operator);
  const backup: Store['backup'] = (...parameters) => {
    if (rebalance === 'ends')
      record = { ...record, owners: record.owners.map((owners) => owners.toReversed()) };
    return backUpNode(...parameters);
  };
  Object.assign(node.operator, { backup, ...options.operator });
  const { port } = await startHarness(test, { backupSnapshots, node });
  return { name: id, address: { host: '127.0.0.1', port }, store: node.store, dataDirectory };
}
