/** Commands against a standalone node, which reports the address that it binds. */

import assert from 'node:assert/strict';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';

import { checkReadiness } from '../../src/program/api-client/health-check.ts';
import { findFreePorts } from '../../src/server/local-cluster/free-ports.ts';
import { runCommand } from './run-command.ts';
import { ServeProcess } from './serve-process.ts';

test('members, status and backup work on a standalone node with a wildcard address [slow]', async (t) => {
  const cwd = await mkdtemp(join(tmpdir(), 'mini-dynamo-wildcard-'));
  const [port = 0] = await findFreePorts(1);
  const node = new ServeProcess(['serve', '--listen', `0.0.0.0:${port}`], {
    cwd,
    env: { MINI_DYNAMO_TRUSTED_NETWORK: 'true' },
  });
  t.after(async () => {
    await node.end('SIGKILL');
    await rm(cwd, { recursive: true });
  });
  await node.waitUntil(async () => (await checkReadiness({ host: '127.0.0.1', port })).kind === 'ok');
  const addr = `127.0.0.1:${port}`;
  await writeFile(join(cwd, 'nodes.json'), JSON.stringify({ nodes: [{ id: 'n1', addr }], n: 1, r: 1, w: 1 }));
  for (const words of [['members', '--addr', addr], ['status'], ['backup', 'saved']]) {
    const { code, stdout, stderr } = await runCommand([...words, '--json'], { cwd });
    assert.equal(code, 0, stderr);
    assert.match(stdout, /"id": "n1"/);
  }
});
