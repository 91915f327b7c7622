import assert from 'node:assert/strict';
import { test } from 'node:test';
import { runCommand } from '../../test/e2e/run-command.ts';
import { createAccess } from '../../test/support/access/known-users.ts';
import { backUpNodes, startStoredNode, temporaryFolder } from '../../test/support/frontends/stored-node.ts';
import { startHarness } from '../../test/support/frontends/test-harness.ts';
import { startRedisHarness } from '../../test/support/redis/test-harness.ts';
import { BackupSnapshots } from '../platform/disk/backup-snapshots.ts';
import { clientLimits } from '../serving/client-limits.ts';
import { RetryingClient } from '../tools/retrying-client.ts';

test('the log names the user who changes or copies the whole store, and no key', async (context) => {
  const { access, logged } = createAccess({ ops: { isAdmin: true } });
  const harness = await startHarness(context, { access });
  const headers = { Authorization: 'Bearer ops-token' };
  const post = async (path: string, body: object): Promise<void> => {
    await harness.request('POST', path, { headers, body: JSON.stringify(body) });
  };
  await post('/debug/compact', {});
  await post('/debug/repair', { key: 'secret' });
  await post('/cluster/wishes', { wishes: [{ id: 'n2', go: 'leave' }] });
  await harness.request('GET', '/cluster', { headers });
  assert.deepEqual(logged, [
    'operator.asked ops asked for POST /debug/compact {"address":"127.0.0.1"}',
    'operator.asked ops asked for POST /debug/repair {"address":"127.0.0.1"}',
    'operator.asked ops asked for POST /cluster/wishes {"wishes":[{"id":"n2","go":"leave"}]} {"address":"127.0.0.1"}',
  ]);
});

test('a backup that waits for a slow node does not use up the entries of its user', async (context) => {
  const { access, logged } = createAccess({ default: { isAdmin: true } });
  const backupSnapshots = new BackupSnapshots(await temporaryFolder(context));
  const harness = await startHarness(context, { access, backupSnapshots });
  const polls = Array<string>(clientLimits.auditEntriesMax).fill('meet');
  for (const to of [...polls, 'hold', 'release']) {
    const { status } = await harness.request('POST', '/debug/backup/moment', {
      body: JSON.stringify({ to }),
    });
    assert.equal(status, 200);
  }
  await harness.request('POST', '/debug/compact', { body: '{}' });
  assert.deepEqual(
    logged.map((line) => /asked for POST (\S+)/.exec(line)?.[1]),
    ['/debug/backup/moment', '/debug/backup/moment', '/debug/compact'],
  );
});

test('deletes over HTTP count as a bulk delete on every route, unless they are refused', async (context) => {
  const { access, logged } = createAccess({ shop: { databases: [3], write: [''] } });
  const redis = await startRedisHarness(context, { access });
  const harness = await startHarness(context, { access, node: redis.node, redis: redis.frontend.gateway });
  const send = (method: string, path: string, body?: object): Promise<unknown> =>
    harness.request(method, path, {
      headers: { Authorization: 'Bearer shop-token' },
      ...(body && { body: JSON.stringify(body) }),
    });
  const listKeys = (prefix: string, length: number): string[] =>
    Array.from({ length }, (_, index) => `${prefix}secret${index}`);
  const listEntries = (): string[] => logged.filter((line) => line.startsWith('operator.asked'));
  await send('DELETE', '/kv/@db4/secret');
  await send('POST', '/keys', { changes: listKeys('@db4/', 100).map((key) => ({ key, delete: true })) });
  await send('POST', '/keys', {
    changes: [
      ...listKeys('@db3/a', 33).map((key) => ({ key, delete: true })),
      { key: '@db3/kept', value: 'x' },
    ],
    operations: [{ command: ['del', ...listKeys('@db3/b', 33)] }],
  });
  await send('POST', '/commands', { commands: [['DEL', ...listKeys('@db3/c', 33)]] });
  assert.deepEqual(listEntries(), []);
  await send('DELETE', '/kv/@db3/secret');
  assert.deepEqual(listEntries(), [
    'operator.asked shop asked for a bulk delete of at least 100 keys in database 3 {"address":"127.0.0.1","since":"2027-01-15T08:00:00.000Z"}',
  ]);
});

test('a tool announces itself and its databases, and cannot put other text into the log', async (context) => {
  const { access, logged } = createAccess({ default: { write: [''] } });
  const harness = await startHarness(context, { access });
  using client = new RetryingClient({ host: '127.0.0.1', port: harness.port });
  await client.announce('restore', {
    overwrite: true,
    db: ['0:3', '13'],
    prefix: ['secret'],
    key: ['secret'],
  });
  for (const text of ['secret', 'export --prefix secret'])
    assert.equal((await harness.request('GET', '/user', { headers: { 'X-Tool': text } })).status, 200);
  assert.deepEqual(logged, [
    'operator.asked default asked for mini-dynamo restore --overwrite --db 3 --db 13 --prefix --key {"address":"127.0.0.1"}',
  ]);
});

test('export, import and restore each leave an entry [slow]', async (context) => {
  const { access, logged } = createAccess({ default: { isAdmin: true } });
  const { port } = await startHarness(context, { access });
  const folder = await temporaryFolder(context);
  const { backup } = await backUpNodes(folder, [await startStoredNode(context, { id: 'n1', folder })]);
  for (const words of [
    ['export', '--db', '3'],
    ['import'],
    ['restore', backup, '--merge', '--partial', '--overwrite'],
  ])
    await runCommand([...words, '--addr', `127.0.0.1:${port}`], { input: '' });
  assert.deepEqual(
    logged.map((line) => /asked for mini-dynamo (.*) \{/.exec(line)?.[1]),
    ['export --db 3', 'import', 'restore --overwrite'],
  );
});
