/**
 * The folder that `init` writes. This module overwrites no file: it moves old certificates and scripts to a subfolder.
 *
 *   ca.key                           the CA's private key, never copied to a machine
 *   ca.crt, nodes.json, users.json   for commands that run in this folder, and for machines that are added
 *   admin.env, app.token, monitor.token
 *   install-all.sh                   installs the first machines over ssh
 *   proxy.cfg, install-proxy.sh, …   for the machines of applications (`proxy-files.ts`)
 *   secrets.yaml, values.yaml, …     for Kubernetes, instead of the scripts (`kubernetes-files.ts`)
 *   <machine>/                       everything that this machine needs, with install.sh
 *   retired.<time>/                  certificates and keys from before a renewal or a new CA, and scripts from before an update
 */

import { createPrivateKey, X509Certificate } from 'node:crypto';
import { existsSync } from 'node:fs';
import { mkdir, readdir, readFile, writeFile } from 'node:fs/promises';
import { isIP } from 'node:net';
import { dirname, join } from 'node:path';

import { generateToken, hashToken } from '../../serving/access/password-hash.ts';
import { decodeTextFile } from '../../platform/text-file.ts';
import { formatAddress, type Address } from '../../program/address.ts';
import { credentialsVariable } from '../../program/api-client/credentials.ts';
import { clientAddressOf, defaultQuorumFor, listMainNodes } from '../../config/cluster-settings.ts';
import { parseNodesFile } from '../../config/nodes-file.ts';
import { UsageFailure } from '../../program/command-failure.ts';
import { parseJson, readJsonText } from '../../program/json/json-file.ts';
import { formatInlineJson, withMember } from '../../program/json/json-member.ts';
import { describeCause } from '../../program/system-error.ts';
import { printDiagnostic } from '../../program/terminal.ts';
import { isEncryptedKey } from '../../platform/tls/peer-certificate.ts';
import {
  createCa,
  certificateExpiryMs,
  hasKeyIdentifier,
  subjectAltNames,
  splitCertificates,
  type CertAndKey,
} from './certificate-authority.ts';
import { issueMachineCertificate, type SigningCa } from './machine-certificate.ts';
import type { Machine } from './machines.ts';
import { renameWithRetries } from '../../platform/disk/rename-with-retries.ts';

/** File contents, keyed by their paths relative to the folder. */
type Files = Readonly<Record<string, string>>;

/** The files that are copied into every machine's folder. */
type SharedFiles = Readonly<Record<'nodes.json' | 'users.json' | 'ca.crt' | 'admin.env', string>>;

/** The name of the script that installs all machines of a new cluster. */
export const installAllScript = 'install-all.sh';
export const installProxyScript = 'install-proxy.sh';

/** The package's scripts and units, which `init` copies. */
export const deployFolder = join(import.meta.dirname, '..', '..', '..', 'deploy');
/** The minimum partition count. The count cannot be changed later, so even the minimum is enough for dozens of machines. */
const partitionsMin = 256;
const partitionsPerMachine = 32;
const defaultSentinelPort = 26_379;

/** Writes the folder of a new cluster. `hosts` are extra subject alternative names for every certificate. */
export async function createCluster(
  folder: string,
  {
    clusterName,
    machines,
    hosts,
    redisUnordered = [],
    appFlush = false,
    appMonitor = false,
    isForPods = false,
  }: {
    readonly clusterName: string;
    readonly machines: readonly Machine[];
    readonly hosts: readonly string[];
    /** Is validated as part of the nodes file. */
    readonly redisUnordered?: readonly unknown[] | undefined;
    /** Whether the user `app` may flush. This also turns on `redisFlush`. */
    readonly appFlush?: boolean;
    readonly appMonitor?: boolean;
    /** Whether the machines are pods, which need no scripts or units. */
    readonly isForPods?: boolean;
  },
): Promise<void> {
  const nodesText = formatNodesFile(clusterName, machines, { redisUnordered, redisFlush: appFlush });
  parseNodesFile(nodesText, 'nodes.json');
  const caPair = await createCa(clusterName);
  const ca = { ...caPair, trusted: caPair.cert };
  const [admin, app, monitor] = [generateToken(), generateToken(), generateToken()];
  const users = {
    admin: { token: hashToken(admin), admin: true },
    app: {
      token: hashToken(app),
      write: [''],
      channels: [''],
      ...(appFlush && { flush: true }),
      ...(appMonitor && { monitor: true }),
    },
    monitor: { token: hashToken(monitor), monitor: true },
  };
  const shared = {
    'nodes.json': nodesText,
    'users.json': formatObject(
      Object.entries(users).map(([name, user]) => `"${name}": ${formatInlineJson(user)}`),
    ),
    'ca.crt': ca.cert,
    'admin.env': `${credentialsVariable}=admin:${admin}\n`,
  };
  const files = {
    ...shared,
    'ca.key': ca.key,
    'app.token': `${app}\n`,
    'monitor.token': `${monitor}\n`,
    ...(!isForPods && {
      [installAllScript]: await formatInstallAllScript(machines.map(formatInstallLine)),
    }),
  };
  for (const machine of machines)
    Object.assign(
      files,
      await buildMachineFiles(machine, { shared, ca, hosts, allMachines: machines, isForPods }),
    );
  await writeNewFiles(folder, files);
}

/** Writes a folder for each machine that will join the running cluster. The machine may be new, or a known machine with an empty disk. */
export async function addMachines(
  folder: string,
  machines: readonly Machine[],
  hosts: readonly string[],
  { isForPods = false } = {},
): Promise<void> {
  const ca = await readCa(folder);
  const nodesPath = join(folder, 'nodes.json');
  const nodesText = await readJsonText(nodesPath, '');
  const listedMachines = parseMachinesFromFile(nodesText, nodesPath);
  const existingNames = await listMachineNames(folder);
  const shared = {
    'users.json': await readJsonText(join(folder, 'users.json'), ''),
    'ca.crt': ca.trusted,
    'admin.env': await readText(folder, 'admin.env'),
  };
  const sharedAltNames = await commonAltNames(folder, existingNames);
  const allMachines = [
    ...listedMachines,
    ...machines.filter((machine) => !checkListed(machine, listedMachines)),
  ];
  const files = {};
  for (const machine of machines) {
    const joinAddress = listedMachines.find(({ name }) => name !== machine.name)?.address;
    if (joinAddress === undefined)
      throw new UsageFailure(`${nodesPath} has no other machine through which ${machine.name} could join.`);
    const isListed = checkListed(machine, listedMachines);
    const machineNodesText = isListed ? nodesText : withMachine(nodesText, machine);
    parseNodesFile(machineNodesText, nodesPath);
    const options = {
      shared: { ...shared, 'nodes.json': machineNodesText },
      ca,
      hosts: [...sharedAltNames, ...hosts],
      joinAddress,
      allMachines,
      isForPods,
    };
    Object.assign(files, await buildMachineFiles(machine, options));
  }
  await writeNewFiles(folder, files);
}

/**
 * Issues new keys and certificates for the named machines (default: all), keeping their subject alternative names. Resolves to the machines
 * whose certificates were renewed, and to the time at which these expire.
 */
export async function renewCertificates(
  folder: string,
  names: readonly string[],
  hosts: readonly string[],
): Promise<{ readonly machines: readonly Machine[]; readonly expiresAtMs: number }> {
  const ca = await readCa(folder);
  const existingNames = await listMachineNames(folder);
  const unknownName = names.find((name) => !existingNames.includes(name));
  if (unknownName !== undefined || existingNames.length === 0) {
    throw new UsageFailure(
      `${folder} has no folder for ${unknownName ?? 'any machine'}. Machines found: ${existingNames.join(', ') || 'none'}.`,
    );
  }
  const selectedNames = names.length === 0 ? existingNames : [...new Set(names)];
  const files: Record<string, string> = {};
  const machines: Machine[] = [];
  const allMachines = await listMachines(folder);
  let expiresAtMs = Infinity;
  for (const name of selectedNames) {
    const listedMachines = parseMachinesFromFile(
      await readText(folder, `${name}/nodes.json`),
      join(folder, name, 'nodes.json'),
    );
    machines.push(...listedMachines.filter((machine) => machine.name === name));
    const previousAltNames = subjectAltNames(await readText(folder, `${certPathStem(name)}.crt`));
    const altNames = [name, ...previousAltNames, ...hosts];
    const pair = await issueMachineCertificate(ca, { name, altNames, allMachines });
    expiresAtMs = Math.min(expiresAtMs, certificateExpiryMs(pair.cert));
    Object.assign(files, certFiles(name, pair));
  }
  await replaceFiles(folder, files);
  return { machines, expiresAtMs };
}

/**
 * Creates a new CA, which needs no `ca.key`. Every `ca.crt` in the folder then has the new CA first, followed by the former CAs that have
 * not expired, so that nodes and clients can accept both while the certificates are renewed.
 */
export async function replaceCa(folder: string): Promise<void> {
  const previousCerts = splitCertificates(await readText(folder, 'ca.crt')).filter(
    (cert) => certificateExpiryMs(cert) > Date.now(),
  );
  const nodesPath = join(folder, 'nodes.json');
  const { config } = parseNodesFile(await readJsonText(nodesPath, ''), nodesPath);
  const { cert, key } = await createCa(config.clusterName);
  const paths = ['ca.crt', ...(await listMachineNames(folder)).map((name) => `${name}/ca.crt`)];
  const caBundle = [cert, ...previousCerts].join('');
  await replaceFiles(folder, { ...Object.fromEntries(paths.map((path) => [path, caBundle])), 'ca.key': key });
}

/**
 * Replaces the folder's install scripts with those of this release, and resolves to the paths of those that differed. `install-all.sh`
 * keeps its list of machines. Units are left alone, since they hold a machine's options.
 */
export async function updateScripts(folder: string): Promise<readonly string[]> {
  const scripts: Record<string, string> = {};
  const machines = await listMachines(folder);
  for (const { name, address } of machines) {
    if (existsSync(join(folder, name))) scripts[`${name}/install.sh`] = await formatInstallScript(address);
  }
  const readExisting = async (path: string): Promise<string | undefined> =>
    existsSync(join(folder, path)) ? await readText(folder, path) : undefined;
  const machineLines = (await readExisting(installAllScript))?.match(/^[ \t]*install_machine .*/gm);
  scripts[installAllScript] = await formatInstallAllScript(machineLines ?? machines.map(formatInstallLine));
  if (existsSync(join(folder, installProxyScript)))
    scripts[installProxyScript] = await readText(deployFolder, installProxyScript);
  const outdated: Record<string, string> = {};
  for (const [path, text] of Object.entries(scripts)) {
    if (text !== (await readExisting(path))) outdated[path] = text;
  }
  await replaceFiles(folder, outdated);
  return Object.keys(outdated);
}

/** The machines in the folder's nodes file, and those that were added: each of these is listed only in its own nodes file. */
export async function listMachines(folder: string): Promise<readonly Machine[]> {
  const readListed = async (path: string): Promise<readonly Machine[]> =>
    parseMachinesFromFile(await readText(folder, path), join(folder, path));
  const machines = [...(await readListed('nodes.json'))];
  for (const name of await listMachineNames(folder)) {
    const hasName = (machine: Machine): boolean => machine.name === name;
    if (!machines.some(hasName)) machines.push(...(await readListed(`${name}/nodes.json`)).filter(hasName));
  }
  return machines;
}

/** Writes `files`, and moves those that they replace to a subfolder. */
async function replaceFiles(folder: string, files: Files): Promise<void> {
  const retiredFolder = join(folder, `retired.${new Date().toISOString().replaceAll(':', '')}`);
  for (const path of Object.keys(files)) {
    await mkdir(dirname(join(retiredFolder, path)), { recursive: true, mode: 0o700 });
    if (existsSync(join(folder, path)))
      await renameWithRetries(join(folder, path), join(retiredFolder, path));
    await writeFile(join(folder, path), files[path] ?? '', { flag: 'wx', mode: 0o600 });
  }
}

async function buildMachineFiles(
  { name, address }: Machine,
  options: {
    readonly shared: SharedFiles;
    readonly ca: SigningCa;
    readonly hosts: readonly string[];
    readonly joinAddress?: Address;
    /** All machines of the cluster, this one included. */
    readonly allMachines: readonly Machine[];
    readonly isForPods: boolean;
  },
): Promise<Files> {
  const { shared, ca, hosts, joinAddress, allMachines } = options;
  const altNames = [name, address.host, ...hosts];
  const certificate = certFiles(name, await issueMachineCertificate(ca, { name, altNames, allMachines }));
  // The nodes file records the pod's address.
  if (options.isForPods) return { ...certificate, [`${name}/nodes.json`]: shared['nodes.json'] };
  const isHostName = isIP(address.host) === 0;
  const sentinelAddress = formatAddress({
    host: address.host,
    port: chooseSentinelPorts(allMachines).get(name) ?? defaultSentinelPort,
  });
  const serveFlags = [
    `--id ${name}`,
    // A machine's own host name often resolves to a loopback address, so listen on all interfaces.
    ...(isHostName ? [`--listen :${address.port}`] : []),
    ...(joinAddress === undefined ? [] : [`--join ${formatAddress(joinAddress)}`]),
  ];
  const unit = (await readText(deployFolder, 'mini-dynamo.service'))
    .replace(/^# %l .*\n/m, '')
    .replace('--id %l', serveFlags.join(' '))
    .replace(
      /^Environment=.*\n/m,
      '$&# The port for Sentinel clients. It is a variable because earlier releases would refuse the flag.\n' +
        `Environment=MINI_DYNAMO_SENTINEL_LISTEN=${isHostName ? sentinelAddress.slice(address.host.length) : sentinelAddress}\n`,
    );
  const machineFiles = {
    ...shared,
    ...(collidesWithCa(name) && {
      'nodes.json': shared['nodes.json'].replaceAll(/\{id\}(?=\.(?:crt|key)")/g, '{id}.node'),
    }),
    'mini-dynamo.service': unit,
    'install.sh': await formatInstallScript(address),
  };
  return {
    ...Object.fromEntries(Object.entries(machineFiles).map(([file, text]) => [`${name}/${file}`, text])),
    ...certificate,
  };
}

/** Names and hosts need no quoting (`machines.ts`). */
function formatInstallLine({ name, address }: Machine): string {
  return `install_machine ${name} ${address.host}`;
}

async function formatInstallAllScript(machineLines: readonly string[]): Promise<string> {
  return (await readText(deployFolder, installAllScript)) + machineLines.map((line) => `${line}\n`).join('');
}

async function formatInstallScript({ host }: Address): Promise<string> {
  return (await readText(deployFolder, 'install.sh')).replace(
    /^host=$/m,
    `host=${isIP(host) === 0 ? '' : host}`,
  );
}

/** Gives each machine the first port from 26379 that no node or other machine on its host has. */
function chooseSentinelPorts(machines: readonly Machine[]): ReadonlyMap<string, number> {
  // A host name may lead to the same machine as another name or address, which is certain only for loopback.
  const canonicalHost = ({ host }: Address): string =>
    /^(?:localhost|127\.[\d.]+|::1)$/.test(host) ? 'localhost' : host;
  const usedAddresses = new Set(machines.map(({ address }) => `${canonicalHost(address)} ${address.port}`));
  return new Map(
    machines.map(({ name, address }) => {
      let port = defaultSentinelPort;
      while (usedAddresses.has(`${canonicalHost(address)} ${port}`)) port++;
      usedAddresses.add(`${canonicalHost(address)} ${port}`);
      return [name, port];
    }),
  );
}

function certFiles(name: string, { cert, key }: CertAndKey): Files {
  return { [`${certPathStem(name)}.crt`]: cert, [`${certPathStem(name)}.key`]: key };
}

/** The path of a machine's certificate and key, without their endings. */
function certPathStem(name: string): string {
  return `${name}/${name}${collidesWithCa(name) ? '.node' : ''}`;
}

/** Whether `<name>.crt` is `ca.crt`, also on a file system that ignores case. */
function collidesWithCa(name: string): boolean {
  return name.toLowerCase() === 'ca';
}

function formatNodesFile(
  clusterName: string,
  machines: readonly Machine[],
  {
    redisUnordered,
    redisFlush,
  }: { readonly redisUnordered: readonly unknown[]; readonly redisFlush: boolean },
): string {
  const { n, r, w } = defaultQuorumFor(machines.length);
  const partitions = Math.max(
    partitionsMin,
    2 ** Math.ceil(Math.log2(partitionsPerMachine * machines.length)),
  );
  const tls = formatInlineJson({ ca: 'ca.crt', cert: '{id}.crt', key: '{id}.key' });
  return formatObject([
    `"clusterName": ${JSON.stringify(clusterName)}`,
    `"nodes": ${formatList(machines.map(toNodeEntry))}`,
    `"partitions": ${partitions}, "partitioner": "redis-slots"`,
    `"n": ${n}, "r": ${r}, "w": ${w}`,
    '"groups": ["{}", "bull:"]',
    ...(redisUnordered.length === 0 ? [] : [`"redisUnordered": ${formatInlineJson(redisUnordered)}`]),
    ...(redisFlush ? ['"redisFlush": true'] : []),
    `"tls": ${tls}`,
    `"peerTls": ${tls}`,
    '"users": "users.json"',
  ]);
}

function parseMachinesFromFile(text: string, path: string): readonly Machine[] {
  return listMainNodes(parseNodesFile(text, path)).map((node) => ({
    name: node.id,
    address: clientAddressOf(node),
  }));
}

function withMachine(nodesText: string, machine: Machine): string {
  const { nodes } = parseJson(nodesText, '') as { readonly nodes: readonly unknown[] };
  return withMember(nodesText, 'nodes', formatList([...nodes, toNodeEntry(machine)]));
}

function toNodeEntry({ name, address }: Machine): unknown {
  return { id: name, addr: formatAddress(address) };
}

function formatObject(lines: readonly string[]): string {
  return `{\n  ${lines.join(',\n  ')}\n}\n`;
}

/** Formats the value of `nodes`, with one entry per line. */
export function formatList(entries: readonly unknown[]): string {
  return `[\n    ${entries.map(formatInlineJson).join(',\n    ')}\n  ]`;
}

/**
 * Whether the nodes file lists the machine. Throws `UsageFailure` if the file gives the machine a different address, because the other
 * machines would keep connecting to the old address.
 */
function checkListed({ name, address }: Machine, listedMachines: readonly Machine[]): boolean {
  const listedMachine = listedMachines.find((other) => other.name === name);
  if (listedMachine === undefined || formatAddress(listedMachine.address) === formatAddress(address))
    return listedMachine !== undefined;
  throw new UsageFailure(
    `The other machines know ${name} as ${formatAddress(listedMachine.address)}. To use another address, add the machine under a new name ` +
      `and let it replace ${name}.`,
  );
}

/** The names of the machines that have a folder. */
export async function listMachineNames(folder: string): Promise<readonly string[]> {
  return (await readdir(folder))
    .filter((name) => existsSync(join(folder, `${certPathStem(name)}.crt`)))
    .toSorted();
}

/** The subject alternative names that appear in every machine's certificate, such as a load balancer's host name. */
async function commonAltNames(folder: string, machineNames: readonly string[]): Promise<readonly string[]> {
  const altNameLists = await Promise.all(
    machineNames.map(async (name) => subjectAltNames(await readText(folder, `${certPathStem(name)}.crt`))),
  );
  const [first = [], ...others] = altNameLists;
  return others.length === 0 ? [] : first.filter((name) => others.every((list) => list.includes(name)));
}

/** Reads `ca.key`, and the certificate in `ca.crt` that belongs to it. */
async function readCa(folder: string): Promise<SigningCa> {
  const remedy = 'replace the CA (docs/operations/runbooks.md#replace-the-ca)';
  if (!existsSync(join(folder, 'ca.key'))) {
    throw new UsageFailure(
      `${folder} has no ca.key: specify the folder that init created for this cluster. If the key is lost, ${remedy}.`,
    );
  }
  const key = await readText(folder, 'ca.key');
  if (isEncryptedKey(key)) {
    throw new UsageFailure(
      `${join(folder, 'ca.key')} is encrypted, and init asks for no passphrase. Put a decrypted copy in its place while init runs: ` +
        '"openssl pkey -in ca.key" prints one.',
    );
  }
  const trusted = await readText(folder, 'ca.crt');
  const [cert] = splitCertificates(trusted)
    .filter((candidate) => matchesKey(candidate, key))
    .toSorted((left, right) => certificateExpiryMs(right) - certificateExpiryMs(left));
  if (cert === undefined) {
    throw new UsageFailure(
      `${join(folder, 'ca.key')} is not the key of any certificate in ca.crt: restore the key, or ${remedy}.`,
    );
  }
  // This is no refusal, since other clients accept such a CA, and its certificates must not expire.
  if (!(await hasKeyIdentifier(cert))) {
    printDiagnostic(
      `The CA has no subject key identifier, so Python 3.13 and later refuse its certificates. For such clients, ${remedy}.`,
    );
  }
  if (certificateExpiryMs(cert) > Date.now()) return { cert, key, trusted };
  throw new UsageFailure(
    `The CA certificate in ${folder} expired on ${new X509Certificate(cert).validTo}, so any certificate that it signs would be rejected: ${remedy}.`,
  );
}

function matchesKey(cert: string, key: string): boolean {
  try {
    return new X509Certificate(cert).checkPrivateKey(createPrivateKey(key));
  } catch {
    // One of the two is corrupt.
    return false;
  }
}

/** Reads a file with LF line endings. Throws `UsageFailure`. */
export async function readText(folder: string, path: string): Promise<string> {
  try {
    // Git and editors on Windows may convert line endings to CRLF, and a shell would treat the CR as part of a command.
    return decodeTextFile(await readFile(join(folder, path))).replaceAll('\r\n', '\n');
  } catch (error) {
    throw new UsageFailure(`${join(folder, path)} cannot be read: ${describeCause(error)}`);
  }
}

/** Writes `files` with owner-only permissions. Throws `UsageFailure` before writing anything if a file or machine folder already exists. */
async function writeNewFiles(folder: string, files: Files): Promise<void> {
  const existingPath = Object.keys(files)
    .map((path) => join(folder, path.split('/')[0] ?? ''))
    .find((path) => existsSync(path));
  if (existingPath !== undefined) {
    // The files of a running cluster cannot be made again, but a machine's folder can.
    const advice =
      'ca.key' in files
        ? 'Choose another folder for a new cluster. For the cluster in this folder, use --add to add a machine or --renew to renew certificates.'
        : 'To reinstall that machine, remove its folder first. To renew its certificate, use --renew.';
    throw new UsageFailure(`${existingPath} already exists, and init never overwrites files. ${advice}`);
  }
  for (const [path, text] of Object.entries(files)) {
    await mkdir(dirname(join(folder, path)), { recursive: true, mode: 0o700 });
    await writeFile(join(folder, path), text, { flag: 'wx', mode: 0o600 });
  }
}
