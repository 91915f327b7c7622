/** What `status` and `settings` say about caches that their size limits do not bound. */

import assert from 'node:assert/strict';
import { test } from 'node:test';

import { TemporaryCluster } from '../../src/testing/temporary-cluster.ts';
import { until } from '../support/wait.ts';
import { runCommand, type CommandResult } from './run-command.ts';
import { patientTiming } from './wait-timeout.ts';

test('status names each cache that cannot evict its keys, and settings refuses one that never could', async (context) => {
  const caches = { '{user': '1 MB', 'product:': '1 MB', 'page:': '1 MB' };
  const settings = { caches, groups: ['{}'], timing: patientTiming };
  const cluster = await TemporaryCluster.create({ nodes: 3, settings });
  context.after(() => cluster.remove());
  await cluster.start();
  const run = (...args: readonly string[]): Promise<CommandResult> =>
    runCommand([...args, '--config', cluster.local.configPath]);
  for (const key of ['product:{"id":7}', 'page:7']) assert.equal((await run('put', key, 'x')).code, 0);

  let warnings: readonly string[] = [];
  await until(async () => {
    warnings = (await run('status')).stdout.match(/The cache .*/g) ?? [];
    return warnings.length >= 2;
  }, 'status names two caches');
  assert.match(
    warnings.join('\n'),
    /^The cache "\{user" evicts nothing.*\nThe cache "product:" has keys with a \{tag\}.*$/,
  );

  const refused = await run('settings', '--caches', '{shop}:page:=1MB');
  assert.notEqual(refused.code, 0);
  assert.match(refused.stderr, /"\{shop\}:page:" can evict nothing/);
});
