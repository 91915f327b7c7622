import assert from 'node:assert/strict';
import fs from 'node:fs';
import { chmod, chown, mkdir, readdir, stat, writeFile } from 'node:fs/promises';
import { syncBuiltinESMExports } from 'node:module';
import { join } from 'node:path';
import { test } from 'node:test';

import { unsupported } from '../../../test/support/skips.ts';
import {
  backUpNodes,
  startStoredNode,
  temporaryFolder,
} from '../../../test/support/frontends/stored-node.ts';
import { createRecord } from '../../../test/support/storage/store-contract-records.ts';
import { snapshotsFolder, listFiles, BackupSnapshots } from '../../platform/disk/backup-snapshots.ts';
import type { NodeId } from '../../core/config.ts';
import { StoreError } from '../../core/errors.ts';
import { latestLevel } from '../../core/cluster/cluster-level.ts';
import { createInitialRecord, type ClusterRecord } from '../../core/cluster/cluster-record.ts';
import { FileDisk } from '../../platform/disk/file-disk.ts';
import { ClusterFile } from '../../storage/node-files/cluster-file.ts';
import { findFreePorts } from '../../server/local-cluster/free-ports.ts';
import {
  verifyFiles,
  describeMissingMembers,
  readManifest,
  beginManifest,
  writeManifest,
} from './backup-manifest.ts';
import { openBackup } from './backup-folders.ts';
import { LongTask } from '../long-task.ts';
import { restoreFolders } from './restore-folders.ts';
import { takeBackup } from './take-backup.ts';

test('files are linked from a node on this machine, and fetched from one elsewhere [slow]', async (t) => {
  const folder = await temporaryFolder(t);
  const here = await startStoredNode(t, { id: 'n1', folder });
  const elsewhere = await startStoredNode(t, { id: 'n2', folder, isRemote: true });
  for (const { store } of [here, elsewhere]) {
    // Larger than one reply, so that it is fetched in several pieces.
    const values = Array.from({ length: 5 }, (_, index) => ({ key: `${index}`, value: 'x'.repeat(1 << 20) }));
    for (const sketch of values) await store.merge(createRecord(sketch));
  }
  const linked: number[] = [];
  const backup = join(folder, 'backup');
  const nodes = [here, elsewhere];
  const taken = await takeBackup({
    folder: backup,
    nodes,
    writeQuorum: 2,
    onNode: (_, count) => linked.push(count),
  });
  assert.deepEqual(taken.missing, ['n3']);
  const files = taken.nodes[0]?.files ?? [];
  assert.deepEqual(new Set(linked), new Set([0, files.length]));
  for (const { dataDirectory } of nodes)
    assert.deepEqual(await readdir(join(dataDirectory, snapshotsFolder)), []);
  const { record } = await readManifest(backup);
  await using records = await openBackup(backup, ['n2' as NodeId], record);
  let found = 0;
  for (let partition = 0; partition < 16; partition++) {
    for await (const page of records.readBatches(partition)) found += page.length;
  }
  assert.equal(found, 5);
  for (const { store } of nodes) await store.close();
});

test('a node that is being rebuilt counts as missing from a backup [slow]', async (t) => {
  for (const [ids, isComplete] of [
    [['n1', 'n2', 'n3'], true],
    [['n1', 'n2'], false],
  ] as const) {
    const folder = await temporaryFolder(t);
    const nodes = await Promise.all(ids.map((id) => startStoredNode(t, { id, folder })));
    await nodes[1]?.store.recordLoss('lost');
    assert.equal((await backUpNodes(folder, nodes)).manifest.isComplete, isComplete);
  }
});

test('the workers of a node count as one missing copy [slow]', async (t) => {
  const members = ['n1', 'n1-2', 'n2', 'n2-2', 'n3', 'n3-2'].map((id) => {
    const node = id.slice(0, 2) as NodeId;
    return { id: id as NodeId, node, zone: node, weight: 1, address: 'host:1', clients: 'host:1' };
  });
  const record = createInitialRecord(members, { partitions: 16, replicas: 3, level: 6 });
  for (const [ids, isComplete] of [
    [['n1', 'n1-2', 'n2', 'n2-2'], true],
    [['n1', 'n1-2', 'n2', 'n3'], false],
  ] as const) {
    const folder = await temporaryFolder(t);
    const nodes = await Promise.all(ids.map((id) => startStoredNode(t, { id, folder, record })));
    assert.equal((await backUpNodes(folder, nodes)).manifest.isComplete, isComplete);
  }
});

test('a backup with a node that fails leaves nothing, and names the node', async (t) => {
  const folder = await temporaryFolder(t);
  const node = await startStoredNode(t, { id: 'n1', folder });
  const [port = 0] = await findFreePorts(1);
  const down = { name: 'n2', address: { host: '127.0.0.1', port } };
  const backup = join(folder, 'backup');
  await assert.rejects(
    takeBackup({ folder: backup, nodes: [node, down], writeQuorum: 2, onNode: () => undefined }),
    {
      message: /^n2 does not answer: /,
    },
  );
  assert.deepEqual(await readdir(backup), []);
  await node.store.close();
});

test('the backup fails if partitions move while the nodes are copied', async (t) => {
  const folder = await temporaryFolder(t);
  const early = await startStoredNode(t, { id: 'n1', folder });
  const late = await startStoredNode(t, { id: 'n2', folder, members: ['n1', 'n2', 'n4'] });
  const backup = join(folder, 'backup');
  const taken = takeBackup({ folder: backup, nodes: [early, late], writeQuorum: 2, onNode: () => undefined });
  await assert.rejects(
    taken,
    /Partitions moved while the nodes were being copied, so some keys could be missing/,
  );
  assert.deepEqual(await readdir(backup), []);
  for (const { store } of [early, late]) await store.close();
});

test('of two backups that start at the same time in one folder, one completes and the other is refused', async (t) => {
  const folder = await temporaryFolder(t);
  const nodes = [
    await startStoredNode(t, { id: 'n1', folder }),
    await startStoredNode(t, { id: 'n2', folder }),
  ];
  const backup = join(folder, 'backup');
  const results = await Promise.allSettled(
    nodes.map((node) =>
      takeBackup({ folder: backup, nodes: [node], writeQuorum: 1, onNode: () => undefined }),
    ),
  );
  const refused = results.flatMap((result) => (result.status === 'rejected' ? [String(result.reason)] : []));
  assert.equal(refused.length, 1);
  assert.match(refused[0] ?? '', /is not empty\. Choose a new folder/);
  const manifest = await readManifest(backup);
  await verifyFiles(backup, manifest.nodes, new LongTask());
  assert.deepEqual(
    (await readdir(backup)).toSorted(),
    ['backup.json', ...manifest.nodes.map(({ id }) => id)].toSorted(),
  );
  for (const { store } of nodes) await store.close();
});

test('where two addresses lead to one node its files stay as they are', async (t) => {
  const nodeNamed = async (
    name: string,
  ): Promise<Awaited<ReturnType<typeof startStoredNode>> & { readonly name: string }> => {
    const node = await startStoredNode(t, { id: 'n1', folder: await temporaryFolder(t) });
    await node.store.merge(createRecord({ key: name, value: 'x'.repeat(5_000) }));
    return { ...node, name };
  };
  const nodes = [await nodeNamed('here'), await nodeNamed('there')];
  const lengths = async (): Promise<readonly number[]> => {
    const files = await Promise.all(nodes.map(({ dataDirectory }) => listFiles(join(dataDirectory, 'log'))));
    return files.flat().map(({ bytes }) => bytes);
  };
  const before = await lengths();
  const backup = join(await temporaryFolder(t), 'backup');
  const taken = takeBackup({ folder: backup, nodes, writeQuorum: 1, onNode: () => undefined });
  await assert.rejects(
    taken,
    /^CommandFailure: (here|there): this address and that of another node both reach n1\. Check the addresses\.$/,
  );
  const after = await lengths();
  assert.ok(
    before.every((bytes, index) => bytes <= (after[index] ?? 0)),
    `${before.join()} → ${after.join()}`,
  );
  for (const { store } of nodes) await store.close();
});

test('a copy that the node removes while checksums are made is in the backup', async (t) => {
  const folder = await temporaryFolder(t);
  const node = await startStoredNode(t, { id: 'n1', folder });
  for (const key of ['a', 'b', 'c']) await node.store.merge(createRecord({ key, value: 'x'.repeat(5_000) }));
  const read = fs.createReadStream;
  t.mock.method(fs, 'createReadStream', (...call: Parameters<typeof read>) => {
    fs.rmSync(join(node.dataDirectory, snapshotsFolder), { recursive: true, force: true });
    return read(...call);
  });
  syncBuiltinESMExports();
  t.after(syncBuiltinESMExports);
  const { backup, manifest } = await backUpNodes(folder, [node]);
  assert.ok((manifest.nodes[0]?.files.length ?? 0) > 2);
  await verifyFiles(backup, manifest.nodes, new LongTask());
});

test('members that are restored together keep their cluster record, and can vote with their new disks [slow]', async (t) => {
  const folder = await temporaryFolder(t);
  const nodes = [await startStoredNode(t, { id: 'n1', folder })];
  await nodes[0]?.store.merge(createRecord({ key: 'a', value: 'x' }));
  const { backup, manifest } = await backUpNodes(folder, nodes);
  const founded = manifest.record;
  const [member] = founded.members;
  const [node] = manifest.nodes;
  assert.ok(member !== undefined && node !== undefined);
  const record = {
    ...founded,
    version: 7,
    followsFile: false,
    members: [{ ...member, disk: 'former' }],
    owners: founded.owners.map(() => [member.id]),
  };
  const restored = async (
    name: string,
    members: ClusterRecord['members'],
    isWholeCluster = false,
  ): Promise<ClusterFile> => {
    const dataDirectory = join(folder, name);
    await restoreFolders({
      folder: backup,
      manifest: { ...manifest, record: { ...record, members } },
      targets: [{ node, dataDirectory, startsEmpty: false }],
      replaceExisting: false,
      isWholeCluster,
      task: new LongTask(),
    });
    return await ClusterFile.open(new FileDisk({ root: dataDirectory }));
  };
  const { state } = await restored('all', record.members);
  // A restored cluster gets a new id.
  const { id: _, ...kept } = record;
  assert.deepEqual(state?.record, { ...kept, members: [{ ...member, disk: '' }] });
  assert.equal(state.vouched.size, founded.owners.length);
  assert.equal(state.vote, undefined);
  // A member that is restored alone learns the cluster record from the other members, and has no authority.
  assert.deepEqual((await restored('one', founded.members)).state, { vouched: new Set() });
  // Unless all are restored, each on its machine.
  assert.equal((await restored('each', founded.members, true)).state?.record?.version, 7);
});

test('a member that is not in a backup starts empty and is not authoritative; read-only backup files become writable', async (t) => {
  const folder = await temporaryFolder(t);
  const node = await startStoredNode(t, { id: 'n1', folder });
  await node.store.merge(createRecord({ key: 'a', value: 'x' }));
  const { backup, manifest } = await backUpNodes(folder, [node], 3);
  assert.equal(manifest.isComplete, true);
  assert.match(
    describeMissingMembers(manifest) ?? '',
    /^The backup includes n1 but not n2, n3\. The included nodes had /,
  );
  const [copy] = manifest.nodes;
  assert.ok(copy !== undefined);
  for (const { path } of copy.files) await chmod(join(backup, 'n1', path), 0o444);
  const directoryOf = (id: string): string => join(folder, `new-${id}`);
  await mkdir(directoryOf('n2'));
  await writeFile(join(directoryOf('n2'), 'node-state.json'), 'with the mistake');
  const targets = [
    { node: copy, dataDirectory: directoryOf('n1'), startsEmpty: false },
    ...['n2', 'n3'].map((id) => {
      const missing = { id: id as NodeId, files: [] };
      return { node: missing, dataDirectory: directoryOf(id), startsEmpty: true };
    }),
  ];
  await restoreFolders({ folder: backup, manifest, targets, replaceExisting: true, task: new LongTask() });
  for (const { path } of copy.files) {
    assert.equal(
      (await stat(join(directoryOf('n1'), path))).mode & 0o777,
      process.platform === 'win32' ? 0o666 : 0o600,
    );
  }
  const { state } = await ClusterFile.open(new FileDisk({ root: directoryOf('n2') }));
  assert.deepEqual(state?.vouched, new Set());
  const restored = await ClusterFile.open(new FileDisk({ root: directoryOf('n1') }));
  assert.equal(restored.state?.vouched.size, manifest.record.owners.length);
});

test('a piece of a file that a busy node refuses is fetched again [slow]', async (t) => {
  const { read } = BackupSnapshots.prototype;
  let asked = 0;
  t.mock.method(
    BackupSnapshots.prototype,
    'read',
    async function (this: BackupSnapshots, ...piece: Parameters<typeof read>) {
      if (asked++ === 0) throw new StoreError('OVERLOADED', 'busy');
      return await read.apply(this, piece);
    },
  );
  const folder = await temporaryFolder(t);
  const node = await startStoredNode(t, { id: 'n1', folder, isRemote: true });
  await node.store.merge(createRecord({ key: 'a', value: 'x' }));
  const { backup, manifest } = await backUpNodes(folder, [node]);
  await verifyFiles(backup, manifest.nodes, new LongTask());
  assert.ok(asked > 1);
});

test(
  'what root restores belongs to the owner of the data directory',
  { skip: process.getuid?.() !== 0 && unsupported('only root gives files away') },
  async (t) => {
    const folder = await temporaryFolder(t);
    const source = await startStoredNode(t, { id: 'n1', folder });
    await source.store.merge(createRecord({ key: 'a', value: 'x' }));
    const { backup, manifest } = await backUpNodes(folder, [source]);
    const [node] = manifest.nodes;
    assert.ok(node !== undefined);
    const dataDirectory = join(folder, 'service');
    await mkdir(dataDirectory);
    await writeFile(join(dataDirectory, 'node-state.json'), 'former');
    for (const path of [dataDirectory, join(dataDirectory, 'node-state.json')]) await chown(path, 12, 34);
    const targets = [{ node, dataDirectory, startsEmpty: false }];
    await restoreFolders({ folder: backup, manifest, targets, replaceExisting: true, task: new LongTask() });
    const names = await readdir(dataDirectory, { recursive: true });
    assert.ok(names.length > node.files.length);
    for (const name of names) {
      const { uid, gid } = await stat(join(dataDirectory, name));
      assert.deepEqual([uid, gid], [12, 34], name);
    }
  },
);

test('the backup of a cluster at a later compatibility level is not called corrupt', async (t) => {
  const folder = await temporaryFolder(t);
  const { backup, manifest } = await backUpNodes(folder, [await startStoredNode(t, { id: 'n1', folder })]);
  const record = { ...manifest.record, level: latestLevel + 1 };
  await beginManifest(backup);
  await writeManifest(backup, { ...manifest, record });
  await assert.rejects(readManifest(backup), /cannot be read: .*install a newer version/);
});

test('a corrupt backup changes no data directory, and a directory that has data is refused [slow]', async (t) => {
  const folder = await temporaryFolder(t);
  const node = await startStoredNode(t, { id: 'n1', folder });
  await node.store.merge(createRecord({ key: 'a', value: 'x' }));
  const { backup, manifest } = await backUpNodes(folder, [node]);
  const [copy] = manifest.nodes;
  assert.ok(copy !== undefined);
  const dataDirectory = join(folder, 'restored');
  const restore = (replaceExisting: boolean): Promise<readonly string[]> => {
    const targets = [{ node: copy, dataDirectory, startsEmpty: false }];
    return restoreFolders({ folder: backup, manifest, targets, replaceExisting, task: new LongTask() });
  };
  await mkdir(dataDirectory);
  await writeFile(join(dataDirectory, 'node-state.json'), 'former');
  await assert.rejects(restore(false), /already contains data\. Add --replace/);
  assert.deepEqual(await readdir(dataDirectory), ['node-state.json']);

  const log = join(backup, 'n1', copy.files.find(({ path }) => path.startsWith('log/'))?.path ?? '');
  await writeFile(log, Buffer.alloc((await stat(log)).size));
  await assert.rejects(restore(true), /does not match its checksum/);
  assert.deepEqual(await readdir(dataDirectory), ['node-state.json']);
});
