/**
 * Emulated machines on which the commands in the operations manual run. Each has a network namespace and a root directory with its own
 * `/etc`, `/var`, `/root` and `/usr/local`. The host's `/usr` is mounted read-only. The scripts in `stand-ins` replace programs that cannot
 * run there, such as `systemctl` and `ssh`.
 *
 * Must run as root inside isolated namespaces (`network-namespace.ts`). The machines are removed when those namespaces are destroyed.
 */

import { execFileSync } from 'node:child_process';
import { copyFileSync, readFileSync } from 'node:fs';
import { join } from 'node:path';

import { shellQuote } from '../../../src/program/command-line.ts';
import { serverPath } from '../failover/documented-proxies.ts';
import { FaultNetwork } from '../faults/fault-network.ts';
import { admin, applicationMachine, runOnMachine, type Machines } from './machines.ts';

const repository = join(import.meta.dirname, '../../..');
const environment = { HOME: '/root', PATH: '/usr/local/bin:/usr/bin:/bin:/usr/sbin:/sbin' };
const standIns = join(import.meta.dirname, 'stand-ins');

export class EmulatedMachines implements Machines {
  readonly #ids: readonly string[];
  readonly #network: FaultNetwork;

  /** Machines can resolve each other as `<id>` and as `<id>.<domain>`. */
  constructor(ids: readonly string[], domain = 'example.org') {
    this.#ids = ids;
    this.#network = new FaultNetwork(ids);
    const hosts = ['127.0.0.1 localhost', ...ids.map((id) => `${this.hostOf(id)} ${id}.${domain} ${id}`)];
    const script = [
      'umask 022',
      ...[...ids, admin].flatMap((id) => rootCommands(this.pathOn(id, ''), hosts)),
      ...ids.map((id) => `ln -s ${id} /run/machines/${this.hostOf(id)}`),
      ...['/run/machines', '/run/netns'].flatMap((path) => [
        `mkdir ${this.pathOn(admin, path)}`,
        `mount --rbind ${path} ${this.pathOn(admin, path)}`,
      ]),
    ];
    execFileSync('sh', ['-ec', script.join('\n')], { env: environment });
    if (ids.includes(applicationMachine))
      this.upload(applicationMachine, { from: serverPath('haproxy'), to: '/usr/local/bin/haproxy' });
  }

  hostOf(id: string): string {
    return this.#network.hostOf(id);
  }

  /** Translates a path on machine `id` to a path that this process can open. */
  pathOn(id: string, path: string): string {
    return `${id === admin ? '/run/admin' : `/run/machines/${id}`}${path}`;
  }

  read(id: string, path: string): string {
    return readFileSync(this.pathOn(id, path), 'utf8');
  }

  download(id: string, path: string): string {
    return this.pathOn(id, path);
  }

  upload(id: string, { from, to }: { readonly from: string; readonly to: string }): void {
    copyFileSync(from, this.pathOn(id, to));
  }

  run(id: string, commands: string): Promise<string> {
    const enter = id === admin ? [] : this.#network.commandOf(id);
    const words = [...enter, 'chroot', this.pathOn(id, ''), 'sh', '-ec', `cd\n${commands}`];
    return runOnMachine(words, { id, commands, env: environment });
  }

  async installNode(id: string): Promise<void> {
    this.upload(id, { from: process.execPath, to: '/usr/local/bin/node' });
    this.upload(id, { from: join(standIns, 'npm'), to: '/usr/local/bin/npm' });
    await this.run(id, 'chmod 755 /usr/local/bin/node /usr/local/bin/npm');
  }

  async removeNode(id: string): Promise<void> {
    await this.run(id, 'rm /usr/local/bin/node /usr/local/bin/npm');
  }

  lose(id: string): Promise<void> {
    return Promise.resolve(this.setLink(id, 'down'));
  }

  /** Sets the machine's network link. While it is down, it drops all packets. */
  setLink(id: string, state: 'up' | 'down'): void {
    execFileSync('ip', ['link', 'set', id, state], { env: environment });
  }

  logs(): string {
    return this.#ids
      .map((id) => `--- ${id}\n${this.read(id, '/var/log/journal').split('\n').slice(-25).join('\n')}`)
      .join('\n');
  }
}

/** Commands that build the root directory of a machine. */
function rootCommands(root: string, hosts: readonly string[]): readonly string[] {
  const own =
    'dev etc/cron.d etc/systemd/system opt/dependencies proc root run tmp usr var/backups var/lib var/log';
  // Earlier releases depend on these.
  const dependencies = ['commander'].map((name) => shellQuote(join(repository, 'node_modules', name)));
  return [
    `mkdir -p ${root}`,
    `cd ${root}`,
    `mkdir -p ${own}`,
    'chmod 700 root',
    'chmod 1777 tmp',
    'for name in usr bin sbin lib lib64; do',
    '  if [ -L /$name ]; then cp -P /$name .',
    '  elif [ -d /$name ]; then mkdir -p $name; mount --bind /$name $name; mount -o remount,bind,ro $name; fi',
    'done',
    'mount --rbind /dev dev',
    'mount --rbind /proc proc',
    'mount -t tmpfs -o mode=755 tmpfs usr/local',
    'mkdir usr/local/bin',
    `install -m 755 ${shellQuote(standIns)}/* usr/local/bin`,
    'rm usr/local/bin/npm',
    // Hide the host's own Node and npm.
    'for name in node npm; do file=.$(realpath -m /usr/bin/$name); [ ! -e "$file" ] || mount --bind /dev/null "$file"; done',
    'touch var/log/journal',
    `cp -rL ${dependencies.join(' ')} opt/dependencies`,
    'chmod -R a+rX opt',
    'echo root:x:0:0::/root:/bin/sh > etc/passwd',
    'echo root:x:0: > etc/group',
    `printf '%s\\n' ${hosts.map((line) => shellQuote(line)).join(' ')} > etc/hosts`,
    "echo 'hosts: files' > etc/nsswitch.conf",
  ];
}
