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

test('a value that starts with a dash is never taken for an option that stores nothing [slow]', async (t) => {
  const { db, url } = await startClientHarness(t);
  const put = (words: readonly string[], input = ''): ReturnType<typeof runCommand> =>
    runCommand(['put', '--addr', url, 'flags', ...words], { input });
  const stored = async (): Promise<unknown> => (await db.get('flags', { as: 'text' }))?.value;
  await db.put('flags', 'old');
  for (const value of ['-trace', '-tmp/cache', '-cache', '-verbose']) {
    const { code, stderr } = await put([value]);
    assert.deepEqual([code, await stored()], [2, 'old'], value);
    assert.match(stderr, /put <key> -- <value>/);
  }
  for (const [words, input, expected] of [
    [['--', '-trace'], '', '-trace'],
    [['-tjson'], '1', '1'],
    [['-t', 'json'], '', ''],
  ] as const) {
    const { stdout } = await put(['--json', ...words], input);
    assert.partialDeepStrictEqual(JSON.parse(stdout), { bytes: expected.length });
    assert.equal(await stored(), expected);
  }
});
