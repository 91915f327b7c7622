/** Runs the runbooks for an upgrade and its rollback on a cluster that was installed from the package of an earlier release. */

import assert from 'node:assert/strict';
import { copyFileSync } from 'node:fs';

import manifest from '../../../package.json' with { type: 'json' };
import { latestLevel } from '../../../src/core/ring/cluster-level.ts';
import { eventually } from '../../support/wait.ts';
import { Application } from './application.ts';
import { admin, Machines } from './machines.ts';
import { readCodeBlocks } from './manual.ts';

const ids = ['store-1', 'store-2', 'store-3'];

export class ReleaseRunbook {
  readonly machines = new Machines(ids);
  readonly #app = new Application(this.machines);
  readonly #upgrading = readCodeBlocks('operations/runbooks.md', 'Upgrade', 2);
  readonly #rollingBack = readCodeBlocks('operations/runbooks.md', 'Roll back an upgrade', 3);
  #former = { version: '', level: 0 };
  #backedUp: readonly string[] = [];

  constructor(packages: { readonly present: string; readonly former: string }) {
    copyFileSync(packages.present, this.machines.pathOn(admin, '/root/mini-dynamo.tgz'));
    copyFileSync(packages.former, this.machines.pathOn(admin, '/root/mini-dynamo-old.tgz'));
  }

  readonly stages: Readonly<Record<string, () => Promise<void>>> = {
    'go live, and take a backup': () => this.#goLive(),
    'upgrade a machine, and roll back': () => this.#turnBack(),
    upgrade: () => this.#upgrade(),
    'roll back to the backup': () => this.#restore(),
  };

  /** The machines' folders come from the present `init`, which not every release has. */
  async #goLive(): Promise<void> {
    const [init = '', install = ''] = readCodeBlocks('operations/production.md', 'Install', 3);
    await this.machines.run(admin, `${init}npm install --global mini-dynamo-old.tgz`);
    // Releases before level 6 know no partitioner.
    await this.machines.run(
      admin,
      `find shop -name nodes.json -exec sed -i 's/, "partitioner": "redis-slots"//' {} +`,
    );
    await this.machines.run(admin, install.replaceAll('mini-dynamo.tgz', 'mini-dynamo-old.tgz'));
    const version = (await this.#type('mini-dynamo --version')).trim();
    assert.notEqual(version, manifest.version);
    await eventually(() => this.#app.write('store-1'));
    await this.#app.check(ids);
    this.#former = await eventually(async () => {
      const { level } = await this.#app.cluster('store-1');
      assert.ok(level > 1);
      return { version, level };
    });
    this.#backedUp = this.#app.acknowledged;
    await eventually(() => this.#type(this.#upgrading[0]));
  }

  async #turnBack(): Promise<void> {
    await this.#app.writingDuring(ids, async () => {
      await this.#type(`machines=store-1\n${this.#upgrading[1]}`);
      assert.equal((await this.#app.cluster('store-1')).members[0]?.program, manifest.version);
      await this.#type(this.#rollingBack[0]);
    });
    await this.#expect(this.#former);
  }

  async #upgrade(): Promise<void> {
    await this.#app.writingDuring(ids, () => this.#type(this.#upgrading[1]));
    await this.#expect({ version: manifest.version, level: latestLevel });
  }

  async #restore(): Promise<void> {
    const later = this.#app.acknowledged.at(-1) ?? '';
    await this.#type(this.#rollingBack[1]);
    await this.#type(this.#rollingBack[2]);
    this.#app.acknowledged = this.#backedUp;
    await eventually(() => this.#app.write('store-2'));
    await this.#expect(this.#former);
    assert.equal(await this.#app.read('store-1', later), undefined);
  }

  /** Waits until all nodes run a version at a level, and reads every acknowledged key. */
  async #expect({ version, level }: { readonly version: string; readonly level: number }): Promise<void> {
    await eventually(async () => {
      const cluster = await this.#app.cluster('store-1');
      assert.deepEqual(
        [cluster.level, ...cluster.members.map(({ program }) => program)],
        [level, version, version, version],
      );
    });
    await this.#app.check(ids);
  }

  #type(block = ''): Promise<string> {
    const [before = ''] = readCodeBlocks('operations/runbooks.md', 'Before each runbook', 1);
    return this.machines.run(admin, before + block);
  }
}
