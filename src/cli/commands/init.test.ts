import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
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
