import assert from 'node:assert/strict';
import { test } from 'node:test';

import { runCommand } from '../../../test/e2e/run-command.ts';
import { startClientHarness } from '../../../test/support/frontends/client-harness.ts';

test('put --ttl sets an expiry, and keys prints each key of a prefix on one line', async (t) => {
  const { db, url, node } = await startClientHarness(t);
  await runCommand(['put', 'session', 'ada', '--ttl', '60000', '--addr', url]);
  assert.equal((await db.get('session'))?.expiresAtMs, node.wallMs + 60_000);
  const names = Array.from({ length: 1_200 }, (_, index) => `é +{a}${index}`);
  await db.command(
    'MSET',
    ...[...names, 'é +\n', Uint8Array.of(...Buffer.from('é +'), 255)].flatMap((key) => [key, 1]),
  );
  const { code, stdout } = await runCommand(['keys', 'é +', '--addr', url]);
  assert.equal(code, 0);
  assert.deepEqual(stdout.split('\n').sort(), ['', 'base64:w6kgKwo=', 'base64:w6kgK/8=', ...names].sort());
});
