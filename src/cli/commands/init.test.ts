import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';

import { temporaryFolder } from '../../../test/support/frontends/stored-node.ts';
import { withoutPosix, withoutProgram } from '../../../test/support/skips.ts';
import { readNodesFile } from '../../config/nodes-file.ts';
import { mainPath } from '../../program/process-flags.ts';

const skip = withoutPosix || withoutProgram('openssl');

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
