/** Runs the six steps of docs/guides/migrating-from-redis.md, with its commands and its connections, while customers use the example shop. */

import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { copyFileSync, readFileSync } from 'node:fs';
import { join } from 'node:path';

import { pinnedRedisFolder } from '../../../scripts/test/environment.mjs';
import { repositoryRoot } from '../run-command.ts';
import { patientTiming } from '../wait-timeout.ts';
import { admin, Machines } from './machines.ts';
import { eventually, readCodeBlocks } from './manual.ts';
import { Shop } from './shop.ts';

const page = 'guides/migrating-from-redis.md';
const ids = ['store-1', 'store-2', 'store-3'];
const [create = '', enter = '', addGroup = ''] = readCodeBlocks(page, '2. Create the cluster', 3);

export class MigrationRunbook {
  readonly machines = new Machines([...ids, 'old']);
  readonly #shop = new Shop();
  /** Resolves to the output of `follow` when it exits with status 0. */
  #following = Promise.resolve('');

  constructor(packageFile: string) {
    copyFileSync(packageFile, this.machines.pathOn(admin, '/root/mini-dynamo.tgz'));
  }

  readonly stages: Readonly<Record<string, () => Promise<void>>> = {
    'run the shop on Redis': () => this.#startRedis(),
    check: () => this.#plan(),
    'create the cluster': () => this.#create(),
    copy: () => this.#copy(),
    'connect, and cut over': () => this.#cutOver(),
    'kill the master': () => this.#failOver(),
    'lose the quorum': () => this.#loseQuorum(),
    'roll back, with a node down': () => this.#rollBack(),
  };

  async #startRedis(): Promise<void> {
    const settings = ['--save', '', '--protected-mode', 'no', '--repl-diskless-sync-delay', '0'];
    spawn('nsenter', ['--net=/run/netns/old', join(pinnedRedisFolder, 'redis-server'), ...settings], {
      cwd: this.machines.pathOn('old', '/var/lib'),
      stdio: 'ignore',
    });
    await eventually(() => this.machines.run(admin, 'redis-cli -h old set deleted-after-the-move 1'));
    await this.#startShopOnRedis();
  }

  async #startShopOnRedis(): Promise<void> {
    const connections = readFileSync(join(repositoryRoot, 'examples/connections.mjs'), 'utf8');
    await this.#shop.start(connections, { REDIS_URL: `redis://${this.machines.hostOf('old')}` });
    await this.#shop.waitForOrders();
  }

  async #plan(): Promise<void> {
    const report = await this.machines.run(admin, readCodeBlocks(page, '1. Check', 1).join(''));
    assert.match(report, /Found nothing that would not move/);
    assert.ok(report.includes(`  ${addGroup}`), report);
  }

  async #create(): Promise<void> {
    const bePatient = `find shop -name nodes.json -exec sed -i '1a "timing": ${JSON.stringify(patientTiming)},' {} +`;
    await this.machines.run(admin, create.replace('\n', `\n${bePatient}\n`));
    await eventually(async () => {
      const table = await this.machines.run(admin, enter);
      assert.equal(table.match(/^store-\d +\S+ +yes +yes /gm)?.length, 3, table);
    });
    await eventually(() => this.#type(addGroup));
  }

  async #copy(): Promise<void> {
    const [follow = '', check = ''] = readCodeBlocks(page, '3. Copy', 2);
    this.#following = this.#type(`echo $$ > /run/follow.pid\nexec 2> /run/follow.log ${follow}`);
    await this.#waitForLag(/ s behind/);
    await eventually(async () => {
      // A busy machine can delay a copy, and so shift its expiry time, by more than the second that the check allows.
      const report = await this.#type(`${check.trim()} || true`);
      assert.match(report, /^(?:.* has a different expiry time .*\n)*[1-9]\d+ keys are equal/);
    });
    await this.#shop.waitForOrders();
  }

  async #cutOver(): Promise<void> {
    const { machines } = this;
    copyFileSync(machines.pathOn(admin, '/root/shop/ca.crt'), join(this.#shop.folder, 'ca.crt'));
    await this.#shop.stop();
    await this.#waitForLag(/^0\.0 s behind/);
    process.kill(Number(machines.read(admin, '/run/follow.pid')), 'SIGINT');
    assert.match(await this.#following, /The cluster has caught up with the server\./);
    machines.setLink('old', 'down');
    await this.#shop.start(readCodeBlocks(page, '4. Connect', 1, 'js').join(''), {
      REDIS_PASSWORD: machines.read(admin, '/root/shop/app.token').trim(),
    });
    await this.#shop.waitForOrders();
    await this.#shop.check();
    await eventually(() => this.#type('mini-dynamo delete deleted-after-the-move'));
  }

  async #failOver(): Promise<void> {
    await this.#killMaster();
    await this.#shop.waitForOrders();
  }

  async #loseQuorum(): Promise<void> {
    const id = await this.#killMaster();
    await assert.rejects(this.#shop.request('PUT', '/orders/refused'), /status 500/);
    await this.machines.run(id, 'systemctl start mini-dynamo');
    await this.#shop.waitForOrders();
  }

  async #rollBack(): Promise<void> {
    const [save = '', load = ''] = readCodeBlocks(page, '6. Roll back', 2);
    this.machines.setLink('old', 'up');
    await this.#shop.stop();
    await this.#type(save);
    assert.match(await this.#type(load), /^OK\n[^]*^errors: 0,/m);
    for (const id of ids) await this.#kill(id);
    await this.#startShopOnRedis();
    await this.#shop.endTraffic();
    await this.#shop.check();
    assert.equal(await this.#type('redis-cli -h old exists deleted-after-the-move'), '0\n');
    console.log(`all ${this.#shop.orders.length} acknowledged orders were shipped`);
  }

  /** Kills the node that the sentinels name, and returns its id. */
  async #killMaster(): Promise<string> {
    const question = ids
      .map(
        (id) => `redis-cli --tls --cacert ca.crt -h ${id} -p 26379 sentinel get-master-addr-by-name mymaster`,
      )
      .join(' || ');
    const master = await eventually(async () => {
      const answer = await this.#type(question);
      const id =
        ids.find((candidate) => answer.startsWith(`${this.machines.hostOf(candidate)}\n`)) ??
        assert.fail(answer);
      await this.machines.run(id, 'systemctl is-active --quiet mini-dynamo');
      return id;
    });
    await this.#kill(master);
    return master;
  }

  async #kill(id: string): Promise<void> {
    await this.machines.run(id, 'systemctl kill --signal KILL mini-dynamo');
  }

  async #waitForLag(pattern: RegExp): Promise<void> {
    await eventually(async () => {
      const log = this.machines.read(admin, '/run/follow.log');
      assert.match(log.trim().split('\n').at(-1) ?? '', pattern, log);
    });
  }

  /** Types a block into a new terminal. It leaves out `status`, which fails while a node is down. */
  #type(block: string): Promise<string> {
    return this.machines.run(admin, enter.replace('mini-dynamo status\n', '') + block);
  }
}
