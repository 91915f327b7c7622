import assert from 'node:assert/strict';
import { test } from 'node:test';
import { runCommand } from '../../test/e2e/run-command.ts';
import { createAccess } from '../../test/support/access/known-users.ts';
import { startHarness } from '../../test/support/frontends/test-harness.ts';
import { mayReadScope } from './readable-scope.ts';
import { KeyScope, type ScopeOptions } from './redis-migration/key-scope.ts';
import { RetryingClient } from './retrying-client.ts';

const scopes: Readonly<Record<string, ScopeOptions>> = {
  whole: {},
  zero: { db: ['0'] },
  three: { db: ['0:3'] },
  both: { db: ['0', '3'] },
  prefixes: { db: ['3'], prefix: ['a:', 'b:1'] },
  internal: { prefix: ['@db0/functions'] },
};

for (const [permissions, expected] of [
  [{ read: [''] }, 'whole zero three both prefixes internal'],
  [{ read: [''], databases: [0] }, 'zero'],
  [{ write: [''], databases: [0, 3] }, 'zero three both prefixes'],
  [{ write: ['a:', 'b:'], databases: [3] }, 'prefixes'],
  [{ write: ['@db3/a:'] }, ''],
] as const) {
  test(`a user with ${JSON.stringify(permissions)} may read these scopes wholly: ${expected || 'none'}`, async (context) => {
    const { port } = await startHarness(context, { access: createAccess({ default: permissions }).access });
    using client = new RetryingClient({ host: '127.0.0.1', port });
    const readable: string[] = [];
    for (const [name, options] of Object.entries(scopes))
      if (await mayReadScope(client, KeyScope.parse(options))) readable.push(name);
    assert.equal(readable.join(' '), expected);
  });
}

test('export warns of unreadable keys only if they are in its scope [slow]', async (context) => {
  const { access } = createAccess({ default: { write: [''], databases: [0] } });
  const harness = await startHarness(context, { access });
  await harness.request('PUT', '/kv/cart', { body: 'x' });
  const run = async (...words: readonly string[]): Promise<string> =>
    (await runCommand(['export', ...words, '--addr', `127.0.0.1:${harness.port}`])).stderr;
  assert.equal(await run('--db', '0'), '1 keys exported\n');
  assert.match(await run('--db', '0', '--db', '3'), /lacks permission to read some keys/);
});
