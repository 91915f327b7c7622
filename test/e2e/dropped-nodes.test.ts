/** Three real nodes become one by an edit of the nodes file, and then three again with their old disks. */

import assert from 'node:assert/strict';
import { readFile, rm, writeFile } from 'node:fs/promises';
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

const settings = { groups: ['jobs:'], partitions: 4_096 };

async function up(cluster: TemporaryCluster, args: readonly string[], main = mainPath): Promise<void> {
  const { code, stderr } = await runCommand(['up', ...args], { cwd: cluster.folder, main });
  assert.equal(code, 0, stderr);
}

async function bootstrap(cluster: TemporaryCluster, main = mainPath): Promise<void> {
  await up(cluster, [], main);
  // A restart would finish an interrupted agreement on the cluster id, and that record lists all three nodes.
  await cluster.waitUntilSettled();
}

async function write(cluster: TemporaryCluster, id: string, key: string): Promise<void> {
  await request(cluster, id, key, { method: 'PUT', body: `by ${id}` });
}

async function createCluster(t: TestContext, main = mainPath): Promise<TemporaryCluster> {
  const cluster = await TemporaryCluster.create({ nodes: 3, settings });
  t.after(() => cluster.remove());
  await bootstrap(cluster, main);
  await write(cluster, 'n1', 'jobs:1?w=3');
  return cluster;
}

/** Runs `id` alone, writes to a key group, and starts all nodes again. */
async function shrinkAndGrow(cluster: TemporaryCluster, id: string): Promise<void> {
  const nodes = [{ id, addr: formatAddress(cluster.node(id).address) }];
  await writeFile(join(cluster.folder, 'one.json'), JSON.stringify({ ...settings, nodes, n: 1, r: 1, w: 1 }));
  await runCommand(['down'], { cwd: cluster.folder });
  await up(cluster, ['--config', 'one.json']);
  await write(cluster, id, 'jobs:alone');
  await cluster.stop(id);
  await cluster.launch(...cluster.ids);
}

// n2 dials one dropped node, and is dialled by the other.
test(
  'nodes that 0.5.0 left in sync rejoin with their old disks',
  { skip: withoutRelease(withoutLineages) },
  async (t) => {
    const { main, folder } = await extractPreviousProgram(withoutLineages);
    const cluster = await createCluster(t, main);
    t.after(() => rm(folder, { recursive: true, force: true }));
    await shrinkAndGrow(cluster, 'n2');
    await cluster.waitForPeers();
    assert.equal(await request(cluster, 'n1', 'jobs:alone'), 'by n2');
    assert.equal(await request(cluster, 'n3', 'jobs:1'), 'by n1');
  },
);

test(
  'nodes with an update that the remaining node lacks stay apart and say so, and the runbook keeps the writes of both sides',
  { skip: withoutProgram('sh') },
  async (t) => {
    const cluster = await createCluster(t);
    await cluster.kill('n1');
    await write(cluster, 'n2', 'jobs:2');
    await shrinkAndGrow(cluster, 'n1');
    for (const id of ['n2', 'n3']) {
      const path = join(cluster.dataDirectory(id), 'node.log');
      await until(async () => /dropped-node\.diverged.*of n1/.test(await readFile(path, 'utf8')), id);
    }
    assert.match(
      await runCli(cluster, 'status'),
      /n1 ran with a nodes file without n2, n3\..*#when-dropped-nodes-return/,
    );
    await keepN1(cluster);
    assert.equal(await request(cluster, 'n3', 'jobs:alone'), 'by n1');
    assert.equal(await request(cluster, 'n1', 'jobs:2'), 'by n2');
  },
);

test(
  'the runbook keeps the writes of a side that lacks the quorum for an export',
  { skip: withoutProgram('sh') },
  async (t) => {
    const options = { groups: ['jobs:'], partitions: 16 };
    const cluster = await TemporaryCluster.create({ nodes: 5, settings: options });
    t.after(() => cluster.remove());
    const kept = ['n1', 'n4', 'n5'];
    await bootstrap(cluster);
    await write(cluster, 'n1', 'jobs:1?w=3');
    await cluster.kill(...kept);
    const keys = ['a', 'b', 'c', 'd', 'e', 'f', 'late:1'];
    for (const key of keys) await write(cluster, 'n2', key);
    await runCommand(['down'], { cwd: cluster.folder });

    // A new key group could hide the plain writes of n2 and n3, so they stay apart.
    const nodes = kept.map((id) => ({ id, addr: formatAddress(cluster.node(id).address) }));
    await writeFile(join(cluster.folder, 'three.json'), JSON.stringify({ ...options, nodes }));
    await up(cluster, ['--config', 'three.json']);
    const settingsArgs = ['settings', '--groups', 'jobs:,late:', '--config', 'three.json'];
    const { code, stderr } = await runCommand(settingsArgs, { cwd: cluster.folder });
    assert.equal(code, 0, stderr);
    await write(cluster, 'n1', 'kept');
    await runCommand(['down', '--config', 'three.json'], { cwd: cluster.folder });
    await cluster.launch(...cluster.ids);
    await until(async () => /without n2, n3\./.test(await runCli(cluster, 'status')), 'status');

    await keepN1(cluster);
    for (const key of keys) assert.equal(await request(cluster, 'n4', key), 'by n2');
    for (const key of ['jobs:1', 'kept']) assert.equal(await request(cluster, 'n2', key), 'by n1');
  },
);

test('a single dropped node keeps a write with w=1 that the floor has passed, and a backup of it brings the write back', async (t) => {
  const fastFloors = { partitions: 64, timing: { floorMs: 300, floorLagMs: 1_000, requestTimeoutMs: 1_000 } };
  const cluster = await TemporaryCluster.create({ nodes: 3, settings: fastFloors });
  t.after(() => cluster.remove());
  const addressOf = (id: string): string => formatAddress(cluster.node(id).address);
  const run = async (...args: readonly string[]): Promise<void> => {
    const { code, stderr } = await runCommand(args, { cwd: cluster.folder });
    assert.equal(code, 0, stderr);
  };
  await bootstrap(cluster);
  await cluster.kill('n1', 'n2');
  await write(cluster, 'n3', 'only?w=1');
  await run('down');
  const droppedAtMs = Date.now();

  const nodes = ['n1', 'n2'].map((id) => ({ id, addr: addressOf(id) }));
  await writeFile(join(cluster.folder, 'two.json'), JSON.stringify({ ...fastFloors, nodes, n: 2 }));
  await run('up', '--config', 'two.json');
  await until(async () => {
    const status = await (await fetch(`http://${addressOf('n1')}/debug/persist`)).text();
    return Number(/"floor_min_ms":\s*(\d+)/.exec(status)?.[1]) > droppedAtMs;
  }, 'the floor');
  await run('down', '--config', 'two.json');
  await cluster.launch(...cluster.ids);
  const logPath = join(cluster.dataDirectory('n3'), 'node.log');
  await until(async () => (await readFile(logPath, 'utf8')).includes('dropped-node.diverged'), 'n3');

  await run('backup', 'n3-backup', '--node', 'n3', '--addr', addressOf('n3'));
  await run('restore', 'n3-backup', '--merge', '--partial', '--addr', addressOf('n1'));
  assert.equal(await request(cluster, 'n2', 'only'), 'by n3');
});
