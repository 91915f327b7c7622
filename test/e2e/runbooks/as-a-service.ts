/** What the manual promises about the services, on a cluster with two workers per machine: the proxy, a reboot, and a start without systemd. */

import assert from 'node:assert/strict';

import { releaseNodeVersion } from '../../../scripts/node-version.mjs';
import { eventually } from '../../support/wait.ts';
import { Application } from './application.ts';
import { admin, applicationMachine, readMainPid, type MachineFactory, type Machines } from './machines.ts';
import { readCodeBlocks } from './manual.ts';

const ids = ['store-1', 'store-2', 'store-3'];

export class ServiceRunbook {
  readonly machines: Machines;
  readonly #app: Application;

  constructor(createMachines: MachineFactory, archive: string) {
    this.machines = createMachines([...ids, applicationMachine]);
    this.#app = new Application(this.machines);
    this.machines.upload(admin, { from: archive, to: '/root/mini-dynamo.tgz' });
  }

  readonly stages: Readonly<Record<string, () => Promise<void>>> = {
    'go live with workers': () => this.#goLive(),
    'install the proxy': async () => {
      const [install = ''] = readCodeBlocks('guides/migrating-from-redis.md', 'With one URL', 1);
      assert.match(await this.machines.run(admin, `cd shop\n${install}`), /The proxy is running/);
      await eventually(async () => assert.equal(await this.#askProxy('SET proxied yes'), '+OK'));
    },
    'kill a worker': () => this.#app.writingDuring(ids, () => this.#killWorker()),
    'reboot all machines': async () => {
      await Promise.all([
        ...ids.map((id) => this.#reboot(id, 'mini-dynamo')),
        this.#reboot(applicationMachine, 'mini-dynamo-proxy'),
      ]);
      await this.#checkKeys('store-1');
      await eventually(async () => assert.equal(await this.#askProxy('STRLEN proxied'), ':3'));
    },
    'start a folder without systemd': async () => {
      const [serve = ''] = readCodeBlocks('operations/deployment.md', 'systemd', 1);
      await this.machines.run(admin, 'scp -r shop/store-1 root@store-1:');
      await this.machines.run(
        'store-1',
        `systemctl stop mini-dynamo; cd store-1; cp -R /var/lib/mini-dynamo data
        ${serve.trim()} > serve.log 2>&1 &
        echo $! > serve.pid`,
      );
      await this.#checkKeys('store-1');
      await this.machines.run('store-1', 'kill $(cat store-1/serve.pid)');
    },
  };

  async #goLive(): Promise<void> {
    const [init = '', install = ''] = readCodeBlocks('operations/production.md', 'Install', 3);
    const addWorkers = String.raw`s/"addr": "\(.*\):9001"/&, "peerAddr": "\1:9101", "workers": 2/`;
    await this.machines.run(
      admin,
      `${init}find shop -name nodes.json -exec sed -i '${addWorkers}' {} +\n${install}`,
    );
    await this.#checkKeys('store-3');
    assert.equal((await this.#app.cluster('store-1')).members.length, 2 * ids.length);
    const { text } = await this.#app.ask('store-1', '/metrics', { user: 'monitor' });
    assert.ok(text.includes(`node_version="${releaseNodeVersion}"`), text);
  }

  async #killWorker(): Promise<void> {
    const pid = await readMainPid(this.machines, 'store-2');
    const readLog = (): Promise<string> => this.machines.run('store-2', 'journalctl --unit mini-dynamo');
    const log = await readLog();
    const [, worker] = /workers\.started.*pids\W+\d+,(\d+)/.exec(log) ?? assert.fail(log);
    await this.machines.run('store-2', `kill -KILL ${worker}`);
    await eventually(async () => assert.match(await readLog(), /worker\.ended[^]*node\.started/));
    assert.equal(await readMainPid(this.machines, 'store-2'), pid);
  }

  async #reboot(id: string, unit: string): Promise<void> {
    await this.machines.run(id, 'touch /run/before-reboot');
    // The reboot may close the connection first.
    await this.machines.run(id, 'systemctl reboot').catch(() => undefined);
    await eventually(() =>
      this.machines.run(id, `test ! -e /run/before-reboot; systemctl is-active --quiet ${unit}`),
    );
  }

  /** Writes a key through a node, and reads all acknowledged keys through it. */
  async #checkKeys(id: string): Promise<void> {
    await eventually(() => this.#app.write(id));
    for (const key of this.#app.acknowledged) assert.equal(await this.#app.read(id, key), key);
  }

  /** Returns the first line of the reply. */
  async #askProxy(command: string): Promise<string> {
    const token = this.machines.read(admin, '/root/shop/app.token').trim();
    const script = String.raw`exec 3<> /dev/tcp/127.0.0.1/6380; printf "%s\r\n" "AUTH ${token}" "${command}" >&3; head -n 2 <&3`;
    const replies = await this.machines.run(applicationMachine, `timeout 30 bash -ec '${script}'`);
    return replies.split('\r\n')[1] ?? replies;
  }
}
