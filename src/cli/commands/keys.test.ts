import assert from 'node:assert/strict';
import { test } from 'node:test';

import { runCommand } from '../../../test/e2e/run-command.ts';
import { startClientHarness } from '../../../test/support/frontends/client-harness.ts';
import { quorumNotMet } from '../../../test/support/node/intercepted-requests.ts';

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
    [['-t', 'json', ''], '', ''],
  ] as const) {
    const { stdout } = await put(['--json', ...words], input);
    assert.partialDeepStrictEqual(JSON.parse(stdout), { bytes: expected.length });
    assert.equal(await stored(), expected);
  }
});

test('an empty pipe replaces no value, unless --file names it [slow]', async (t) => {
  const { db, url } = await startClientHarness(t);
  await db.put('notes', 'old');
  for (const [words, expected] of [
    [[], [2, 'old']],
    [
      ['--file', '-'],
      [0, ''],
    ],
  ] as const) {
    const { code } = await runCommand(['put', '--addr', url, 'notes', ...words], { input: '' });
    assert.deepEqual([code, (await db.get('notes', { as: 'text' }))?.value], expected);
  }
});

test('a key that starts with -v is not taken for the version option [slow]', async (t) => {
  const { db, url } = await startClientHarness(t);
  await db.put('-v1', 'kept');
  for (const name of ['get', 'delete']) {
    const { code, stdout, stderr } = await runCommand([name, '--addr', url, '-v1']);
    assert.deepEqual([code, stdout], [2, '']);
    assert.match(stderr, /unknown option '-v1'/);
  }
  assert.equal((await runCommand(['get', '--addr', url, '--', '-v1'])).stdout, 'kept');
  assert.match((await runCommand(['get', '--version'])).stdout, /^\d+\.\d+\.\d+/);
});

test('a listed binary key needs --base64, and a literal name keeps its meaning [slow]', async (t) => {
  const { db, url } = await startClientHarness(t);
  const run = (...words: string[]): ReturnType<typeof runCommand> => runCommand([...words, '--addr', url]);
  const [name, key] = ['base64:/w==', Uint8Array.of(255)];
  await run('put', '--base64', name, 'binary');
  for (const words of [
    ['put', name, 'v'],
    ['get', name],
    ['delete', name],
    ['why', name],
    ['repair', '--key', name],
  ]) {
    const { code, stderr } = await run(...words);
    assert.equal(code, words[0] === 'get' ? 3 : 1, words.join(' '));
    assert.match(stderr, /Add --base64/);
  }
  assert.equal((await run('get', '--base64', name)).stdout, 'binary');
  await db.put(name, 'literal');
  await run('delete', name);
  assert.deepEqual([await db.command('GET', name), await db.command('GET', key)], [null, 'binary']);
  await run('delete', '--base64', name);
  await run('put', name, 'literal');
  assert.deepEqual([await db.command('GET', name), await db.command('GET', key)], ['literal', null]);
});

test('get exits with 1 only for a missing key, and with 3 if the read fails', async (t) => {
  const { db, url, node } = await startClientHarness(t);
  await db.put('limit', '5');
  const get = async (key: string): Promise<number | null> =>
    (await runCommand(['get', key, '--addr', url])).code;
  assert.deepEqual([await get('limit'), await get('other')], [0, 1]);
  node.read = () => Promise.resolve(quorumNotMet);
  assert.equal(await get('limit'), 3);
});
