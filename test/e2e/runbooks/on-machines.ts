/**
 * Runs the commands in docs/operations/production.md, then those in docs/operations/runbooks.md, on one cluster while an application writes
 * to it.
 */

import assert from 'node:assert/strict';
import { X509Certificate } from 'node:crypto';
import { once } from 'node:events';
import { connect } from 'node:tls';

import { eventually } from '../../support/wait.ts';
import { Application } from './application.ts';
import {
  admin,
  applicationMachine,
  killNode,
  readMainPid,
  wipeMachine,
  type MachineFactory,
  type Machines,
} from './machines.ts';
import { readCodeBlocks, planAndApply } from './manual.ts';

const ids = ['store-1', 'store-2', 'store-3', 'store-4', 'store-5'];

export class MachineRunbook {
  readonly machines: Machines;
  readonly #app: Application;
  #members = ids.slice(0, 3);

  constructor(createMachines: MachineFactory, archive: string) {
    // The sixth machine only lends its address to the folder that is installed on the wrong machine.
    this.machines = createMachines([...ids, applicationMachine]);
    this.#app = new Application(this.machines);
    this.machines.upload(admin, { from: archive, to: '/root/mini-dynamo.tgz' });
  }

  /** The runbooks by name, in execution order. */
  readonly stages: Readonly<Record<string, () => Promise<void>>> = {
    'go live': () => this.#goLive(),
    'undo an installation on the wrong machine': () => this.#undo(),
    'add a machine': () => this.#add(),
    'replace a dead machine': () => this.#replace(),
    'reinstall a machine': () => this.#reinstall(),
    'restore the whole cluster': () => this.#restore(),
    'restore onto new machines': () => this.#restoreOntoNewMachines(),
    'rotate certificates': () => this.#rotate(),
    'replace the CA': () => this.#replaceAuthority(),
    'add a user': () => this.#addUser(),
    'rotate a password': () => this.#rotatePassword(),
    upgrade: () => this.#upgrade(),
  };

  async #goLive(): Promise<void> {
    const { machines } = this;
    const [init = '', install = '', put = ''] = readCodeBlocks('operations/production.md', 'Install', 3);
    const lines = (block: string): readonly string[] => block.trim().split('\n');
    assert.ok(lines(init + install + put).length <= 10);
    for (const id of [admin, ...ids])
      await assert.rejects(machines.run(id, 'node --version || npm --version'));
    const printed = await machines.run(admin, init);
    for (const line of lines(install + put))
      assert.ok(printed.includes(`  ${line}\n`), `init prints ${line}`);
    await machines.run(admin, install);
    await eventually(() => machines.run(admin, put));
    assert.equal(await machines.run('store-1', 'find /root -name admin.env -o -name store-1.key'), '');
    const [putGreeting = ''] = lines(put);
    // A new cluster takes writes a moment before enough of its replicas are in sync for a listing.
    const listKeys = putGreeting.replace('put greeting hello', 'keys');
    assert.equal(await eventually(() => machines.run(admin, listKeys)), '');
    await machines.run(admin, putGreeting);
    assert.equal(await this.#app.read('store-3', 'greeting'), 'hello');
    await this.#waitForLog('store-1', /master\.changed/);
    const pid = await readMainPid(machines, 'store-1');
    const [user] = /^Uid:\s+(\d+)/m.exec(machines.read('store-1', `/proc/${pid}/status`))?.slice(1) ?? [];
    assert.equal(await this.#sentinelRole(machines.hostOf('store-1')), 'sentinel');
    assert.ok(Number(user) > 0, 'the node runs as an unprivileged user');
    await machines.run(
      admin,
      "sed -i -e '1i # rotated: in May' -e '$a # MINI_DYNAMO_USER=admin:old' shop/admin.env",
    );
    const [status = '', backups = ''] = readCodeBlocks('operations/production.md', 'Backups and alerts', 2);
    await eventually(async () => {
      const table = await machines.run(admin, status);
      assert.equal(
        table.match(/^store-\d +\S+ +yes +yes .* TLS +yes +\w[\w ]*? +yes +\w+$/gm)?.length,
        3,
        table,
      );
    });
    assert.equal(await this.#lastBackupSeconds(), 0);
    await eventually(() => this.#type(backups));
    assert.ok((await this.#lastBackupSeconds()) > Date.now() / 1_000 - 3_600);
  }

  /** Ends with an empty `store-4` again, which the next runbook installs. Its plan also removes `store-6`. */
  async #undo(): Promise<void> {
    const [undo = '', remove = ''] = readCodeBlocks(
      'operations/runbooks.md',
      'Undo an installation on the wrong machine',
      2,
    );
    const install = (folder: string): Promise<string> =>
      this.#type(`sh install-all.sh ../mini-dynamo.tgz ${folder}=store-4`);
    await this.#type('mini-dynamo init . --add store-4=10.0.0.4 store-6=10.0.0.6');
    await assert.rejects(install('store-6'), /does not have the address [\d.]+ .*#undo-an-installation/);
    await assert.rejects(install('store-4'), /belongs to another node.*#undo-an-installation/);
    // On a slow machine, the wrong node may not have joined yet.
    await eventually(async () => assert.match(await this.#type('mini-dynamo members'), /^store-6 /m));
    assert.match(await this.#type(undo), /^store-4 is running/m);
    await eventually(() => this.#app.write('store-4'));
    await eventually(() => this.#type(remove));
    await this.machines.run('store-4', wipeMachine);
    await this.#type('rm -r store-4');
  }

  async #add(): Promise<void> {
    const [install = '', plan = '', apply = '', compact = ''] = readCodeBlocks(
      'operations/runbooks.md',
      'Add a machine',
      4,
    );
    await this.#app.writingDuring(this.#members, async () => {
      await this.#type(install);
      await this.#change({ plan, apply }, [...this.#members, 'store-4']);
      await eventually(() => this.#type(compact));
    });
    await this.#app.check(this.#members);
  }

  async #replace(): Promise<void> {
    const [install = '', plan = '', apply = '', forget = ''] = readCodeBlocks(
      'operations/runbooks.md',
      'Replace a dead machine',
      4,
    );
    const staying = this.#members.filter((id) => id !== 'store-3');
    await this.machines.run('store-3', killNode);
    await this.machines.lose('store-3');
    await this.#app.writingDuring(staying, async () => {
      await this.#type(install);
      await this.#change({ plan, apply }, [...staying, 'store-5']);
      await eventually(async () => {
        assert.match(
          await this.#type('mini-dynamo status'),
          /^ {2}- store-3 was removed.*: mini-dynamo remove store-3$/m,
        );
      });
      await eventually(() => this.#type(forget));
    });
    await eventually(async () => assert.deepEqual((await this.#app.cluster('store-1')).removed, []));
    await this.#app.check(this.#members);
  }

  async #reinstall(): Promise<void> {
    const [install = ''] = readCodeBlocks('operations/runbooks.md', 'Reinstall a machine', 1);
    await this.machines.run('store-2', wipeMachine);
    const others = this.#members.filter((id) => id !== 'store-2');
    await this.#app.writingDuring(others, () => this.#type(install));
    await this.#app.check([...others, 'store-2']);
  }

  async #restore(): Promise<void> {
    const [restore = '', start = ''] = readCodeBlocks(
      'operations/runbooks.md',
      'Restore the whole cluster',
      3,
    );
    const [variables = '', job = ''] = this.machines.read(admin, '/etc/cron.d/mini-dynamo').split('\n');
    const [, nightly] = /^(?:\S+ ){5}root (.*)$/.exec(job) ?? [];
    const saved = this.#app.acknowledged;
    await this.#app.writingDuring(this.#members, () =>
      this.machines.run(admin, `export ${variables}\n${nightly}`),
    );
    const later = await eventually(() => this.#app.write('store-1'));
    await this.#type(restore);
    await this.#type(start);
    this.#app.acknowledged = saved;
    await this.#app.check(this.#members);
    assert.equal(await this.#app.read('store-1', later), undefined);
    assert.equal(await this.machines.run('store-4', 'find /var/lib/mini-dynamo/ -maxdepth 1 -user root'), '');
  }

  /** By now, one founder is gone, and all members but `store-1` have `--join`. */
  async #restoreOntoNewMachines(): Promise<void> {
    const [restore = '', start = '', install = ''] = readCodeBlocks(
      'operations/runbooks.md',
      'Restore the whole cluster',
      3,
    );
    const nodes = this.#members.map((id) => ({ id, addr: `${this.machines.hostOf(id)}:9001` }));
    const settings = JSON.parse(this.machines.read(admin, '/root/shop/nodes.json')) as object;
    await this.#type(`cat > nodes.json << 'END'\n${JSON.stringify({ ...settings, nodes })}\nEND`);
    for (const id of this.#members) await this.machines.run(id, wipeMachine);
    await this.#type(install);
    await this.#type(restore);
    await this.#type(start);
    await this.#app.check(this.#members);
  }

  async #rotate(): Promise<void> {
    const [rotate = ''] = readCodeBlocks('operations/runbooks.md', 'Rotate certificates', 1);
    const pids = await this.#readPids();
    const issued = (id: string): string =>
      new X509Certificate(this.machines.read(admin, `/root/shop/${id}/${id}.crt`)).serialNumber;
    const before = this.#members.map(issued);
    await this.#app.writingDuring(this.#members, () => this.#type(rotate));
    for (const id of this.#members) {
      assert.ok(!before.includes(issued(id)));
      await eventually(async () => assert.equal(await this.#servedSerial(id), issued(id)));
      await this.#waitForLog(id, /peer-tls\.reloaded/);
      assert.equal(await this.machines.run(id, "find /root -name admin.env -o -name '*.key'"), '');
    }
    assert.deepEqual(await this.#readPids(), pids);
  }

  async #replaceAuthority(): Promise<void> {
    const [trust = '', distrust = ''] = readCodeBlocks('operations/runbooks.md', 'Replace the CA', 2);
    const former = this.machines.read(admin, '/root/shop/ca.crt');
    await assert.rejects(this.#type('rm ca.key; mini-dynamo init . --renew'), /#replace-the-ca/);
    await this.#app.writingDuring(this.#members, () => this.#type(trust));
    await this.#rotate();
    await this.#app.writingDuring(this.#members, () => this.#type(distrust));
    assert.ok(!this.machines.read('store-1', '/etc/mini-dynamo/ca.crt').includes(former));
    // A restarted node has to connect to all others again, now with the new CA alone.
    await this.machines.run('store-1', 'systemctl restart mini-dynamo');
    await this.#app.check(this.#members);
  }

  async #addUser(): Promise<void> {
    const [add = ''] = readCodeBlocks('operations/runbooks.md', 'Add a user', 1);
    const token = (await this.#type(add)).trim();
    const get = `mini-dynamo get greeting --addr https://store-5:9001 --user reports:${token}`;
    assert.equal(await eventually(() => this.#type(`NODE_EXTRA_CA_CERTS=ca.crt ${get}`)), 'hello');
  }

  /** The first step misses a machine, which `status` must name. */
  async #rotatePassword(): Promise<void> {
    const [add = '', remove = ''] = readCodeBlocks('operations/security.md', 'Rotate a password', 2);
    const [missed = '', ...others] = this.#members;
    const oldToken = this.machines.read(admin, '/root/shop/app.token').trim();
    const { refusedCount } = this.#app;
    // On a slow machine, the `status` that ends a block can miss its deadline.
    const type = (block: string): Promise<string> => this.#type(`${block.trimEnd()} || true`);
    const status = (): Promise<string> => this.#type('mini-dynamo status');
    await this.#app.writingDuring(this.#members, async () => {
      await type(`machines='${others.join(' ')}'\n${add}`);
      await eventually(async () => assert.match(await status(), new RegExp(`- ${missed}: the users differ`)));
      // Repeating the step must keep the new token.
      await type(add);
      await eventually(async () => {
        const text = await status();
        assert.equal(text.match(/^store-\d +\S+ +yes .* TLS /gm)?.length, this.#members.length, text);
        assert.doesNotMatch(text, /users/);
      });
      this.#app.user = 'app2';
      await type(remove);
      for (const id of this.#members) {
        const get = `curl -si --cacert ca.crt -u app:${oldToken} https://${id}:9001/kv/greeting`;
        await eventually(async () => assert.match(await this.#type(get), /^HTTP\S+ 401/));
        await eventually(() => this.#app.write(id));
      }
    });
    assert.equal(this.#app.refusedCount, refusedCount);
  }

  /** Upgrades to the same build with a higher version number. `from-release.ts` covers upgrades from earlier releases. */
  async #upgrade(): Promise<void> {
    const [backup = '', upgrade = ''] = readCodeBlocks('operations/runbooks.md', 'Upgrade', 2);
    const renumber = `sed -i 's/^  "version": ".*"/  "version": "99.0.0"/' package/package.json`;
    await this.machines.run(
      admin,
      `tar -xf mini-dynamo.tgz\n${renumber}\ntar -c package | gzip -1 > mini-dynamo.tgz\nrm -r package`,
    );
    await this.#app.writingDuring(this.#members, async () => {
      await eventually(() => this.#type(backup));
      await this.#type(upgrade);
    });
    await eventually(async () => {
      const { members } = await this.#app.cluster('store-1');
      assert.deepEqual(new Set(members.map(({ program }) => program)), new Set(['99.0.0']));
    });
    await this.#app.check(this.#members);
    assert.ok((await this.#lastBackupSeconds()) > 0, 'the time of the last backup survives a restart');
  }

  /** Runs a block of commands on the admin machine, after the setup commands in the section "Before each runbook". */
  readonly #type = (block: string): Promise<string> => {
    const [before = ''] = readCodeBlocks('operations/runbooks.md', 'Before each runbook', 1);
    return this.machines.run(
      admin,
      before.replace(/^machines=.*/m, `machines='${this.#members.join(' ')}'`) + block,
    );
  };

  async #change(blocks: { readonly plan: string; readonly apply: string }, members: string[]): Promise<void> {
    await planAndApply(this.#type, { ...blocks, isDone: () => this.#app.hasOwners(members) });
    this.#members = members;
  }

  #readPids(): Promise<readonly string[]> {
    return Promise.all(this.#members.map((id) => readMainPid(this.machines, id)));
  }

  #waitForLog(id: string, pattern: RegExp): Promise<void> {
    return eventually(async () =>
      assert.match(await this.machines.run(id, 'journalctl --unit mini-dynamo'), pattern),
    );
  }

  /** The time of the last backup, computed as in the alert rule: the latest timestamp that any node reports. */
  async #lastBackupSeconds(): Promise<number> {
    const times = this.#members.map(async (id) => {
      const { text } = await eventually(() => this.#app.ask(id, '/metrics', { user: 'monitor' }));
      return Number(/^mini_dynamo_last_backup_timestamp_seconds (\S+)$/m.exec(text)?.[1]);
    });
    return Math.max(...(await Promise.all(times)));
  }

  async #sentinelRole(host: string): Promise<string | undefined> {
    const socket = connect({ host, port: 26_379, ca: this.machines.read(admin, '/root/shop/ca.crt') });
    try {
      socket.write('ROLE\r\n');
      return String(await once(socket, 'data')).split('\r\n')[2];
    } finally {
      socket.destroy();
    }
  }

  async #servedSerial(id: string): Promise<string | undefined> {
    const socket = connect({
      host: this.machines.hostOf(id),
      port: 9001,
      ca: this.machines.read(admin, '/root/shop/ca.crt'),
    });
    try {
      await once(socket, 'secureConnect');
      return socket.getPeerX509Certificate()?.serialNumber;
    } finally {
      socket.destroy();
    }
  }
}
