/** Runs `deploy/install-proxy.sh` in a temporary folder, with stand-ins for the programs that would change the machine or reach a node. */

import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { test, type TestContext } from 'node:test';

import { temporaryFolder } from '../../../test/support/frontends/stored-node.ts';
import { withoutPosix } from '../../../test/support/skips.ts';
import { deployFolder } from './cluster-folder.ts';
import { parseMachines } from './machines.ts';
import { formatProxyConfig } from './proxy-config.ts';

/** `getenforce` and `probe` are the bodies of shell functions. The probe stands for the connection through the proxy. */
async function install(context: TestContext, { getenforce, probe }: Record<'getenforce' | 'probe', string>) {
  const folder = await temporaryFolder(context);
  const standIns = `id() { echo 0; }; haproxy() { :; }; systemctl() { :; }; sleep() { :; }
    getenforce() { ${getenforce}; }; timeout() { ${probe}; }\n`;
  const script = readFileSync(join(deployFolder, 'install-proxy.sh'), 'utf8').replaceAll('/etc/', 'etc/');
  mkdirSync(join(folder, 'etc', 'systemd', 'system'), { recursive: true });
  writeFileSync(join(folder, 'install-proxy.sh'), standIns + script);
  writeFileSync(join(folder, 'proxy.cfg'), formatProxyConfig(parseMachines(['a=127.0.0.1'])));
  for (const file of ['ca.crt', 'mini-dynamo-proxy.service']) writeFileSync(join(folder, file), 'text\n');
  return spawnSync('sh', [join(folder, 'install-proxy.sh')], { encoding: 'utf8' });
}

test(
  'the installer names SELinux if it is enforcing and no node answers',
  { skip: withoutPosix },
  async (context) => {
    const { status, stderr } = await install(context, { getenforce: 'echo Enforcing', probe: 'false' });
    assert.equal(status, 1);
    assert.match(stderr, /reaches no healthy node.*\nSELinux is enforcing/);
  },
);

test('in no other case does the installer name SELinux', { skip: withoutPosix }, async (context) => {
  for (const getenforce of ['echo Permissive', 'no-such-program']) {
    const { status, stderr } = await install(context, { getenforce, probe: 'false' });
    assert.equal(status, 1);
    assert.match(stderr, /^The proxy is installed, but reaches no healthy node.*\n$/);
  }
  const { status, stderr } = await install(context, { getenforce: 'echo Enforcing', probe: 'echo +OK' });
  assert.deepEqual({ status, stderr }, { status: 0, stderr: '' });
});
