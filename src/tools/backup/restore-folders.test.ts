import assert from 'node:assert/strict';
import { join } from 'node:path';
import { test, type TestContext } from 'node:test';

import {
  createClusterRecord,
  backUpNodes,
  startStoredNode,
  temporaryFolder,
} from '../../../test/support/frontends/stored-node.ts';
import { id } from '../../../test/support/node/membership-helpers.ts';
import { createRecord } from '../../../test/support/storage/store-contract-records.ts';
import { FileDisk } from '../../platform/disk/file-disk.ts';
import { ClusterFile } from '../../storage/node-files/cluster-file.ts';
import { LongTask } from '../long-task.ts';
import type { NodeBackup } from './backup-manifest.ts';
import { restoreFolders, type RestoreOptions } from './restore-folders.ts';

/** Backs up the second worker of n1, adds `fields` to its entry in the manifest, and returns the options that restore it alone. */
async function backUpWorker(
  t: TestContext,
  fields: Partial<NodeBackup>,
): Promise<{ readonly options: RestoreOptions; readonly dataDirectory: string }> {
  const folder = await temporaryFolder(t);
  const plain = createClusterRecord(['n1', 'n1-2']);
  const record = { ...plain, members: plain.members.map((member) => ({ ...member, node: id(1) })) };
  const source = await startStoredNode(t, { id: 'n1-2', folder, record });
  await source.store.merge(createRecord({ key: 'a', wallMs: 1_000 }));
  const { backup, manifest } = await backUpNodes(folder, [source]);
  const dataDirectory = join(folder, 'restored');
  const targets = manifest.nodes.map((node) => ({
    node: { ...node, ...fields },
    dataDirectory,
    startsEmpty: false,
  }));
  return {
    options: { folder: backup, manifest, targets, replaceExisting: false, task: new LongTask() },
    dataDirectory,
  };
}

async function readState(dataDirectory: string): Promise<ClusterFile['state']> {
  return (await ClusterFile.open(new FileDisk({ root: dataDirectory }))).state;
}

test('a member that was still fetching its partitions is restored without authority', async (t) => {
  const { options, dataDirectory } = await backUpWorker(t, { isFetching: true });
  await restoreFolders({ ...options, isWholeCluster: true });
  assert.deepEqual((await readState(dataDirectory))?.vouched, new Set());
});
