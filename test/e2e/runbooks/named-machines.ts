/**
 * Real machines that the caller names, reached over `ssh` as root. In every command, their addresses replace those of the manual.
 *
 * The runbooks reboot them, power one off, and leave their files behind. So a machine that has Node or any file of mini-dynamo is refused.
 */

import assert from 'node:assert/strict';
import { execFileSync, spawnSync } from 'node:child_process';
import { mkdtempSync, readFileSync, realpathSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { basename, dirname, join } from 'node:path';

import { findProgram } from '../../../scripts/test/environment.mjs';
import { shellQuote } from '../../../src/program/command-line.ts';
import { admin, runOnMachine, type Machines } from './machines.ts';

const listLeftovers = `command -v node; command -v npm; command -v mini-dynamo
ls -d /etc/mini-dynamo* /etc/cron.d/mini-dynamo /var/lib/mini-dynamo* /var/backups/shop* /opt/node shop backup data store-? 2> /dev/null; true`;

export class NamedMachines implements Machines {
  readonly #ids: readonly string[];
  readonly #addresses: ReadonlyMap<string, string>;
  /** For downloads, and for the sockets through which `ssh` shares its connections. */
  readonly #folder = mkdtempSync(join(tmpdir(), 'mini-dynamo-ssh-'));

  /** `list` has the form `admin=192.0.2.10,store-1=192.0.2.1`. Throws unless it has an empty machine for each id. */
  constructor(ids: readonly string[], list: string) {
    process.on('exit', () => rmSync(this.#folder, { recursive: true }));
    this.#ids = ids;
    this.#addresses = new Map(
      Array.from(list.matchAll(/([\w-]+)=([\d.]+)/g), ([, id = '', address = '']) => [id, address]),
    );
    const missing = [admin, ...ids].filter((id) => !this.#addresses.has(id));
    assert.ok(missing.length === 0, `--machines needs NAME=IPV4-ADDRESS for ${missing.join(', ')}`);
    for (const id of [admin, ...ids]) {
      const leftovers = this.#runSync(id, listLeftovers);
      assert.ok(leftovers === '', `${id} is not empty:\n${leftovers}`);
    }
  }

  hostOf(id: string): string {
    return this.#addresses.get(id) ?? assert.fail(`no machine is named ${id}`);
  }

  run(id: string, commands: string): Promise<string> {
    const translated = commands.replaceAll(/\b10\.0\.0\.(\d+)\b/g, (address, number: string) =>
      this.hostOf(this.#ids[Number(number) - 1] ?? address),
    );
    const words = this.#sshArguments(id, `sh -ec ${shellQuote(translated)} < /dev/null`);
    return runOnMachine(['ssh', '-n', ...words], { id, commands, env: process.env });
  }

  read(id: string, path: string): string {
    return this.#runSync(id, `cat ${shellQuote(path)}`);
  }

  download(id: string, path: string): string {
    const copy = join(this.#folder, basename(path));
    writeFileSync(copy, this.read(id, path));
    return copy;
  }

  upload(id: string, { from, to }: { readonly from: string; readonly to: string }): void {
    this.#runSync(id, `cat > ${shellQuote(to)}`, readFileSync(from));
  }

  /** Unpacks this process's Node and the npm of its `PATH` in `/opt/node`, as docs/operations/production.md describes. */
  async installNode(id: string): Promise<void> {
    const npm = dirname(dirname(realpathSync(findProgram('npm') ?? assert.fail('npm is not on the PATH'))));
    await this.run(id, 'mkdir -p /opt/node/bin /opt/node/lib/node_modules/npm');
    this.upload(id, { from: process.execPath, to: '/opt/node/bin/node' });
    const files = execFileSync('tar', ['-cC', npm, '.'], { maxBuffer: Infinity });
    this.#runSync(id, 'tar -xC /opt/node/lib/node_modules/npm', files);
    await this.run(
      id,
      `chmod +x /opt/node/bin/node
      ln -s ../lib/node_modules/npm/bin/npm-cli.js /opt/node/bin/npm
      ln -s /opt/node/bin/node /opt/node/bin/npm /usr/local/bin`,
    );
    // An operator would put /opt/node/bin on the PATH instead.
    if (id === admin) await this.run(id, 'ln -s /opt/node/bin/mini-dynamo /usr/local/bin');
  }

  async removeNode(id: string): Promise<void> {
    await this.run(id, 'rm -r /opt/node; cd /usr/local/bin; rm -f node npm mini-dynamo');
  }

  async lose(id: string): Promise<void> {
    await this.run(id, 'systemd-run --on-active 1 systemctl poweroff');
  }

  logs(): string {
    const readLog = (id: string): string =>
      spawnSync('ssh', this.#sshArguments(id, "journalctl --unit 'mini-dynamo*' --lines 25"), {
        encoding: 'utf8',
      }).stdout;
    return this.#ids.map((id) => `--- ${id}\n${readLog(id)}`).join('\n');
  }

  #runSync(id: string, command: string, input?: Buffer): string {
    return execFileSync('ssh', this.#sshArguments(id, command), { encoding: 'utf8', input: input ?? '' });
  }

  #sshArguments(id: string, command: string): readonly string[] {
    const options = [
      'BatchMode=yes',
      'ConnectTimeout=10',
      'ServerAliveInterval=5',
      'ControlMaster=auto',
      'ControlPersist=10',
      `ControlPath=${join(this.#folder, id)}`,
    ];
    return [...options.flatMap((option) => ['-o', option]), `root@${this.hostOf(id)}`, command];
  }
}
