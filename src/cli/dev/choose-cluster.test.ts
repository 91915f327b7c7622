import assert from 'node:assert/strict';
import { chown, mkdir, readdir, readFile, realpath, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { test, type TestContext } from 'node:test';

import { temporaryFolder } from '../../../test/support/frontends/stored-node.ts';
import { startHarness } from '../../../test/support/frontends/test-harness.ts';
import { unsupported } from '../../../test/support/skips.ts';
import { findFreePorts } from '../../server/local-cluster/free-ports.ts';
import { writePidFile } from '../../server/pid-file.ts';
import { inspectCommand } from '../options/inspect-command.ts';
import { chooseDev } from './choose-cluster.ts';
import { registerDev, type DevCluster } from './dev-registry.ts';

const address = { host: '127.0.0.1', port: 1 };

interface Fixture {
  readonly temporary: string;
  /** Registers this process as a `dev`. */
  readonly register: (fields?: Partial<DevCluster>) => Promise<() => Promise<void>>;
  /** Returns which cluster a command with these options chooses, followed by what it says. */
  readonly choose: (words?: readonly string[], options?: Parameters<typeof chooseDev>[1]) => Promise<string>;
}

/** Moves this process into an empty project, with its own temporary folder. */
async function setUp(t: TestContext): Promise<Fixture> {
  const [folderBefore, environmentBefore] = [process.cwd(), { ...process.env }];
  t.after(() => {
    process.chdir(folderBefore);
    for (const name of ['TMPDIR', 'TEMP']) {
      if (name in environmentBefore) process.env[name] = environmentBefore[name];
      else Reflect.deleteProperty(process.env, name);
    }
  });
  const [project, temporary] = [await realpath(await temporaryFolder(t)), await temporaryFolder(t)];
  process.chdir(project);
  Object.assign(process.env, { TMPDIR: temporary, TEMP: temporary });
  const cluster = { workingFolder: project, folder: temporary, keepsData: false };
  return {
    temporary,
    register: (fields) => registerDev({ ...cluster, nodes: [{ id: 'n1', port: 1 }], ...fields }),
    choose: async (words = [], options) => {
      const command = inspectCommand('status').parse(words, { from: 'user' });
      const write = t.mock.method(process.stderr, 'write', () => true);
      const dev = await chooseDev(command, options).finally(() => write.mock.restore());
      const said = write.mock.calls.map((call) => String(call.arguments[0])).join('');
      return `${dev === undefined ? 'file' : 'dev'}: ${said}`;
    },
  };
}

test('commands choose the only dev of their folder, unless an option names a cluster', async (t) => {
  const { register, choose } = await setUp(t);
  await register({ workingFolder: join(process.cwd(), 'other') });
  assert.equal(await choose(), 'file: ');
  await register();
  assert.equal(await choose(), `dev: Using the dev cluster (pid ${process.pid}).\n`);
  for (const option of ['--config=nodes.json', '--data-dir=data', '--addr=127.0.0.1:1'])
    assert.equal(await choose([option]), 'file: ');
  const unregister = await register();
  assert.match(await choose(), /^file: .*because 2 dev clusters run in this folder\.\n(.*--config .*\n){2}$/);
  await unregister();
  assert.match(await choose(), /^dev/);
});

for (const [folder, fileName] of [
  ['data/n7', 'node.pid'],
  ['data/n1', 'workers.pid'],
  ['data/standalone/n1', 'node.pid'],
] as const) {
  test(`a running node with ${folder}/${fileName} takes precedence over dev`, async (t) => {
    const { register, choose } = await setUp(t);
    await register();
    await mkdir(folder, { recursive: true });
    await writeFile('data/customers.csv', '');
    assert.match(await choose(), /^dev/);
    await writePidFile(folder, address, fileName);
    assert.match(await choose(), /^file: .*because a node of \.\/data is running/);
  });
}

for (const path of ['data/a/node-state.json', 'data/n1/node.log', 'data/standalone/n1/node-state.json']) {
  test(`a stopped node with ${path} keeps down from deleting the data of dev`, async (t) => {
    const { register, choose } = await setUp(t);
    const unregister = await register();
    await mkdir('data/uploads', { recursive: true });
    assert.match(await choose([], { endsDev: true }), /^dev/);
    await mkdir(path, { recursive: true });
    assert.match(await choose([], { endsDev: true }), /^file: .*holds a node\.\n.*Ctrl\+C.* kill \d+\n$/);
    assert.match(await choose(), /^dev/);
    await unregister();
    await register({ keepsData: true });
    assert.match(await choose([], { endsDev: true }), /^dev/);
  });
}

test("another program's logs in ./data are no node, even beside a foreign nodes.json", async (t) => {
  const { register, choose } = await setUp(t);
  await register();
  for (const path of ['data/postgres/log', 'data/n1/log', 'data/web']) await mkdir(path, { recursive: true });
  await writeFile('data/web/node.log', 'listening\n');
  assert.match(await choose([], { endsDev: true }), /^dev/);
  await writeFile('nodes.json', '["web"]');
  assert.match(await choose([], { endsDev: true }), /^dev/);
});

test('the nodes that dev keeps in ./data are its own', async (t) => {
  const { register, choose } = await setUp(t);
  await register({ folder: process.cwd(), keepsData: true });
  await writePidFile('data/n1', address);
  assert.match(await choose(), /^dev/);
});

test('status follows a nodes.json whose nodes are on other machines, or run without dev', async (t) => {
  const { register, choose } = await setUp(t);
  const [devNode, otherNode] = [await startHarness(t), await startHarness(t)];
  const [freePort] = await findFreePorts(1);
  await register({ nodes: [{ id: 'n1', port: devNode.port }] });
  for (const [addr, expected] of [
    ['store-1.invalid:9001', /^file: .*because its nodes are elsewhere/],
    [`127.0.0.1:${otherNode.port}`, /^file/],
    [`127.0.0.1:${devNode.port}`, /^dev/],
    [`127.0.0.1:${freePort}`, /^dev/],
  ] as const) {
    await writeFile('nodes.json', JSON.stringify({ nodes: [{ id: 'n1', addr }], n: 1, r: 1, w: 1 }));
    assert.match(await choose([], { followsNodesFile: true }), expected, addr);
    assert.match(await choose(), /^dev/);
  }
});

test('the entry of a dev whose pid was reused is removed, and one being written is spared', async (t) => {
  const { temporary, register, choose } = await setUp(t);
  await register();
  const [entry = ''] = await readdir(temporary);
  const path = join(temporary, entry, 'node.pid');
  const pidFile = JSON.parse(await readFile(path, 'utf8')) as object;
  await writeFile(path, JSON.stringify({ ...pidFile, startTime: '1' }));
  await mkdir(join(temporary, `${entry}-new`));
  assert.equal(await choose(), 'file: ');
  assert.deepEqual(await readdir(temporary), [`${entry}-new`]);
});

const withoutRoot = process.getuid?.() !== 0 && unsupported('only root can give a folder to another user');

test('the dev of another user is ignored', { skip: withoutRoot }, async (t) => {
  const { temporary, register, choose } = await setUp(t);
  await register();
  const [entry = ''] = await readdir(temporary);
  await chown(join(temporary, entry), 1, 1);
  assert.equal(await choose(), 'file: ');
});
