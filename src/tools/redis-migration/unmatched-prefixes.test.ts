import assert from 'node:assert/strict';
import { test } from 'node:test';

import { runCommand } from '../../../test/e2e/run-command.ts';
import { FakePrimary } from '../../../test/support/redis/fake-primary.ts';
import { bothSides } from '../../../test/support/redis/test-follower.ts';
import { LongTask } from '../long-task.ts';
import { DatabaseClients } from './database-clients.ts';
import { KeyScope } from './key-scope.ts';
import { requireMatchingPrefixes } from './unmatched-prefixes.ts';

const host = '127.0.0.1';

test('each prefix must match a key, and a refusal names the likely cause', async (t) => {
  const source = await FakePrimary.start(t);
  await source.run('MSET', 'shop:1', '1', 'cart:1', '1', 'a*,b:1', '1');
  const check = async (prefix: readonly string[], db = ['0']): Promise<void> => {
    using server = new DatabaseClients(
      { address: { host, port: source.port } },
      KeyScope.parse({ prefix, db }),
    );
    await requireMatchingPrefixes(server, new LongTask());
  };
  await check(['shop:', 'cart:', 'a*,b']);
  await check([], ['3']);
  for (const [prefix, cause] of [
    ['shop:*', /'shop:\*' matches no key .* not a pattern: pass --prefix shop:\.\n.*--allow-empty/],
    ['s?op:', /not a pattern\.\n/],
    ['*', /not a pattern\.\n/],
    ['shop:, cart:', /pass --prefix shop: --prefix cart:\.\n/],
    ['Shop:', /spelling and case/],
  ] as const)
    await assert.rejects(check(['cart:', prefix]), cause);
  await assert.rejects(check(['shop:'], ['3']), /the database in --db/);
});

test('the plan, the copy and the comparison refuse such a prefix, unless it is allowed [slow]', async (t) => {
  const [source, cluster] = await bothSides(t);
  const args = ['follow', `${host}:${source.port}`, '--addr', `${host}:${cluster.port}`, '--prefix', 'shop:'];
  for (const option of ['--plan', '--delete', '--check']) {
    const { code, stderr } = await runCommand([...args, option]);
    assert.deepEqual([code, /add (--[\w-]+)/.exec(stderr)?.[1]], [2, '--allow-empty']);
  }
  assert.equal((await runCommand([...args, '--check', '--allow-empty'])).code, 0);
});
