/** `mini-dynamo init`: writes a folder for each machine of a production cluster, and prints what to copy and run. */

import { isIPv4 } from 'node:net';
import { basename, join, resolve } from 'node:path';

import { Command, Option } from 'commander';

import { loginVariable } from '../../program/api-client/login.ts';
import { UsageFailure } from '../../program/command-failure.ts';
import { addMachines, createCluster, renewCertificates, replaceAuthority } from '../init/cluster-folder.ts';
import { parseHost, parseMachines, type Machine } from '../init/machines.ts';
import { withExamples } from '../options/command-options.ts';
import { printedCommand, quoted } from '../../program/printed-command.ts';
import { formatTable, remark, say } from '../../program/terminal.ts';

interface InitOptions {
  readonly add?: boolean;
  readonly renew?: boolean;
  readonly newCa?: boolean;
  readonly name?: string;
  readonly san: readonly string[];
}

/** The name of the npm tarball that is copied to each machine. It matches docs/operations/production.md. */
const packageFile = 'mini-dynamo.tgz';

/** Certificates are valid for less than this only if their CA expires earlier. */
const shortValidityMs = 364 * 86_400_000;

export const initCommand = withExamples(
  new Command('init')
    .description('write a folder for each machine: nodes file, certificates, users and systemd unit')
    .argument('<folder>', 'the output folder; existing files are never overwritten')
    .argument('[machines...]', 'name=address of each machine; the default port is 9001')
    .option('--name <name>', 'the name of the cluster (default: the name of the folder)')
    .addOption(
      new Option('--add', 'write the folders of machines that join the running cluster').conflicts([
        'renew',
        'name',
      ]),
    )
    .addOption(
      new Option('--renew', 'issue new certificates for the named machines (default: all)').conflicts('name'),
    )
    .addOption(
      new Option('--new-ca', 'replace the CA, whose key is lost or which expires').conflicts([
        'add',
        'renew',
        'name',
        'san',
      ]),
    )
    .option(
      '--san <host>',
      'an additional host name for the certificates, such as a load balancer; can be repeated',
      (host: string, before: readonly string[]) => [...before, host],
      [],
    )
    .action(init),
  [
    ['init shop store-1=10.0.0.1 store-2=10.0.0.2 store-3=10.0.0.3', 'a new cluster'],
    ['init shop --add store-4=10.0.0.4', 'add a machine'],
    ['init shop --renew', 'renew the certificates for a year'],
  ],
);

async function init(folder: string, words: readonly string[], options: InitOptions): Promise<void> {
  const hosts = options.san.map(parseHost);
  if (options.newCa === true) {
    if (words.length > 0)
      throw new UsageFailure('--new-ca applies to the whole cluster, and takes no machines.');
    await replaceAuthority(folder);
    say(`${join(folder, 'ca.crt')} now has a new CA, followed by the former one unless that has expired.`);
    say(
      'Give this file to all machines and clients before you renew the certificates: docs/operations/runbooks.md#replace-the-ca',
    );
    return;
  }
  if (options.renew === true) {
    const { machines: renewed, expiresMs } = await renewCertificates(folder, words, hosts);
    say(
      `The new certificates are valid until ${new Date(expiresMs).toISOString().slice(0, 10)}. Install them with these commands; no restart is needed:\n`,
    );
    for (const machine of renewed) sayInstall(folder, machine, []);
    if (expiresMs < Date.now() + shortValidityMs)
      remark('The CA expires on that day. Replace it before: docs/operations/runbooks.md#replace-the-ca');
    return;
  }
  if (folder.includes('=') || words.length === 0) {
    const example = `${printedCommand('init')} shop store-1=10.0.0.1 store-2=10.0.0.2 store-3=10.0.0.3`;
    throw new UsageFailure(`Specify a folder followed by the machines, for example: ${example}`);
  }
  const machines = parseMachines(words);
  for (const {
    name,
    address: { host },
  } of machines) {
    // A short form such as 10.0.0 is valid, but more likely a slip.
    if (isIPv4(host) && !words.some((word) => word.includes(host)))
      remark(`The address of ${name} is read as ${host}.`);
  }
  if (options.add === true) await add(folder, machines, hosts);
  else await found(folder, machines, { hosts, name: options.name });
}

async function found(
  folder: string,
  machines: readonly Machine[],
  { hosts, name }: { readonly hosts: readonly string[]; readonly name: string | undefined },
): Promise<void> {
  const clusterName = name ?? basename(resolve(folder));
  if (!/^[A-Za-z0-9._-]{1,64}$/.test(clusterName)) {
    throw new UsageFailure(
      `${JSON.stringify(clusterName)} is not a valid cluster name: give --name with 1 to 64 letters, digits, ".", "_" or "-".`,
    );
  }
  await createCluster(folder, { clusterName, machines, hosts });
  say(`${folder} now contains a folder for each machine of the cluster ${clusterName}, and these secrets:\n`);
  const secrets = [
    ['ca.key', 'signs certificates: keep it safe, and off the machines'],
    ['admin.env', 'the credentials of the "admin" user, for CLI commands'],
    ['app.token', 'the password of the "app" user, who may read, write, publish and subscribe'],
    ['monitor.token', 'the token for Prometheus'],
  ];
  say(formatTable(secrets.map(([file = '', purpose = '']) => [`  ${file}`, purpose])));
  sayInstallations(folder, machines);
  const put = printedCommand('put', 'greeting', 'hello', '--config', join(folder, 'nodes.json'));
  say(
    `\nThen write the first key:\n\n  ${loginVariable}="app:$(cat ${quoted(join(folder, 'app.token'))})" ${put}`,
  );
  if (machines.length < 3)
    remark('With fewer than three machines, requests fail whenever a machine is down.');
}

async function add(folder: string, machines: readonly Machine[], hosts: readonly string[]): Promise<void> {
  await addMachines(folder, machines, hosts);
  say(`${folder} now contains a folder for ${machines.map(({ name }) => name).join(', ')}.`);
  sayInstallations(folder, machines);
  const config = ['--config', join(folder, 'nodes.json')];
  say(
    '\nA new machine owns no data after it joins. Plan a rebalance, or have the new machine replace an old one:\n',
  );
  say(`  export "$(cat ${quoted(join(folder, 'admin.env'))})"`);
  say(`  ${printedCommand('plan', ...config)}`);
}

function sayInstallations(folder: string, machines: readonly Machine[]): void {
  say(`\nEach machine needs Node 20.16 or newer. Save the package as ${packageFile}, then run:\n`);
  for (const machine of machines) sayInstall(folder, machine, [packageFile]);
}

function sayInstall(folder: string, { name, address: { host } }: Machine, packages: readonly string[]): void {
  const target = `root@${host.includes(':') ? `[${host}]` : host}:`;
  say(`  ${['scp', '-r', join(folder, name), ...packages, target].map((word) => quoted(word)).join(' ')}`);
  say(`  ${['ssh', `root@${host}`, 'sh', `${name}/install.sh`, ...packages].join(' ')}`);
}
