/** Runs the six steps of the migration guide while customers use the example shop, which connects by one URL and then by Sentinel. */

import assert from 'node:assert/strict';
import { copyFileSync, readFileSync } from 'node:fs';
import { join } from 'node:path';

import { eventually } from '../../support/wait.ts';
import { repositoryRoot } from '../run-command.ts';
import { admin, type Machines } from './machines.ts';
import { addGroupCommand, MigrationGuide, shopUser } from './migration-guide.ts';
import { checkProxyInstallation } from './proxy-installation.ts';
import { Shop } from './shop.ts';

export class MigrationRunbook {
  readonly machines: Machines;
  readonly #guide: MigrationGuide;
  readonly #shop: Shop;

  constructor(packageFile: string) {
    this.#guide = new MigrationGuide(packageFile);
    this.machines = this.#guide.machines;
    this.#shop = new Shop();
  }

  readonly stages: Readonly<Record<string, () => Promise<void>>> = {
    'run the shop on Redis': async () => {
      await this.#guide.startRedis();
      await this.machines.run(admin, 'redis-cli -h old set deleted-after-the-move 1');
      await this.#startShop('connections.mjs', { REDIS_URL: this.#guide.formatOldUrl(0) });
    },
    check: async () => {
      const report = await this.#guide.plan();
      assert.match(report, /Found nothing that would not move/);
      assert.ok(report.includes(`  ${addGroupCommand}`), report);
    },
    'create the cluster': async () => {
      await this.#guide.create();
      await eventually(() => this.#guide.type(addGroupCommand));
    },
    copy: async () => {
      await this.#guide.copy();
      await this.#shop.waitForOrders();
    },
    'add a user': () => this.#guide.addUser(shopUser),
    'install the proxy': () => checkProxyInstallation(this.#guide),
    'cut over to one URL': async () => {
      await eventually(async () =>
        assert.doesNotMatch(await this.#guide.type('mini-dynamo settings'), /migrating/),
      );
      await this.#shop.stop();
      await this.#guide.cutOver();
      await this.#startShop('connections.mjs', { REDIS_URL: this.#guide.formatNewUrl(shopUser) });
      await this.#shop.check();
      await eventually(() => this.#guide.type('mini-dynamo delete deleted-after-the-move'));
    },
    'kill the master, and lose the quorum, with one URL': async () => {
      await this.machines.run(await this.#loseTwoMasters(), 'systemctl start mini-dynamo');
    },
    'connect by Sentinel': async () => {
      copyFileSync(this.machines.download(admin, '/root/shop/ca.crt'), join(this.#shop.folder, 'ca.crt'));
      await this.#shop.stop();
      await this.#startShop('sentinel-connections.mjs', {
        REDIS_USERNAME: shopUser.name,
        REDIS_PASSWORD: this.#guide.readToken(shopUser),
      });
      await this.#shop.check();
    },
    'kill the master, and lose the quorum, with Sentinel': async () => {
      await this.#loseTwoMasters();
    },
    'roll back, with a node down': () => this.#rollBack(),
  };

  async #startShop(connectionsFile: string, variables: Readonly<Record<string, string>>): Promise<void> {
    await this.#shop.start(
      readFileSync(join(repositoryRoot, 'examples', connectionsFile), 'utf8'),
      variables,
    );
    await this.#shop.waitForOrders();
  }

  /** Resolves to the first master, which stays down. */
  async #loseTwoMasters(): Promise<string> {
    const first = await this.#guide.killMaster();
    await this.#shop.waitForOrders();
    const second = await this.#guide.killMaster();
    await assert.rejects(this.#shop.request('PUT', '/orders/refused'), /status 500/);
    await this.machines.run(second, 'systemctl start mini-dynamo');
    await this.#shop.waitForOrders();
    return first;
  }

  async #rollBack(): Promise<void> {
    await this.#shop.stop();
    await this.#guide.rollBack();
    await this.#startShop('connections.mjs', { REDIS_URL: this.#guide.formatOldUrl(0) });
    await this.#shop.endTraffic();
    await this.#shop.check();
    assert.equal(await this.#guide.type('redis-cli -h old exists deleted-after-the-move'), '0\n');
    console.log(`all ${this.#shop.orders.length} acknowledged orders were shipped`);
  }
}
