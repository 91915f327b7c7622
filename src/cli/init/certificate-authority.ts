/**
 * A certificate authority for one cluster. Certificates are signed by running `openssl` (1.1.1 or later, or LibreSSL). Each call passes a
 * complete configuration file, so the system's OpenSSL defaults have no effect. Node itself cannot create X.509 certificates.
 */

import { execFile } from 'node:child_process';
import { generateKeyPairSync, randomBytes, X509Certificate } from 'node:crypto';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { isIP } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';

import { errorMessageOf } from '../../core/errors.ts';
import { errnoOf } from '../../platform/disk/disk-error.ts';
import { CommandFailure } from '../../program/command-failure.ts';

const caValidityDays = 3_650;
const certificateValidityDays = 365;
const dayMs = 86_400_000;
/** A certificate is valid from an hour ago, so that machines whose clocks lag behind this one accept it. */
const backdatingMs = 3_600_000;

/** A certificate and its private key, as PEM. */
export interface CertAndKey {
  readonly cert: string;
  readonly key: string;
}

export async function createCa(clusterName: string): Promise<CertAndKey> {
  const key = generateKey();
  // The `O` field keeps the CA's subject distinct from a node's subject, even if the node has the same name as the cluster.
  // `OU` tells a cluster's CAs apart while one replaces another.
  const config = buildConfig(`O = mini-dynamo\nOU = ${randomBytes(4).toString('hex')}\nCN = ${clusterName}`, [
    'basicConstraints = critical, CA:TRUE',
    'keyUsage = critical, keyCertSign, cRLSign',
  ]);
  const cert = await sign({ key, config }, '-selfsign -keyfile key', Date.now() + caValidityDays * dayMs);
  return { cert, key };
}

/** Generates a key and issues a node certificate for both server and client use. `names` are its host names and IP addresses. */
export async function issueCertificate(
  ca: CertAndKey,
  id: string,
  names: readonly string[],
): Promise<CertAndKey> {
  const key = generateKey();
  const altNames = [...new Set(names)].map((name) => `${isIP(name) === 0 ? 'DNS' : 'IP'}:${name}`);
  const config = buildConfig(`CN = ${id}`, [
    'basicConstraints = critical, CA:FALSE',
    'keyUsage = critical, digitalSignature',
    'extendedKeyUsage = serverAuth, clientAuth',
    'authorityKeyIdentifier = keyid',
    `subjectAltName = ${altNames.join(', ')}`,
  ]);
  const files = { key, config, 'ca.crt': ca.cert, 'ca.key': ca.key };
  const notAfterMs = Math.min(Date.now() + certificateValidityDays * dayMs, certificateExpiryMs(ca.cert));
  const cert = await sign(files, '-cert ca.crt -keyfile ca.key', notAfterMs);
  return { cert, key };
}

/** When a certificate expires, in milliseconds since the Unix epoch. */
export function certificateExpiryMs(cert: string): number {
  return Date.parse(new X509Certificate(cert).validTo);
}

export function splitCertificates(text: string): readonly string[] {
  return Array.from(
    text.matchAll(/-----BEGIN CERTIFICATE-----[^-]+-----END CERTIFICATE-----/g),
    ([cert]) => `${cert}\n`,
  );
}

/** The host names and IP addresses of a certificate. */
export function subjectAltNames(cert: string): readonly string[] {
  const names = new X509Certificate(cert).subjectAltName ?? '';
  return Array.from(names.matchAll(/(?:DNS|IP Address):([\w.:*-]+)/g), ([, name = '']) =>
    isIP(name) === 6 ? new URL(`http://[${name}]`).hostname.slice(1, -1) : name,
  );
}

function generateKey(): string {
  const { privateKey } = generateKeyPairSync('ec', { namedCurve: 'P-256' });
  return privateKey.export({ type: 'pkcs8', format: 'pem' });
}

function buildConfig(subject: string, extensions: readonly string[]): string {
  const request = ['[req]', 'prompt = no', 'distinguished_name = subject', '[subject]', subject];
  const signer = [
    '[ca]',
    'default_ca = signer',
    '[signer]',
    'database = index',
    'serial = serial',
    'new_certs_dir = .',
    'policy = policy',
  ];
  const policy = ['[policy]', 'O = optional', 'OU = optional', 'CN = supplied'];
  return [...request, ...signer, ...policy, '[added]', 'subjectKeyIdentifier = hash', ...extensions, ''].join(
    '\n',
  );
}

/** Signs a request for `files.key`. Before OpenSSL 3.4, only the command `ca` can set the start of a certificate. */
function sign(
  files: Readonly<Record<string, string>>,
  signerArgs: string,
  notAfterMs: number,
): Promise<string> {
  const validity = `-startdate ${formatTime(Date.now() - backdatingMs)} -enddate ${formatTime(notAfterMs)}`;
  return runOpenssl({ ...files, index: '', serial: `40${randomBytes(15).toString('hex')}\n` }, [
    'req -new -config config -key key -out request',
    `ca -batch -notext -config config -extensions added -md sha256 -in request ${signerArgs} ${validity}`,
  ]);
}

/** Formats a time as RFC 5280 requires: with a two-digit year until 2049. */
function formatTime(wallMs: number): string {
  const digits = new Date(wallMs).toISOString().replaceAll(/\D/g, '').slice(0, 14);
  return `${digits < '2050' ? digits.slice(2) : digits}Z`;
}

/** Writes `files` to a private temporary folder and runs the `openssl` commands there. Resolves to the last command's output. */
async function runOpenssl(
  files: Readonly<Record<string, string>>,
  commands: readonly string[],
): Promise<string> {
  const folder = await mkdtemp(join(tmpdir(), 'mini-dynamo-init-'));
  try {
    for (const [name, text] of Object.entries(files))
      await writeFile(join(folder, name), text, { mode: 0o600 });
    let output = '';
    for (const command of commands) {
      const running = promisify(execFile)('openssl', command.split(' '), { cwd: folder });
      ({ stdout: output } = await running.catch((error: unknown) => {
        const isMissing = errnoOf(error) === 'ENOENT';
        const reason = isMissing
          ? 'openssl was not found. Install it and try again.'
          : errorMessageOf(error).trim();
        throw new CommandFailure(`Cannot create a certificate: ${reason}`, { cause: error });
      }));
    }
    return output;
  } finally {
    await rm(folder, { recursive: true, force: true });
  }
}
