/** Runs install scripts as the root of a mount namespace, whose `/usr/local` and `/opt` are empty and vanish afterwards. */

import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { join } from 'node:path';
import type { TestContext } from 'node:test';

import { temporaryFolder } from './frontends/stored-node.ts';
import { unsupported, withoutLinux, withoutProgram } from './skips.ts';

const unshareArgs = ['--map-root-user', '--mount'];
/** Copies the scripts first, since the checkout may be in one of the two folders. */
const setUp = `exec 2>&1
  cp -R "$DEPLOY" deploy
  DEPLOY=$PWD/deploy
  mount -t tmpfs tmpfs /usr/local
  mount -t tmpfs tmpfs /opt
  mkdir /usr/local/bin /usr/local/lib
  [ ! -e /usr/bin/mini-dynamo ] || { echo 'The test would replace /usr/bin/mini-dynamo.'; exit 1; }
`;

/** The `skip` value for a test that calls `runInMountNamespace`. */
export function withoutMountNamespace(): string | false {
  return (
    withoutLinux ||
    withoutProgram('unshare') ||
    (spawnSync('unshare', [...unshareArgs, 'true']).status !== 0 &&
      unsupported('mount namespaces are not permitted'))
  );
}

/** Runs a script in a temporary folder, with the path of `deploy` in `$DEPLOY`. Asserts that it succeeds, and returns all of its output. */
export async function runInMountNamespace(context: TestContext, script: string): Promise<string> {
  const { status, stdout, stderr } = spawnSync('unshare', [...unshareArgs, 'sh', '-ec', setUp + script], {
    cwd: await temporaryFolder(context),
    env: { PATH: '/usr/local/bin:/usr/bin:/bin', DEPLOY: join(import.meta.dirname, '../../deploy') },
    encoding: 'utf8',
  });
  assert.equal(status, 0, stdout + stderr);
  return stdout;
}
