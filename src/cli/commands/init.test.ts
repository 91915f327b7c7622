import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { globSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';

import { temporaryFolder } from '../../../test/support/frontends/stored-node.ts';
import { systemOnly, withoutPosix } from '../../../test/support/skips.ts';
import { readNodesFile } from '../../config/nodes-file.ts';
import { mainPath } from '../../program/process-flags.ts';

const skip = withoutPosix || systemOnly;

test(
  'init gives its unordered prefixes to every machine, refuses the empty one, and has none by default',
  { skip },
  async (context) => {
    const cwd = await temporaryFolder(context);
    const init = (...args: string[]): string =>
      String(spawnSync(process.execPath, [mainPath(), 'init', ...args], { cwd }).stderr);
    const readPrefixes = async (folder: string): Promise<readonly string[]> =>
      (await readNodesFile(join(cwd, folder, 'nodes.json'))).redisUnordered;
    assert.match(
      init('shop', 'a=10.0.0.1', '--redis-unordered', ''),
      /empty prefix .* never for locks or queues/,
    );
    init('shop', 'a=10.0.0.1', '--redis-unordered', 'rl:*, cache:', '--redis-unordered', 'page:');
    init('shop', '--add', 'b=10.0.0.2');
    for (const folder of ['shop/a', 'shop/b'])
      assert.deepEqual(await readPrefixes(folder), ['rl:', 'cache:', 'page:']);
    init('plain', 'a=10.0.0.1');
    assert.deepEqual(await readPrefixes('plain/a'), []);
  },
);

test(
  'init gives app only the permission that is asked for, also on a machine that is added',
  { skip },
  async (context) => {
    const cwd = await temporaryFolder(context);
    const init = (...args: string[]): number | null =>
      spawnSync(process.execPath, [mainPath(), 'init', ...args], { cwd }).status;
    for (const permission of ['flush', 'monitor']) {
      init(permission, 'a=10.0.0.1', `--app-${permission}`);
      assert.equal(init(permission, '--add', 'b=10.0.0.2', `--app-${permission}`), 2);
      init(permission, '--add', 'b=10.0.0.2');
      const folder = join(cwd, permission, 'b');
      const { app } = JSON.parse(readFileSync(join(folder, 'users.json'), 'utf8')) as {
        readonly app: object;
      };
      assert.deepEqual(Object.keys(app), ['token', 'write', 'channels', permission]);
      assert.equal((await readNodesFile(join(folder, 'nodes.json'))).redisFlush, permission === 'flush');
    }
  },
);

test(
  'init --scripts replaces only outdated scripts, and keeps their machines and the former files',
  { skip },
  async (context) => {
    const cwd = await temporaryFolder(context);
    const init = (...args: string[]): string => {
      const { stdout, stderr } = spawnSync(process.execPath, [mainPath(), 'init', ...args], {
        cwd,
        encoding: 'utf8',
      });
      return stdout + stderr;
    };
    const read = (path: string): string => readFileSync(join(cwd, path), 'utf8');
    assert.match(init('.', '--scripts'), /specify the folder that init created/);
    init('.', '--name', 'shop', 'a=10.0.0.1', 'b=db.example.org');
    assert.match(
      init('.', '--add', 'c=10.0.0.3'),
      /:\n\n {2}sh install-all\.sh mini-dynamo\.tgz c=10\.0\.0\.3\n/,
    );
    assert.equal(init('.', '--scripts'), 'The scripts are up to date.\n');
    const scripts = ['a/install.sh', 'b/install.sh', 'c/install.sh', 'install-all.sh', 'install-proxy.sh'];
    const current = scripts.map(read);
    const older = '# older\r\ninstall_machine a 10.0.0.1\r\ninstall_machine b db.example.org\r\n';
    for (const path of [...scripts, 'a/mini-dynamo.service']) writeFileSync(join(cwd, path), older);
    assert.match(init('.', '--renew', 'c'), /\n {2}sh install-all\.sh c=10\.0\.0\.3\n/);
    assert.match(init('.', '--scripts'), new RegExp(`^Updated ${scripts.join(', ')}\\. `));
    assert.deepEqual(scripts.map(read), current);
    assert.equal(read('a/mini-dynamo.service'), older);
    assert.deepEqual(
      globSync('retired.*/**/*.sh', { cwd }).map(read),
      scripts.map(() => older),
    );
  },
);
