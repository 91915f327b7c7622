/**
 * The folder that `init` writes. Files are never overwritten: a renewal moves the old certificates to a subfolder.
 *
 *   ca.key                           the CA's private key, never copied to a machine
 *   ca.crt, nodes.json, users.json   for commands that run in this folder, and for machines that are added
 *   admin.env, app.token, monitor.token
 *   <machine>/                       everything that this machine needs, with install.sh
 *   retired.<time>/                  certificates and keys from before a renewal
 */

import { X509Certificate } from 'node:crypto';
import { existsSync } from 'node:fs';
import { mkdir, readdir, readFile, rename, writeFile } from 'node:fs/promises';
import { isIP } from 'node:net';
import { dirname, join } from 'node:path';

import { newToken, tokenHashOf } from '../../frontends/access/password-hash.ts';
import { formatAddress, type Address } from '../../program/address.ts';
import { loginVariable } from '../../program/api-client/login.ts';
import { clientAddressOf, quorumFor, startedNodes } from '../../config/cluster-settings.ts';
import { parseNodesFile } from '../../config/nodes-file.ts';
import { UsageFailure } from '../../program/command-failure.ts';
import { parseJson, readJsonText } from '../../program/json-file.ts';
import { lineOf, withMember } from '../../program/json-member.ts';
import { reasonOf } from '../../program/system-error.ts';
import { createAuthority, issueCertificate, namesIn, type KeyPair } from './authority.ts';
import type { Machine } from './machines.ts';

/** File contents, keyed by their paths relative to the folder. */
type Files = Readonly<Record<string, string>>;

/** The files that are copied into every machine's folder. */
type SharedFiles = Readonly<Record<'nodes.json' | 'users.json' | 'ca.crt' | 'admin.env', string>>;

const deployFolder = join(import.meta.dirname, '..', '..', '..', 'deploy');
/** The minimum partition count. The count cannot be changed later, so even the minimum is enough for dozens of machines. */
const partitionsMin = 256;
const partitionsOfMachine = 32;

/** Writes the folder of a new cluster. `hosts` are extra subject alternative names for every certificate. */
export async function createCluster(
  folder: string,
  {
    clusterName,
    machines,
    hosts,
  }: {
    readonly clusterName: string;
    readonly machines: readonly Machine[];
    readonly hosts: readonly string[];
  },
): Promise<void> {
  const nodesText = nodesFileText(clusterName, machines);
  parseNodesFile(nodesText, 'nodes.json');
  const authority = await createAuthority(clusterName);
  const [admin, app, monitor] = [newToken(), newToken(), newToken()];
  const users = {
    admin: { token: tokenHashOf(admin), admin: true },
    app: { token: tokenHashOf(app), write: [''], channels: [''] },
    monitor: { token: tokenHashOf(monitor), monitor: true },
  };
  const shared = {
    'nodes.json': nodesText,
    'users.json': objectText(Object.entries(users).map(([name, user]) => `"${name}": ${lineOf(user)}`)),
    'ca.crt': authority.cert,
    'admin.env': `${loginVariable}=admin:${admin}\n`,
  };
  const files = {
    ...shared,
    'ca.key': authority.key,
    'app.token': `${app}\n`,
    'monitor.token': `${monitor}\n`,
  };
  for (const machine of machines)
    Object.assign(files, await machineFiles(machine, { shared, authority, hosts }));
  await create(folder, files);
}

/** Writes a folder for each machine that will join the running cluster. The machine may be new, or a known machine with an empty disk. */
export async function addMachines(
  folder: string,
  machines: readonly Machine[],
  hosts: readonly string[],
): Promise<void> {
  const authority = await readAuthority(folder);
  const nodesPath = join(folder, 'nodes.json');
  const nodesText = await readJsonText(nodesPath, '');
  const listed = machinesOfFile(nodesText, nodesPath);
  const present = await machinesIn(folder);
  const shared = {
    'users.json': await readJsonText(join(folder, 'users.json'), ''),
    'ca.crt': authority.cert,
    'admin.env': await read(folder, 'admin.env'),
  };
  const common = await commonNames(folder, present);
  const files = {};
  for (const machine of machines) {
    const through = listed.find(({ name }) => name !== machine.name)?.address;
    if (through === undefined)
      throw new UsageFailure(`${nodesPath} has no other machine through which ${machine.name} could join.`);
    const isListed = isKnown(machine, listed);
    const ownText = isListed ? nodesText : withMachine(nodesText, machine);
    parseNodesFile(ownText, nodesPath);
    const options = {
      shared: { ...shared, 'nodes.json': ownText },
      authority,
      hosts: [...common, ...hosts],
      through,
    };
    Object.assign(files, await machineFiles(machine, options));
  }
  await create(folder, files);
}

/**
 * Issues new keys and certificates for the named machines (default: all), keeping their subject alternative names. Resolves to the machines
 * whose certificates were renewed.
 */
export async function renewCertificates(
  folder: string,
  names: readonly string[],
  hosts: readonly string[],
): Promise<readonly Machine[]> {
  const authority = await readAuthority(folder);
  const present = await machinesIn(folder);
  const unknown = names.find((name) => !present.includes(name));
  if (unknown !== undefined || present.length === 0) {
    throw new UsageFailure(
      `${folder} has no folder for ${unknown ?? 'any machine'}. Machines found: ${present.join(', ') || 'none'}.`,
    );
  }
  const chosen = names.length === 0 ? present : [...new Set(names)];
  const files: Record<string, string> = {};
  const machines: Machine[] = [];
  for (const name of chosen) {
    const listed = machinesOfFile(await read(folder, `${name}/nodes.json`), join(folder, name, 'nodes.json'));
    machines.push(...listed.filter((machine) => machine.name === name));
    const former = namesIn(await read(folder, `${name}/${name}.crt`));
    Object.assign(files, pairFiles(name, await issueCertificate(authority, name, [...former, ...hosts])));
  }
  const retired = join(folder, `retired.${new Date().toISOString().replaceAll(':', '')}`);
  for (const path of Object.keys(files)) {
    await mkdir(dirname(join(retired, path)), { recursive: true, mode: 0o700 });
    await rename(join(folder, path), join(retired, path));
    await writeFile(join(folder, path), files[path] ?? '', { flag: 'wx', mode: 0o600 });
  }
  return machines;
}

async function machineFiles(
  { name, address }: Machine,
  options: {
    readonly shared: SharedFiles;
    readonly authority: KeyPair;
    readonly hosts: readonly string[];
    readonly through?: Address;
  },
): Promise<Files> {
  const { shared, authority, hosts, through } = options;
  const serve = [
    `--id ${name}`,
    // A machine's own host name often resolves to a loopback address, so listen on all interfaces.
    ...(isIP(address.host) === 0 ? [`--listen :${address.port}`] : []),
    ...(through === undefined ? [] : [`--join ${formatAddress(through)}`]),
  ];
  const unit = (await read(deployFolder, 'mini-dynamo.service'))
    .replace(/^# %l .*\n/m, '')
    .replace('--id %l', serve.join(' '));
  const own = {
    ...shared,
    'mini-dynamo.service': unit,
    'install.sh': await read(deployFolder, 'install.sh'),
  };
  return {
    ...Object.fromEntries(Object.entries(own).map(([file, text]) => [`${name}/${file}`, text])),
    ...pairFiles(name, await issueCertificate(authority, name, [name, address.host, ...hosts])),
  };
}

function pairFiles(name: string, { cert, key }: KeyPair): Files {
  return { [`${name}/${name}.crt`]: cert, [`${name}/${name}.key`]: key };
}

function nodesFileText(clusterName: string, machines: readonly Machine[]): string {
  const { n, r, w } = quorumFor(machines.length);
  const partitions = Math.max(
    partitionsMin,
    2 ** Math.ceil(Math.log2(partitionsOfMachine * machines.length)),
  );
  const tls = lineOf({ ca: 'ca.crt', cert: '{id}.crt', key: '{id}.key' });
  return objectText([
    `"clusterName": ${JSON.stringify(clusterName)}`,
    `"nodes": ${listText(machines.map(entryOf))}`,
    `"partitions": ${partitions}, "n": ${n}, "r": ${r}, "w": ${w}`,
    '"groups": ["{}", "bull:"]',
    `"tls": ${tls}`,
    `"peerTls": ${tls}`,
    '"users": "users.json"',
  ]);
}

function machinesOfFile(text: string, path: string): readonly Machine[] {
  return startedNodes(parseNodesFile(text, path)).map((node) => ({
    name: node.id,
    address: clientAddressOf(node),
  }));
}

function withMachine(nodesText: string, machine: Machine): string {
  const { nodes } = parseJson(nodesText, '') as { readonly nodes: readonly unknown[] };
  return withMember(nodesText, 'nodes', listText([...nodes, entryOf(machine)]));
}

function entryOf({ name, address }: Machine): unknown {
  return { id: name, addr: formatAddress(address) };
}

function objectText(lines: readonly string[]): string {
  return `{\n  ${lines.join(',\n  ')}\n}\n`;
}

function listText(entries: readonly unknown[]): string {
  return `[\n    ${entries.map(lineOf).join(',\n    ')}\n  ]`;
}

/**
 * Whether the nodes file lists the machine. Throws `UsageFailure` if the file gives the machine a different address, because the other
 * machines would keep connecting to the old address.
 */
function isKnown({ name, address }: Machine, listed: readonly Machine[]): boolean {
  const known = listed.find((other) => other.name === name);
  if (known === undefined || formatAddress(known.address) === formatAddress(address))
    return known !== undefined;
  throw new UsageFailure(
    `The other machines know ${name} as ${formatAddress(known.address)}. To use another address, add the machine under a new name ` +
      `and let it replace ${name}.`,
  );
}

/** The names of the machines that have a folder. */
async function machinesIn(folder: string): Promise<readonly string[]> {
  return (await readdir(folder)).filter((name) => existsSync(join(folder, name, `${name}.crt`))).toSorted();
}

/** The subject alternative names that appear in every machine's certificate, such as a load balancer's host name. */
async function commonNames(folder: string, machines: readonly string[]): Promise<readonly string[]> {
  const names = await Promise.all(
    machines.map(async (name) => namesIn(await read(folder, `${name}/${name}.crt`))),
  );
  const [first = [], ...others] = names;
  return others.length === 0 ? [] : first.filter((name) => others.every((list) => list.includes(name)));
}

async function readAuthority(folder: string): Promise<KeyPair> {
  if (!existsSync(join(folder, 'ca.key'))) {
    throw new UsageFailure(`${folder} has no ca.key: specify the folder that init created for this cluster.`);
  }
  const authority = { cert: await read(folder, 'ca.crt'), key: await read(folder, 'ca.key') };
  const { validTo } = new X509Certificate(authority.cert);
  if (Date.parse(validTo) > Date.now()) return authority;
  throw new UsageFailure(
    `The CA certificate in ${folder} expired on ${validTo}, so any certificate that it signs would be rejected.`,
  );
}

async function read(folder: string, path: string): Promise<string> {
  try {
    // Git and editors on Windows may convert line endings to CRLF, and a shell would treat the CR as part of a command.
    return (await readFile(join(folder, path), 'utf8')).replaceAll('\r\n', '\n');
  } catch (error) {
    throw new UsageFailure(`${join(folder, path)} cannot be read: ${reasonOf(error)}`);
  }
}

/** Writes `files` with owner-only permissions. Throws `UsageFailure` before writing anything if a file or machine folder already exists. */
async function create(folder: string, files: Files): Promise<void> {
  const taken = Object.keys(files)
    .map((path) => join(folder, path.split('/')[0] ?? ''))
    .find((path) => existsSync(path));
  if (taken !== undefined) {
    throw new UsageFailure(
      `${taken} already exists, and init never overwrites files. Remove it, or use --add to add a machine or --renew to renew certificates.`,
    );
  }
  for (const [path, text] of Object.entries(files)) {
    await mkdir(dirname(join(folder, path)), { recursive: true, mode: 0o700 });
    await writeFile(join(folder, path), text, { flag: 'wx', mode: 0o600 });
  }
}
