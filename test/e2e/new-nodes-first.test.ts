/** One real node becomes three, and the two empty nodes start first. */

import assert from 'node:assert/strict';
import { readFile, rename, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { test, type TestContext } from 'node:test';

import { formatAddress } from '../../src/program/address.ts';
import { TemporaryCluster } from '../../src/testing/temporary-cluster.ts';
import { extractPreviousProgram, withoutRelease } from '../support/releases/previous-release.ts';
import { withoutProgram } from '../support/skips.ts';
import { until } from '../support/wait.ts';
import { keepN1, request, withoutLineages } from './node-list-edits.ts';
import { mainPath, runCommand } from './run-command.ts';
import { runCli } from './small-region.ts';

/** Gives `older` the key `jobs:1` as a cluster of its own, run by `main`, and then starts only the other two nodes. */
async function growWithout(t: TestContext, older: string, main = mainPath): Promise<TemporaryCluster> {
  const settings = { groups: ['jobs:'], partitions: 64 };
  const cluster = await TemporaryCluster.create({ nodes: 3, settings });
  t.after(() => cluster.remove());
  const nodes = [{ id: older, addr: formatAddress(cluster.node(older).address) }];
  await writeFile(join(cluster.folder, 'one.json'), JSON.stringify({ ...settings, nodes, n: 1, r: 1, w: 1 }));
  const { code, stderr } = await runCommand(['up', '--config', 'one.json'], { cwd: cluster.folder, main });
  assert.equal(code, 0, stderr);
  await request(cluster, older, 'jobs:1', { method: 'PUT', body: 'old' });
  await cluster.stop(older);
  await cluster.launch(...cluster.ids.filter((id) => id !== older));
  return cluster;
}

test(
  'founders with a grouped write stay apart and say so, and the runbook keeps the writes of both sides',
  { skip: withoutProgram('sh') },
  async (t) => {
    const cluster = await growWithout(t, 'n1');
    await request(cluster, 'n2', 'jobs:2', { method: 'PUT', body: 'new' });
    // Not even a restore makes the founders forget that they started without n1.
    const backup = join(cluster.folder, 'backup');
    assert.doesNotMatch(await runCli(cluster, 'backup', backup), /^exit code/);
    const older = join(cluster.folder, 'older');
    await rename(cluster.dataDirectory('n1'), older);
    await cluster.kill('n2', 'n3');
    assert.match(
      await runCli(cluster, 'restore', backup, '--replace', '--data-dir', cluster.local.dataRoot),
      /restored to/,
    );
    await rm(cluster.dataDirectory('n1'), { recursive: true });
    await rename(older, cluster.dataDirectory('n1'));
    await cluster.launch('n2', 'n3');
    await cluster.launch('n1');
    for (const id of cluster.ids) {
      const path = join(cluster.dataDirectory(id), 'node.log');
      await until(async () => /lineage\.diverged.*n1 has older data/.test(await readFile(path, 'utf8')), id);
    }
    assert.match(
      await runCli(cluster, 'status'),
      /n2, n3 founded a new cluster .* older data on n1\..*#new-nodes-started-first/,
    );

    await keepN1(cluster);
    assert.equal(await request(cluster, 'n3', 'jobs:1'), 'old');
    assert.equal(await request(cluster, 'n1', 'jobs:2'), 'new');
  },
);

// n2 dials one founder, and is dialled by the other.
for (const isUpgraded of [true, false]) {
  const title = `founders with ${isUpgraded ? 'plain' : 'no'} writes fetch the data that 0.5.0 wrote, from ${isUpgraded ? 'an upgraded node' : 'that release'}`;
  test(title, { skip: withoutRelease(withoutLineages) }, async (t) => {
    const { main, folder } = await extractPreviousProgram(withoutLineages);
    const cluster = await growWithout(t, 'n2', main);
    t.after(() => rm(folder, { recursive: true, force: true }));
    if (isUpgraded) await request(cluster, 'n1', 'session', { method: 'PUT', body: 'new' });
    assert.notEqual(await request(cluster, 'n1', 'jobs:1'), 'old');
    await runCommand(['start', 'n2'], { cwd: cluster.folder, main: isUpgraded ? mainPath : main });
    await cluster.waitForPeers();
    await request(cluster, 'n1', 'jobs:2', { method: 'PUT', body: 'new' });
    assert.equal(await request(cluster, 'n3', 'jobs:1'), 'old');
    if (!isUpgraded) return;
    assert.equal(await request(cluster, 'n2', 'session'), 'new');

    await runCommand(['down'], { cwd: cluster.folder });
    const { code, stderr } = await runCommand(['up', '--config', 'one.json'], { cwd: cluster.folder });
    assert.notEqual(code, 0);
    assert.match(stderr, /no longer lists n[13], n[13], whose acknowledged writes/);
  });
}

test(
  'founders with a plain write stay apart from a node that runs 0.5.0',
  { skip: withoutRelease(withoutLineages) },
  async (t) => {
    const { main, folder } = await extractPreviousProgram(withoutLineages);
    const cluster = await growWithout(t, 'n2', main);
    t.after(() => rm(folder, { recursive: true, force: true }));
    await request(cluster, 'n1', 'session', { method: 'PUT', body: 'new' });
    await runCommand(['start', 'n2'], { cwd: cluster.folder, main });
    await until(
      async () => (await runCli(cluster, 'status')).includes('n1, n3 founded a new cluster'),
      'status',
    );
    assert.equal(await request(cluster, 'n3', 'session'), 'new');
  },
);
