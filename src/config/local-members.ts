/**
 * The nodes of a cluster on this machine: the nodes of the nodes file, plus nodes that have joined since,
 * minus nodes that have left.
 *
 * Each data folder holds its node's latest cluster record (the agreed membership, in `cluster.json`), so the newest record defines the
 * members, even while no node runs. Two clusters may share a parent folder, so records with a different cluster id or `founding` (the
 * fingerprint of the initial configuration) are ignored.
 */

import { join } from 'node:path';

import type { ClusterRecord } from '../core/ring/cluster-record.ts';
import { FileDisk } from '../platform/disk/file-disk.ts';
import { ClusterFile, clusterIdIn, type ClusterState } from '../storage/node-files/cluster-file.ts';
import type { ClusterNode } from './cluster-node.ts';
import { nodesOfRecord, type FileNodes } from './record-nodes.ts';

export interface LocalMembers {
  readonly nodes: readonly ClusterNode[];
  /** Undefined while the nodes file alone defines the members. */
  readonly record: ClusterRecord | undefined;
}

/**
 * `founding` identifies the cluster of the nodes file. Its records count even if the folders of all initial members are gone.
 */
export async function localMembers(
  file: FileNodes,
  dataRoot: string,
  founding?: number,
): Promise<LocalMembers> {
  const folders = await foldersIn(dataRoot);
  const states = await Promise.all(folders.map((folder) => stateIn(join(dataRoot, folder))));
  const listed = new Set<string>(file.nodes.map(folderOf));
  const ownStates = states.filter((_, index) => listed.has(folders[index] ?? ''));
  const own = newest(ownStates.map((state) => state?.record));
  const clusterId = own?.id ?? ownStates.map(clusterIdIn).find((id) => id !== undefined);
  const ofCluster = states
    .map((state) => state?.record)
    .filter((other) => other?.founding === (own?.founding ?? founding))
    .filter((other) => clusterId === undefined || (other?.id ?? clusterId) === clusterId);
  const record = newest(ofCluster) ?? own;
  if (record === undefined) return { nodes: file.nodes, record: undefined };
  // Members on other machines have no folder here.
  const nodes = nodesOfRecord(record.members, file).filter(
    (node) => file.nodes.includes(node) || folders.includes(folderOf(node)),
  );
  return { nodes, record };
}

async function foldersIn(dataRoot: string): Promise<readonly string[]> {
  const entries = await new FileDisk({ root: dataRoot }).list('');
  return entries.flatMap(({ name, isDirectory }) => (isDirectory ? [name] : []));
}

function folderOf({ id, worker }: ClusterNode): string {
  return worker?.node ?? id;
}

function newest(records: readonly (ClusterRecord | undefined)[]): ClusterRecord | undefined {
  return records.reduce(
    (best, record) => ((record?.version ?? 0) > (best?.version ?? 0) ? record : best),
    undefined,
  );
}

async function stateIn(folder: string): Promise<ClusterState | undefined> {
  // The node itself reports unreadable data, which stops only that node.
  const file = await ClusterFile.open(new FileDisk({ root: folder })).catch(() => undefined);
  return file?.state;
}
