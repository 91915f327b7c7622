/** Runs the runbook that raises `n`, on a cluster that was installed on one or two machines. */

import assert from 'node:assert/strict';
import { writeFileSync } from 'node:fs';

import { eventually } from '../../support/wait.ts';
import { Application } from './application.ts';
import { EmulatedMachines } from './emulated-machines.ts';
import { admin, killNode } from './machines.ts';
import { planAndApply, readCodeBlocks } from './manual.ts';

const ids = ['store-1', 'store-2', 'store-3'];

export class GrowthRunbook {
  readonly machines = new EmulatedMachines(ids);
  readonly #app = new Application(this.machines);
  readonly #blocks = readCodeBlocks('operations/runbooks.md', 'Grow to three copies', 4);
  readonly #founders: readonly string[];

  constructor(packageFile: string, founderCount: number) {
    this.machines.upload(admin, { from: packageFile, to: '/root/mini-dynamo.tgz' });
    this.#founders = ids.slice(0, founderCount);
  }

  readonly stages: Readonly<Record<string, () => Promise<void>>> = {
    'go live': () => this.#goLive(),
    'let machines join, and edit the file': () => this.#app.writingDuring(this.#founders, () => this.#join()),
    'restart, and add the copies': () => this.#app.writingDuring(ids, () => this.#raise()),
    'lose the first machine': () => this.#loseFirst(),
  };

  async #goLive(): Promise<void> {
    const [init = '', install = ''] = readCodeBlocks('operations/production.md', 'Install', 3);
    await this.machines.run(admin, withoutMachines(init, ids.slice(this.#founders.length)) + install);
    for (let count = 0; count < 50; count++) await eventually(() => this.#app.write('store-1'));
    await eventually(() => this.#type("mini-dynamo put '{cart}7' grouped"));
  }

  async #join(): Promise<void> {
    const [join = '', , plan = ''] = this.#blocks;
    const count = this.#founders.length;
    const printed = await this.#type(withoutMachines(join, this.#founders));
    assert.match(
      printed,
      count === 1 ? /keeps 1 copy[^]*until the data is copied/ : /keeps 2 copies[^]*during the restart/,
    );
    await eventually(async () =>
      assert.match(await this.#type(`exec 2>&1\n${plan}`), new RegExp(`3 machines keep only ${count} cop`)),
    );
    let text = this.machines.read(admin, '/root/shop/nodes.json');
    for (const field of [/"nodes": \[[^\]]*\],/, /"n": .*/])
      text = text.replace(field, field.exec(printed)?.[0] ?? assert.fail(printed));
    writeFileSync(this.machines.pathOn(admin, '/root/shop/nodes.json'), text);
  }

  async #raise(): Promise<void> {
    const [, restart = '', plan = '', apply = ''] = this.#blocks;
    await this.#type(restart);
    if (this.#founders.length === 1) await this.#checkBackupRefusal();
    await planAndApply((block) => this.#type(block), { plan, apply, isDone: () => this.#app.hasOwners(ids) });
  }

  /** The new W would allow a backup without the machine that still has the only copy. */
  async #checkBackupRefusal(): Promise<void> {
    await this.machines.run('store-1', 'systemctl stop mini-dynamo');
    await eventually(() =>
      assert.rejects(
        this.#type('mini-dynamo backup ../partial --retries 0'),
        /store-1 is down, and may hold the only copies/,
      ),
    );
    await this.machines.run('store-1', 'systemctl start mini-dynamo');
  }

  async #loseFirst(): Promise<void> {
    await this.#app.check(ids);
    await this.machines.run('store-1', killNode);
    await eventually(() => this.#app.write('store-2'));
    for (const key of this.#app.acknowledged) assert.equal(await this.#app.read('store-3', key), key);
    assert.equal(await this.#app.read('store-3', encodeURIComponent('{cart}7')), 'grouped');
  }

  #type(block: string): Promise<string> {
    const [before = ''] = readCodeBlocks('operations/runbooks.md', 'Before each runbook', 1);
    return this.machines.run(admin, before + block);
  }
}

function withoutMachines(block: string, omittedIds: readonly string[]): string {
  return block.replaceAll(new RegExp(` (?:${omittedIds.join('|')})(?:=\\S+)?`, 'g'), '');
}
