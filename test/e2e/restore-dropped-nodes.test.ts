/** A cluster that is restored from a backup after an edit of its nodes file has dropped nodes. */

import assert from 'node:assert/strict';
import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { test } from 'node:test';

import { connect } from '../../src/client/client.ts';
import { formatAddress } from '../../src/program/address.ts';
import { formatStatus, hasStatus } from '../../src/program/api-client/key-client.ts';
import { TemporaryCluster } from '../../src/testing/temporary-cluster.ts';
import { until } from '../support/wait.ts';
import { runCommand } from './run-command.ts';
import { patientTiming, waitTimeoutMs } from './wait-timeout.ts';

test('a restored node refuses the old disks of dropped nodes', async (t) => {
  const cluster = await TemporaryCluster.create({
    nodes: 3,
    settings: { partitions: 16, timing: patientTiming },
  });
  t.after(() => cluster.remove());
  const { configPath, dataRoot } = cluster.local;
  const original = JSON.parse(await readFile(configPath, 'utf8')) as { readonly nodes: readonly unknown[] };
  const editNodesFile = async (content: object): Promise<void> => {
    await Promise.all(cluster.ids.map((id) => cluster.stop(id)));
    await writeFile(configPath, JSON.stringify(content));
    await cluster.reloadMembers();
  };
  const succeed = async (...words: readonly string[]): Promise<void> => {
    const { code, stderr } = await runCommand([...words, '--config', configPath]);
    assert.equal(code, 0, stderr);
  };
  const append = (id: string, item: string): Promise<unknown> =>
    connect(`http://${formatAddress(cluster.node(id).address)}`, { timeoutMs: waitTimeoutMs }).update<string>(
      'list',
      (items = '') => items + item,
    );
  const hasLogged = async (id: string, event: string): Promise<boolean> =>
    (await readFile(join(cluster.dataDirectory(id), 'node.log'), 'utf8')).includes(event);

  await cluster.start();
  for (const id of cluster.ids) await until(() => hasLogged(id, 'evidence.restored'));
  await editNodesFile({ ...original, nodes: original.nodes.slice(0, 1), n: 1, r: 1, w: 1 });
  await cluster.start();
  await append('n1', 'a');
  const backup = join(cluster.folder, 'backup');
  await succeed('backup', backup);
  await cluster.stop('n1');
  await succeed('restore', backup, '--replace', '--data-dir', dataRoot);

  await editNodesFile(original);
  await cluster.launch('n2', 'n3');
  await append('n2', 'b');
  await cluster.launch('n1');
  await until(async () => {
    const reply = await cluster.client('n1').get('list');
    assert.ok(!hasStatus(reply, 200), `a merge has replaced 'a': ${formatStatus(reply)}`);
    return await hasLogged('n1', 'cluster-id.declined');
  });
});
