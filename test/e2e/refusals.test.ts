/** Duplicate ids and addresses, unknown fields, `--id ../x` and typing mistakes are refused. */

import assert from 'node:assert/strict';
import { spawn, spawnSync, type SpawnSyncReturns } from 'node:child_process';
import { once } from 'node:events';
import { createServer } from 'node:net';
import { mkdtemp, readdir, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, before, test } from 'node:test';

import { withoutLinux } from '../support/skips.ts';
import { findFreePorts } from '../../src/server/local-cluster/free-ports.ts';
import { refusingPort } from '../support/platform/refusing-port.ts';
import { mainPath, repositoryRoot, runCommand } from './run-command.ts';

let folder = '';
before(async () => {
  folder = await mkdtemp(join(tmpdir(), 'refusals-'));
});
after(() => rm(folder, { recursive: true }));

async function nodesFile(content: object): Promise<string> {
  const path = join(folder, 'nodes.json');
  await writeFile(path, JSON.stringify(content));
  return path;
}

const three = [
  { id: 'n1', addr: '127.0.0.1:9001' },
  { id: 'n2', addr: '127.0.0.1:9002' },
  { id: 'n3', addr: '127.0.0.1:9003' },
];
const base = { nodes: three, vnodes: 64, n: 3, r: 2, w: 2 };

// nodes-file.test.ts covers the other errors in a nodes file.
test('nothing starts from a wrong nodes file', async () => {
  const config = await nodesFile({ ...base, nodes: [...three, { id: 'n1', addr: 'h:1' }] });
  const dataDir = join(folder, 'data');
  for (const command of [
    ['up', '--config', config, '--data-dir', dataDir],
    ['serve', '--id', 'n1', '--config', config, '--data-dir', dataDir],
  ]) {
    const { code, stdout, stderr } = await runCommand(command);
    assert.equal(code, 2, stderr);
    assert.match(stderr, /nodes\[3\]\.id is "n1", but must differ from nodes\[0\]\.id/);
    assert.equal(stdout, '');
  }
  assert.deepEqual(await readdir(folder), ['nodes.json']);
});

/** Each is refused by another part of the program; program.test.ts has more. */
const wrongCalls: readonly (readonly [name: string, commandLine: readonly string[], message: RegExp])[] = [
  ['an option that does not exist', ['up', '--dir', 'x'], /unknown option '--dir'/],
  ['an id that does not exist', ['serve', '--id', '../x'], /no node "\.\.\/x"/],
  ['an unknown flag without a subcommand', ['--id=n1', '--kvwal=x'], /unknown option '--kvwal/],
  ['a nodes file that does not exist', ['up', '--config', 'none.json'], /none\.json cannot be read/],
];

for (const [name, commandLine, message] of wrongCalls) {
  test(`${name} exits with code 2 and says what is wrong`, async () => {
    const { code, stderr } = await runCommand(commandLine);
    assert.match(stderr, message);
    assert.equal(code, 2);
  });
}

test('a password in another encoding is refused, and no user is added', async () => {
  const config = await nodesFile(base);
  const before = await readFile(config, 'utf8');
  const input = Buffer.from('caf\xe9\n', 'latin1');
  const { code, stderr } = await runCommand(['user', 'add', 'ops', '--admin', '--into', config], { input });
  assert.equal(stderr, 'The password cannot be read: it is not valid UTF-8; save it as UTF-8\n');
  assert.equal(code, 2);
  assert.equal(await readFile(config, 'utf8'), before);
  // The command that is printed is for the same file.
  const added = await runCommand(['user', 'add', 'ci', '--read', '', '--token', '--into', config]);
  assert.match(added.stderr, new RegExp(` user add ops --admin --into ${config}\n$`));
});

test('--flush needs write access to all keys, and is written only if it is given', async () => {
  const config = await nodesFile(base);
  const add = (...args: readonly string[]) =>
    runCommand(['user', 'add', ...args, '--token', '--into', config]);
  const refused = await add('cart', '--write', 'cart/', '--flush');
  assert.match(refused.stderr, /^--flush needs --write ""/);
  assert.equal(refused.code, 2);
  await add('app', '--write', '');
  assert.doesNotMatch(await readFile(config, 'utf8'), /flush|cart/);
  await add('cache', '--write', '', '--flush');
  assert.match(await readFile(config, 'utf8'), /"cache":.*"flush": ?true/s);
});

test('--db confines a user to the databases that it names, and is refused where it could be misread', async () => {
  const config = await nodesFile(base);
  const add = (...args: readonly string[]) =>
    runCommand(['user', 'add', 'shop', ...args, '--token', '--into', config]);
  for (const [args, message] of [
    [['--db', '0:3', '--write', ''], /^--db takes a database of the cluster/],
    [['--db', '', '--write', ''], /^--db takes a database of the cluster/],
    [['--db', '3', '--channels', ''], /^--db only confines --read and --write/],
    [['--db', '3', '--admin'], /^--db cannot confine --admin/],
    [['--db', '0', '--write', '@db3/'], /must not overlap "@db"/],
  ] as const) {
    const refused = await add(...args);
    assert.match(refused.stderr, message);
    assert.equal(refused.code, 2);
  }
  await add('--db', '3', '--db', '0', '--write', '', '--flush');
  assert.match(await readFile(config, 'utf8'), /"databases": ?\[0, ?3\]/);
  assert.match((await runCommand(['user', 'list', '--from', config])).stdout, /^shop .* yes +0 3$/m);
});

test('the exit code is the same when nobody reads the error message', async () => {
  const child = spawn(process.execPath, [mainPath, 'upp'], { stdio: 'pipe' });
  child.stderr.destroy();
  assert.deepEqual(await once(child, 'exit'), [2, null]);
});

test(
  'arguments that are not UTF-8 are refused, since two keys would be one',
  { skip: withoutLinux },
  async (context) => {
    const port = await refusingPort(context);
    const program = join(repositoryRoot, 'bin', 'mini-dynamo.mjs');
    const get = (key: string): SpawnSyncReturns<string> => {
      const script = `"$0" "$1" get "$(printf '${key}')" --addr 127.0.0.1:${port}`;
      return spawnSync('sh', ['-c', script, process.execPath, program], { encoding: 'utf8' });
    };
    const refused = get(String.raw`caf\351`);
    assert.equal(refused.status, 2);
    assert.match(refused.stderr, /^Argument 2 is not UTF-8.*--file.*--base64/s);
    assert.doesNotMatch(refused.stderr, /\uFFFD/);
    assert.match(get(String.raw`\357\277\275`).stderr, /cannot be reached/, 'that very character was typed');
  },
);

test('a file where a folder should be is reported in a sentence, and no node starts', async () => {
  const [free = 0] = await findFreePorts(1);
  const config = await nodesFile({ nodes: [{ id: 'n1', addr: `127.0.0.1:${free}` }], n: 1, r: 1, w: 1 });
  const { code, stderr } = await runCommand(['up', '--config', config, '--data-dir', config]);
  assert.equal(code, 1);
  assert.match(stderr, /^cannot .*nodes\.json.*: there is a file where a folder should be \(ENOTDIR\)\n$/);
});

test('up names the port that is taken, and starts nothing', async () => {
  const [taken = 0, free = 0] = await findFreePorts(2);
  const server = createServer();
  await new Promise<void>((resolve) => server.listen(taken, '127.0.0.1', resolve));
  try {
    const nodes = [
      { id: 'n1', addr: `127.0.0.1:${free}` },
      { id: 'n2', addr: `127.0.0.1:${taken}` },
    ];
    const config = await nodesFile({ nodes, n: 2, r: 1, w: 2 });
    const { code, stderr } = await runCommand(['up', '--config', config, '--data-dir', join(folder, 'data')]);
    assert.equal(code, 1);
    assert.match(stderr, new RegExp(`127\\.0\\.0\\.1:${taken}, the address of n2, is in use`));
    const dataDir = join(folder, 'data');
    const place = ['--config', config, '--data-dir', dataDir];
    const restarted = await runCommand(['restart', 'n2', '--rolling', ...place]);
    assert.match(
      restarted.stderr,
      new RegExp(`remaining nodes: .* restart --rolling n2 ${place.join(' ')}\n$`),
    );
    assert.deepEqual(await readdir(folder), ['nodes.json']);
  } finally {
    server.close();
  }
});

test('asking for help is not an error', async () => {
  const { code, stdout, stderr } = await runCommand(['up', '--help']);
  assert.deepEqual([code, stderr], [0, '']);
  assert.match(stdout, /^Usage: mini-dynamo up \[options\]$/m);
});
