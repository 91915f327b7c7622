/**
 * Nodes of the last release are replaced one by one while clients continue: a member joins in the middle, one node goes back to the
 * earlier release, and then all get the current one. Only then does the compatibility level rise, and the earlier release is refused.
 */

import assert from 'node:assert/strict';
import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import { test, type TestContext } from 'node:test';

import { hasStatus, formatStatus } from '../../src/program/api-client/key-client.ts';
import { TemporaryCluster } from '../../src/testing/temporary-cluster.ts';
import { extractPreviousProgram, withoutRelease } from '../support/releases/previous-release.ts';
import { lastRelease, lastReleaseWithSides } from '../support/releases/release-list.ts';
import { until } from '../support/wait.ts';
import { BusyClients, siblingPrefix } from './busy-clients.ts';
import { clusterPage, isAtLatestLevel } from './placement-check.ts';
import { listFolderContent } from './folder-content.ts';
import { mainPath, repositoryRoot, runCommand } from './run-command.ts';
import { serveArgs } from './serve-process.ts';
import { moderateTiming, waitTimeoutMs } from './wait-timeout.ts';

const patiently = ['--wait', String(waitTimeoutMs / 1000)];

test(
  'clients continue while nodes of the last release are upgraded one by one, and one is rolled back',
  { skip: withoutRelease(lastRelease) },
  upgrade,
);

for (const [name, release, upgradeMode] of [
  ['0.12.0', lastRelease, 'manual'],
  ['0.11.0', lastReleaseWithSides, 'automatic'],
] as const) {
  test(
    `a rolling upgrade of ${name} from level 6 is refused without changing the data, and the remedy that it names works`,
    { skip: withoutRelease(release) },
    async (t) => {
      const { main: former, folder } = await extractPreviousProgram(release);
      t.after(() => rm(folder, { recursive: true, force: true }));
      const fixture = (file: string): string => join(repositoryRoot, 'test/fixtures/peer-tls', file);
      const peerTls = { ca: fixture('ca.crt'), cert: fixture('{id}.crt'), key: fixture('{id}.key') };
      const settings = { timing: moderateTiming, upgrade: upgradeMode, peerTls };
      const cluster = await TemporaryCluster.create({ nodes: 3, settings });
      t.after(() => cluster.remove());
      const run = createRunner(cluster);
      await run(former, 'up', ...patiently);
      await cluster.waitUntilSettled();
      assert.equal((await clusterPage(cluster.client('n2'))).level, 6);
      assert.ok(hasStatus(await cluster.client('n1').put('invoice', '7000'), 204));

      assert.equal(await cluster.stop('n1'), 'stopped');
      const before = await listFolderContent(cluster.dataDirectory('n1'));
      const { code, stderr } = await runCommand(serveArgs(cluster, 'n1'));
      assert.equal(code, 2);
      assert.match(stderr, /still runs on n2, n3\. .*"mini-dynamo upgrade".* stop all nodes/);
      assert.deepEqual(await listFolderContent(cluster.dataDirectory('n1')), before);

      await run(former, 'start', 'n1', ...patiently);
      if (release === lastRelease) {
        await cluster.waitUntilSettled();
        await run(former, 'upgrade');
        await until(async () => (await clusterPage(cluster.client('n1'))).level === lastRelease.level);
        await run(mainPath, 'restart', 'n1', '--rolling');
      } else {
        await run(former, 'down');
        await run(mainPath, 'up', ...patiently);
      }
      await cluster.waitUntilSettled();
      const reply = await cluster.client('n1').get('invoice');
      assert.ok(hasStatus(reply, 200), formatStatus(reply));
      assert.equal(Buffer.from(reply.body).toString(), '7000');
    },
  );
}

/** Returns a function that runs a command of the program `main` on the cluster, and expects it to succeed. */
function createRunner({ local }: TemporaryCluster): (main: string, ...words: string[]) => Promise<void> {
  const location = ['--config', local.configPath, '--data-dir', local.dataRoot];
  return async (main, ...words) => {
    const { code, stdout, stderr } = await runCommand([...words, ...location], { main });
    assert.equal(code, 0, `${words.join(' ')}: ${stdout}${stderr}`);
  };
}

async function upgrade(t: TestContext): Promise<void> {
  const { main: former, folder } = await extractPreviousProgram(lastRelease);
  t.after(() => rm(folder, { recursive: true, force: true }));
  // Under sloppy quorums a read may miss a write whose hint is in flight.
  const settings = {
    quorumMode: 'strict',
    siblings: [siblingPrefix],
    timing: moderateTiming,
    groups: ['{}'],
  };
  const cluster = await TemporaryCluster.create({ nodes: 3, settings });
  t.after(() => cluster.remove());
  const run = createRunner(cluster);

  await run(former, 'up', ...patiently);
  await cluster.waitUntilSettled();
  const node = cluster.client('n2');
  const ports = cluster.nodes.map(({ address }) => address.port);
  const clients = await BusyClients.start(ports);
  t.after(() => clients.close());
  await clients.goOn();
  await run(mainPath, 'restart', 'n1', '--rolling');
  await clients.goOn();

  await run(mainPath, 'start', 'n4', '--join', ...patiently);
  const { version } = await clusterPage(node);
  const reply = await node.request('POST', '/cluster/apply', Buffer.from(JSON.stringify({ version })));
  assert.ok(hasStatus(reply, 202), formatStatus(reply));
  const hasJoined = async (): Promise<boolean> => {
    const { changing, members } = await clusterPage(node);
    return !changing && members.every(({ owns }) => owns > 0);
  };
  await until(hasJoined, 'n4 owns nothing');
  await cluster.reloadMembers();

  await run(mainPath, 'restart', 'n2', '--rolling');
  await clients.goOn();
  await run(former, 'restart', 'n1', '--rolling');
  await clients.goOn();
  const change = ['settings', '--siblings', `${siblingPrefix},more/`];
  assert.equal((await clusterPage(node)).level, lastRelease.level);
  await run(mainPath, 'restart', 'n1', 'n3', '--rolling');
  await until(() => isAtLatestLevel(node), 'all nodes are upgraded, and the level does not rise');
  await run(mainPath, ...change);
  // The admin machine may be upgraded last.
  await run(former, 'status');
  await clients.goOn();
  await clients.end();

  assert.equal(await cluster.stop('n1'), 'stopped');
  const data = cluster.dataDirectory('n1');
  const before = await listFolderContent(data);
  const { code, stderr } = await runCommand(serveArgs(cluster, 'n1'), { main: former });
  assert.notEqual(code, 0);
  assert.match(stderr, /newer version has written .*nothing was changed|format \d+.*start a newer one/);
  assert.deepEqual(await listFolderContent(data), before);
}
