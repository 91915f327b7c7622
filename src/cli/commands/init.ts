/** `mini-dynamo init`: writes a folder for each machine of a production cluster, and prints what to copy and run. */

import { existsSync } from 'node:fs';
import { isIPv4 } from 'node:net';
import { basename, join, resolve } from 'node:path';

import { Command, Option } from 'commander';

import { errorMessageOf } from '../../core/errors.ts';
import { raiseRunbook } from '../../core/cluster/replication-factor.ts';
import { credentialsVariable } from '../../program/api-client/credentials.ts';
import { UsageFailure } from '../../program/command-failure.ts';
import {
  addMachines,
  createCluster,
  installAllScript,
  installProxyScript,
  renewCertificates,
  replaceCa,
  updateScripts,
} from '../init/cluster-folder.ts';
import { formatCopiesAdvice } from '../init/copies-advice.ts';
import { parseHost, parseMachines, type Machine } from '../init/machines.ts';
import { planRelease, readRelease } from '../init/kubernetes-release.ts';
import { addPods, createRelease, updateSecrets } from '../init/kubernetes-steps.ts';
import { proxyUrl } from '../init/proxy-config.ts';
import { proxyConfigFile, updateProxyFiles } from '../init/proxy-files.ts';
import { withExamples } from '../options/command-options.ts';
import { parseList } from '../options/prefix-list.ts';
import { formatCommandLine, shellQuote } from '../../program/command-line.ts';
import { formatTable, printDiagnostic, printLine } from '../../program/terminal.ts';

interface InitOptions {
  readonly add?: boolean;
  readonly renew?: boolean;
  readonly newCa?: boolean;
  readonly proxy?: boolean;
  readonly scripts?: boolean;
  readonly kubernetes?: string;
  readonly appNamespace?: readonly string[];
  readonly name?: string;
  readonly san: readonly string[];
  readonly redisUnordered?: readonly unknown[];
  readonly appFlush?: boolean;
  readonly appMonitor?: boolean;
}

/** The name of the archive or npm package that is copied to each machine. It matches docs/operations/production.md. */
const packageFile = 'mini-dynamo.tgz';

/** Certificates are valid for less than this only if their CA expires earlier. */
const fullValidityMs = 364 * 86_400_000;

export const initCommand = withExamples(
  new Command('init')
    .description('write a folder for each machine: nodes file, certificates, users and systemd unit')
    .argument('<folder>', 'the output folder; your edits are never overwritten')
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
    .addOption(
      new Option(
        '--proxy',
        'write or update the files of the proxy that gives applications one URL',
      ).conflicts(['add', 'renew', 'newCa', 'name', 'san', 'redisUnordered', 'appFlush', 'appMonitor']),
    )
    .addOption(
      new Option('--scripts', "replace the folder's install scripts with those of this release").conflicts([
        'add',
        'renew',
        'newCa',
        'proxy',
        'kubernetes',
        'name',
        'san',
        'redisUnordered',
        'appFlush',
        'appMonitor',
      ]),
    )
    .addOption(
      new Option(
        '--kubernetes <namespace>',
        'write Secrets and Helm values for this namespace; the machines are pods (default: three)',
      ).conflicts(['add', 'renew', 'newCa', 'proxy']),
    )
    .option(
      '--app-namespace <namespace>',
      "with --kubernetes, where the application's Secret goes; can be repeated",
      (text: string, previous: readonly string[] | undefined) => [
        ...(previous ?? []),
        ...text.trim().split(/[\s,]+/),
      ],
    )
    .option(
      '--san <host>',
      'an additional host name for the certificates, such as a load balancer; can be repeated',
      (host: string, previous: readonly string[]) => [...previous, host],
      [],
    )
    .addOption(
      new Option(
        '--redis-unordered <list>',
        'key prefixes, such as rl:,cache:, that may leave the order of a Redis connection; for rate limiters and caches, never for locks or queues',
      )
        .argParser(addUnorderedPrefixes)
        .conflicts(['add', 'renew', 'newCa']),
    )
    .addOption(
      new Option('--app-flush', 'let the user "app" run FLUSHDB and FLUSHALL').conflicts([
        'add',
        'renew',
        'newCa',
      ]),
    )
    .addOption(
      new Option(
        '--app-monitor',
        'let the user "app" see statistics, and run CLIENT LIST and CONFIG GET',
      ).conflicts(['add', 'renew', 'newCa']),
    )
    .action(init),
  [
    ['init shop store-1=10.0.0.1 store-2=10.0.0.2 store-3=10.0.0.3', 'a new cluster'],
    ['init shop --kubernetes default', 'a new cluster in Kubernetes'],
    ['init shop --add store-4=10.0.0.4', 'add a machine'],
    ['init shop --renew', 'renew the certificates for a year'],
  ],
);

function addUnorderedPrefixes(text: string, previous: readonly unknown[] = []): readonly unknown[] {
  const prefixes = parseList(text);
  if (prefixes.length > 0 && !prefixes.includes('')) return [...previous, ...prefixes];
  throw new UsageFailure(
    '--redis-unordered takes prefixes such as rl:,cache:. The empty prefix would cover all keys, and the option is never for locks or queues.',
  );
}

async function init(folder: string, args: readonly string[], options: InitOptions): Promise<void> {
  const hosts = options.san.map(parseHost);
  const { kubernetes: namespace, appNamespace: appNamespaces = [] } = options;
  if (namespace !== undefined) {
    const { release, pods } = planRelease(args, { namespace, appNamespaces });
    const clusterName = chooseClusterName(folder, options);
    await createRelease(folder, release, { ...options, clusterName, machines: pods, hosts });
    return;
  }
  if (appNamespaces.length > 0)
    throw new UsageFailure(
      '--app-namespace needs --kubernetes. For an existing folder, see docs/operations/kubernetes.md#secrets',
    );
  if (options.scripts === true) return await replaceScripts(folder, args);
  const isExisting = options.add ?? options.renew ?? options.newCa ?? options.proxy ?? false;
  const release = isExisting ? await readRelease(folder) : undefined;
  if (options.proxy === true) {
    if (args.length > 0)
      throw new UsageFailure(
        '--proxy is for an existing folder, and takes no machines. A new cluster gets its proxy without it.',
      );
    checkClusterFolder(folder);
    if (release === undefined) await updateProxy(folder);
  } else if (options.newCa === true) {
    await createNewCa(folder, args);
    printLine(
      release === undefined
        ? 'Give this file to all machines, clients and proxies before you renew the certificates: docs/operations/runbooks.md#replace-the-ca'
        : 'Apply the Secrets and restart the applications before you renew the certificates: docs/operations/kubernetes.md#secrets',
    );
  } else if (options.renew === true) {
    const renewed = await renew(folder, { args, hosts });
    if (release === undefined) {
      printLine('To install them, run:\n');
      printInstallCommand(folder, renewed, []);
    }
  } else {
    await (release === undefined
      ? writeMachines(folder, args, { ...options, hosts })
      : addPods(folder, release, { args, hosts }));
    return;
  }
  if (release !== undefined) await updateSecrets(folder, release);
}

async function replaceScripts(folder: string, args: readonly string[]): Promise<void> {
  if (args.length > 0)
    throw new UsageFailure('--scripts applies to the whole folder, and takes no machines.');
  checkClusterFolder(folder);
  if ((await readRelease(folder)) !== undefined)
    throw new UsageFailure(`${folder} is for Kubernetes, and has no install scripts.`);
  const paths = await updateScripts(folder);
  printLine(
    paths.length === 0
      ? 'The scripts are up to date.'
      : `Updated ${paths.join(', ')}. The former scripts, with any edits of yours, are in ${join(folder, 'retired.*')}.`,
  );
}

function checkClusterFolder(folder: string): void {
  if (!existsSync(join(folder, 'ca.crt')))
    throw new UsageFailure(`${folder} has no ca.crt: specify the folder that init created for this cluster.`);
}

async function createNewCa(folder: string, args: readonly string[]): Promise<void> {
  if (args.length > 0)
    throw new UsageFailure('--new-ca applies to the whole cluster, and takes no machines.');
  await replaceCa(folder);
  printLine(
    `${join(folder, 'ca.crt')} now has a new CA, followed by the former one unless that has expired.`,
  );
}

async function renew(
  folder: string,
  { args, hosts }: Readonly<Record<'args' | 'hosts', readonly string[]>>,
): Promise<readonly Machine[]> {
  const { machines, expiresAtMs } = await renewCertificates(folder, args, hosts);
  printLine(
    `The new certificates are valid until ${new Date(expiresAtMs).toISOString().slice(0, 10)}. No restart is needed.`,
  );
  if (expiresAtMs < Date.now() + fullValidityMs)
    printDiagnostic(
      'The CA expires on that day. Replace it before: docs/operations/runbooks.md#replace-the-ca',
    );
  return machines;
}

async function writeMachines(
  folder: string,
  args: readonly string[],
  options: InitOptions & { readonly hosts: readonly string[] },
): Promise<void> {
  if (folder.includes('=') || args.length === 0) {
    const example = `${formatCommandLine('init')} shop store-1=10.0.0.1 store-2=10.0.0.2 store-3=10.0.0.3`;
    throw new UsageFailure(`Specify a folder followed by the machines, for example: ${example}`);
  }
  const machines = parseMachines(args);
  for (const {
    name,
    address: { host },
  } of machines) {
    // A short form such as 10.0.0 is valid, but more likely a slip.
    if (isIPv4(host) && !args.some((arg) => arg.includes(host)))
      printDiagnostic(`The address of ${name} is read as ${host}.`);
  }
  if (options.add !== true) return await initCluster(folder, machines, options);
  await add(folder, machines, options.hosts);
  printLine('');
  // The machine's folder is complete, and `--add` cannot be repeated.
  await updateProxy(folder).catch((error: unknown) =>
    printDiagnostic(
      `${proxyConfigFile} was not updated: ${errorMessageOf(error)}\nThen run: ${formatCommandLine('init', folder, '--proxy')}`,
    ),
  );
}

async function updateProxy(folder: string): Promise<void> {
  (await updateProxyFiles(folder)).forEach(printDiagnostic);
  printLine(`Redis applications connect to ${proxyUrl}, with the TOKEN in app.token.`);
  printLine('To install or update the proxy for that URL on their machines, which need HAProxy, run:\n');
  printLine(`  sh ${shellQuote(join(folder, installProxyScript))} APPLICATION-HOST...`);
}

function chooseClusterName(folder: string, { name }: { readonly name?: string | undefined }): string {
  const clusterName = name ?? basename(resolve(folder));
  if (!/^[A-Za-z0-9._-]{1,64}$/.test(clusterName)) {
    throw new UsageFailure(
      `${JSON.stringify(clusterName)} is not a valid cluster name: give --name with 1 to 64 letters, digits, ".", "_" or "-".`,
    );
  }
  return clusterName;
}

async function initCluster(
  folder: string,
  machines: readonly Machine[],
  {
    hosts,
    name,
    redisUnordered,
    appFlush = false,
    appMonitor = false,
  }: InitOptions & { readonly hosts: readonly string[] },
): Promise<void> {
  const clusterName = chooseClusterName(folder, { name });
  await createCluster(folder, { clusterName, machines, hosts, redisUnordered, appFlush, appMonitor });
  printLine(
    `${folder} now contains a folder for each machine of the cluster ${clusterName}, and these secrets:\n`,
  );
  const extraRights = (appFlush ? 'flush, ' : '') + (appMonitor ? 'monitor, ' : '');
  const secrets = [
    ['ca.key', 'signs certificates: keep it safe, and off the machines'],
    ['admin.env', 'the credentials of the "admin" user, for CLI commands'],
    ['app.token', `the password of the "app" user, who may read, write, ${extraRights}publish and subscribe`],
    ['monitor.token', 'the token for Prometheus'],
  ];
  printLine(formatTable(secrets.map(([file = '', purpose = '']) => [`  ${file}`, purpose])));
  printPrerequisites();
  printLine(`  sh ${shellQuote(join(folder, installAllScript))} ${packageFile}`);
  printLine('\nThen write a first key, and delete it again:\n');
  const login = `${credentialsVariable}="app:$(cat ${shellQuote(join(folder, 'app.token'))})"`;
  for (const args of [
    ['put', 'greeting', 'hello'],
    ['delete', 'greeting'],
  ])
    printLine(`  ${login} ${formatCommandLine(...args, '--config', join(folder, 'nodes.json'))}`);
  printLine('');
  await updateProxy(folder);
  if (machines.length < 3)
    printDiagnostic(
      `With fewer than three machines, requests fail whenever a machine is down. More machines help only once n is raised: ${raiseRunbook}`,
    );
}

async function add(folder: string, machines: readonly Machine[], hosts: readonly string[]): Promise<void> {
  await addMachines(folder, machines, hosts);
  printLine(`${folder} now contains a folder for ${machines.map(({ name }) => name).join(', ')}.`);
  printPrerequisites();
  printInstallCommand(folder, machines, [packageFile]);
  const copiesAdvice = await formatCopiesAdvice(folder);
  if (copiesAdvice !== undefined) printLine(`\n${copiesAdvice}`);
  const configArgs = ['--config', join(folder, 'nodes.json')];
  printLine(
    '\nA new machine owns no data after it joins. Plan a rebalance, or have the new machine replace an old one:\n',
  );
  printLine(`  export "$(grep '^${credentialsVariable}=' ${shellQuote(join(folder, 'admin.env'))})"`);
  printLine(`  ${formatCommandLine('plan', ...configArgs)}`);
}

function printPrerequisites(): void {
  printLine('\nThe archive contains Node. With the npm package, each machine needs Node 26 or newer.');
  printLine(`Save either as ${packageFile}, then run:\n`);
}

function printInstallCommand(
  folder: string,
  machines: readonly Machine[],
  packages: readonly string[],
): void {
  const targets = machines.map(({ name, address }) => `${name}=${address.host}`);
  printLine(`  sh ${[shellQuote(join(folder, installAllScript)), ...packages, ...targets].join(' ')}`);
}
