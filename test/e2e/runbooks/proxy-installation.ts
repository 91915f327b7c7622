/** What docs/operations/one-url.md promises about `install-proxy.sh` and the file that it installs. */

import assert from 'node:assert/strict';

import { eventually } from '../../support/wait.ts';
import { applicationMachine } from './machines.ts';
import { readCodeBlocks } from './manual.ts';
import { shopUser, type MigrationGuide } from './migration-guide.ts';

const installed = '/etc/mini-dynamo-proxy';

/** Installs the proxy for a running cluster, and leaves it running. */
export async function checkProxyInstallation(guide: MigrationGuide): Promise<void> {
  const run = (commands: string): Promise<string> => guide.machines.run(applicationMachine, commands);
  const readPid = (): string => guide.machines.read(applicationMachine, '/run/service/main');
  const ping = (address: string): Promise<string> =>
    run(`redis-cli -e -u redis://${shopUser.name}:${guide.readToken(shopUser)}@${address} ping`);
  /** Starts another HAProxy, with a copy of the installed file that `sed` has changed. */
  const startVariant = (port: number, edits: string): Promise<string> =>
    run(`sed 's/:6380/:${port}/; s|ca-file |&${installed}/|; ${edits}' ${installed}/proxy.cfg > ${port}.cfg
      haproxy -db -f ${port}.cfg > ${port}.log 2>&1 & echo $! >> variants.pid`);

  await run(`mkdir /etc/haproxy
    printf 'frontend web\\nmode http\\nbind :80\\nhttp-request return status 200\\n' > /etc/haproxy/haproxy.cfg
    haproxy -D -f /etc/haproxy/haproxy.cfg -p /run/haproxy.pid`);
  assert.match(await guide.installProxy(), /The proxy is running/);
  const pid = readPid();
  await guide.type(`sed -i 's/$/\\r/; 1s/^/\uFEFF/' proxy.cfg`);
  await guide.installProxy();
  assert.equal(readPid(), pid, 'a file that differs only in its line ends restarts nothing');

  await run(`echo '# mine' >> ${installed}/proxy.cfg`);
  await assert.rejects(guide.installProxy(), /was edited on this machine/);
  await run(`grep -q mine ${installed}/proxy.cfg; rm ${installed}/proxy.cfg`);
  await assert.rejects(
    guide.type(`mini-dynamo init ../other a=10.0.0.1; sh ../other/install-proxy.sh ${applicationMachine}`),
    /may serve another cluster/,
  );
  await guide.installProxy();

  await startVariant(6381, 's/verifyhost store/verifyhost other/');
  await eventually(() => run(`grep -q "'mini-dynamo' has no server available" 6381.log`));
  await assert.rejects(ping('127.0.0.1:6381'));
  await run('kill $(cat variants.pid)');

  const [bind = ''] = readCodeBlocks('operations/one-url.md', 'Containers', 1, 'text');
  await guide.type(`sed -i '/^  bind/a ${bind.trim()}' proxy.cfg`);
  await guide.installProxy();
  await run('ip link add docker0 up type bridge; ip addr add 172.17.0.1/16 dev docker0');
  assert.equal(await eventually(() => ping('172.17.0.1:6380')), 'PONG\n');
  await run('curl -sf http://127.0.0.1/; kill $(cat /run/haproxy.pid)');
}
