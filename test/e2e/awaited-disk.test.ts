/** A removed node returns under its name on an empty disk, as a pod does. Each refusal must show its way out. */

import assert from 'node:assert/strict';
import { rm } from 'node:fs/promises';
import { test } from 'node:test';

import { TemporaryCluster } from '../../src/testing/temporary-cluster.ts';
import { eventually } from '../support/wait.ts';
import { runCommand } from './run-command.ts';

test('an empty disk is refused from the plan of its removal on, until the operator gives up the former disk', async (context) => {
  const cluster = await TemporaryCluster.create({ nodes: 3 });
  context.after(() => cluster.remove());
  await cluster.start();
  const location = ['--config', cluster.local.configPath, '--data-dir', cluster.local.dataRoot];
  const expectOutput = async (line: string, pattern: RegExp): Promise<RegExpExecArray> => {
    const { stdout, stderr } = await runCommand([...line.split(' '), ...location]);
    return pattern.exec(stdout + stderr) ?? assert.fail(`${line}: ${stdout}${stderr}`);
  };
  const loseDisk = async (): Promise<void> => {
    await cluster.kill('n3');
    await rm(cluster.dataDirectory('n3'), { recursive: true });
  };

  await loseDisk();
  const [, version] = await eventually(() => expectOutput('remove n3', /To apply it: .* apply (\d+)/));
  await cluster.launch('n3');
  await eventually(() => expectOutput('logs n3', /n3 has an empty disk, but is being removed/));
  await eventually(() =>
    expectOutput('status', /n3 has an empty disk, which the other nodes refuse.* cancel/),
  );

  await loseDisk();
  await expectOutput(`apply ${version}`, /Done/);
  await expectOutput('start n3 --join', /n3 was removed, and the cluster waits for its data/);
  await expectOutput('remove n3', /^The cluster no longer waits for the data of n3\./);
  await expectOutput('start n3 --join', /started/);
});
