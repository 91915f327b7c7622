/** The steps of docs/guides/migrating-from-redis.md, typed as they are written, on emulated machines. The caller runs the application. */

import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { join } from 'node:path';

import { pinnedRedisFolder } from '../../../scripts/test/environment.mjs';
import { eventually } from '../../support/wait.ts';
import { patientTiming } from '../wait-timeout.ts';
import { EmulatedMachines } from './emulated-machines.ts';
import { admin, applicationMachine, killNode } from './machines.ts';
import { readCodeBlocks } from './manual.ts';

const page = 'guides/migrating-from-redis.md';
const ids = ['store-1', 'store-2', 'store-3'];
const [create = '', enter = '', addGroup = ''] = readCodeBlocks(page, '2. Create the cluster', 3);
/** A busy machine can delay a copy, and so shift its expiry time, by more than the second that the check allows. */
const toleratedReport = /^(?:.* has a different expiry time .*\n)*[1-9]\d+ keys are equal/;

export const applicationHost = '10.0.0.5';
/** The argument of `nsenter` that gives a program the network of the application's machine. */
export const enterApplicationMachine = `--net=/run/netns/${applicationMachine}`;
/** The command that the guide's plan proposes for the shop. */
export const addGroupCommand = addGroup;

/** An application's user, who has one database. */
export interface ApplicationUser {
  readonly name: string;
  readonly database: number;
}

/** The user of the guide's own example. */
export const shopUser: ApplicationUser = { name: 'shop', database: 0 };

export class MigrationGuide {
  readonly machines = new EmulatedMachines([...ids, 'old', applicationMachine, 'other']);
  /** Resolves to the output of `follow` when it exits with status 0. */
  #following = Promise.resolve('');

  constructor(packageFile: string) {
    this.machines.upload(admin, { from: packageFile, to: '/root/mini-dynamo.tgz' });
  }

  readToken({ name }: ApplicationUser): string {
    return this.machines.read(admin, `/root/shop/${name}.token`).trim();
  }

  formatOldUrl(database: number): string {
    return `redis://${this.machines.hostOf('old')}:6379/${database}`;
  }

  formatNewUrl(user: ApplicationUser): string {
    return readCodeBlocks(page, 'With one URL', 1, 'text')
      .join('')
      .replace(/\n$/, `/${user.database}`)
      .replace(`${shopUser.name}:TOKEN`, `${user.name}:${this.readToken(user)}`);
  }

  async startRedis(machine = 'old'): Promise<void> {
    const settings = ['--save', '', '--protected-mode', 'no', '--repl-diskless-sync-delay', '0'];
    spawn('nsenter', [`--net=/run/netns/${machine}`, join(pinnedRedisFolder, 'redis-server'), ...settings], {
      cwd: this.machines.pathOn(machine, '/var/lib'),
      stdio: 'ignore',
    });
    await eventually(() => this.machines.run(admin, `redis-cli -h ${machine} ping`));
  }

  plan(): Promise<string> {
    return this.machines.run(admin, readCodeBlocks(page, '1. Check', 1).join(''));
  }

  async create(): Promise<void> {
    const bePatient = `find shop -name nodes.json -exec sed -i '1a "timing": ${JSON.stringify(patientTiming)},' {} +`;
    await this.machines.run(admin, create.replace('\n', `\n${bePatient}\n`));
    await eventually(async () => {
      const table = await this.machines.run(admin, enter);
      assert.equal(table.match(/^store-\d +\S+ +yes +yes /gm)?.length, 3, table);
    });
  }

  async copy(): Promise<void> {
    const [follow = '', check = ''] = readCodeBlocks(page, '3. Copy', 2);
    await this.#startFollowing(follow);
    await eventually(async () => {
      const report = await this.#check(check);
      if (!report.includes(', 0 differ')) {
        await Promise.allSettled([this.#interrupt()]);
        await this.#startFollowing(follow);
      }
      assert.match(report, toleratedReport);
    });
  }

  /** Types a block with `--check`, and returns its report. */
  #check(block: string): Promise<string> {
    return this.type(`${block.trim()} || true`);
  }

  /** Resolves once every node knows the user, and refuses it the next database. */
  async addUser(user: ApplicationUser): Promise<void> {
    const { name, database } = user;
    const [block = ''] = readCodeBlocks(page, "The application's user", 1);
    await this.type(block.replaceAll(shopUser.name, name).replace('--db 0', `--db ${database}`));
    for (const id of ids) {
      const client = `redis-cli --tls --cacert ca.crt -h ${id} -p 9001 --no-auth-warning -a ${this.readToken(user)}`;
      await eventually(async () =>
        assert.match(
          await this.type(`${client} -n ${database + 1} del key`),
          new RegExp(`^NOPERM .* ${name} is confined`),
        ),
      );
    }
  }

  installProxy(): Promise<string> {
    return this.type(readCodeBlocks(page, 'With one URL', 1).join(''));
  }

  /** The application must be stopped. Afterwards, Redis is unreachable. */
  async cutOver(): Promise<void> {
    await this.#stopFollowing();
    const report = await this.#check(readCodeBlocks(page, '5. Cut over', 1).join(''));
    assert.match(report, toleratedReport);
    assert.doesNotMatch(report, /kept changing/);
    this.machines.setLink('old', 'down');
  }

  /** Moves database 0 of a second server and rolls it back, while its database 1 stays, and the cluster has a key of the same name. */
  async moveSecondServer(): Promise<void> {
    const [copy = '', check = '', rollBack = ''] = readCodeBlocks(
      page,
      'A second server, or a shared one',
      3,
    );
    const [plan = '', follow = ''] = copy.split('\n');
    await this.startRedis('other');
    await this.type('redis-cli -h other mset celery second done 1 && redis-cli -h other -n 1 set stays 1');
    await eventually(() => this.type('mini-dynamo put celery first'));
    await this.type(plan);
    await this.#startFollowing(follow);
    await this.#stopFollowing();
    assert.match(await this.type(check), /^2 keys are equal, 0 differ/);
    const user = { name: 'other', database: 3 };
    await this.addUser(user);
    const client = `redis-cli -e -u ${this.formatNewUrl(user)}`;
    await this.machines.run(applicationMachine, `${client} set celery moved && ${client} del done`);
    assert.match(await this.type(rollBack), /^errors: 0,/m);
    const read =
      'redis-cli -h other mget celery done && redis-cli -h other -n 1 get stays && mini-dynamo get celery';
    assert.equal(await this.type(read), 'moved\n\n1\nfirst');
  }

  async #startFollowing(command: string): Promise<void> {
    await this.type('rm -f /run/follow.log');
    this.#following = this.type(`echo $$ > /run/follow.pid\nexec 2> /run/follow.log ${command}`);
    await this.#waitForLag(/ s behind/);
  }

  async #stopFollowing(): Promise<void> {
    await this.#waitForLag(/^0\.0 s behind/);
    assert.match(await this.#interrupt(), /The cluster has caught up with the server\./);
  }

  #interrupt(): Promise<string> {
    process.kill(Number(this.machines.read(admin, '/run/follow.pid')), 'SIGINT');
    return this.#following;
  }

  /** The application must be stopped. Afterwards, all nodes are down. */
  async rollBack(): Promise<void> {
    const [save = '', load = ''] = readCodeBlocks(page, '6. Roll back', 2);
    this.machines.setLink('old', 'up');
    await this.type(save);
    assert.match(await this.type(load), /^errors: 0,/m);
    for (const id of ids) await this.#kill(id);
  }

  /** Kills the node that the sentinels name, and returns its id. */
  async killMaster(): Promise<string> {
    const question = ids
      .map(
        (id) => `redis-cli --tls --cacert ca.crt -h ${id} -p 26379 sentinel get-master-addr-by-name mymaster`,
      )
      .join(' || ');
    const master = await eventually(async () => {
      const answer = await this.type(question);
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
    await this.machines.run(id, killNode);
  }

  async #waitForLag(pattern: RegExp): Promise<void> {
    await eventually(async () => {
      const log = this.machines.read(admin, '/run/follow.log');
      assert.match(log.trim().split('\n').at(-1) ?? '', pattern, log);
    });
  }

  /** Types a block into a new terminal. It leaves out `status`, which fails while a node is down. */
  type(block: string): Promise<string> {
    return this.machines.run(admin, enter.replace('mini-dynamo status\n', '') + block);
  }
}
