/**
 * Determines which nodes a certificate is valid for, and whether a node's own certificate files are usable.
 *
 * A certificate is valid for a node if its subjectAltName has the node's id (`DNS:n1`), or a host that only this node has in the
 * nodes file. Wildcards and the common name are ignored, since with one certificate for all nodes, any node could impersonate
 * another. Every defect that would make peers refuse the certificate is found at startup, where the error message can give all
 * details.
 */

import { createPrivateKey, X509Certificate, type KeyObject } from 'node:crypto';
import { isIP } from 'node:net';
import { rootCertificates } from 'node:tls';
import type { NodeId } from '../../core/config.ts';
import { errorMessageOf } from '../../core/errors.ts';
import { chainOf, expiryOf } from './certificate-chain.ts';

/** The text of the files. */
export interface CredentialTexts {
  /** The CA certificates; undefined if the other ends verify the certificate with their system's trust store. */
  readonly ca: string | undefined;
  readonly cert: string;
  readonly key: string;
}

/** A defect of a file. `problem` continues a sentence that begins with the path of the file. */
export interface CredentialProblem {
  readonly file: keyof CredentialTexts;
  readonly problem: string;
  /** Whether the defect goes away with time. */
  readonly passes?: boolean;
}

const serverUse = '1.3.6.1.5.5.7.3.1';
const clientUse = '1.3.6.1.5.5.7.3.2';

/** The names of a node that certificates may contain. */
export interface NamedNode {
  readonly id: NodeId;
  readonly host: string;
  /** The node itself; for a worker, the node to which it belongs, whose certificate it shares. */
  readonly machine: NodeId;
}

/**
 * The names under which a certificate is valid for each node: the node's id, its machine's id, and its host, unless another machine
 * has the same host. A `former` member with the same host does not affect the names of a current member.
 */
export function certificateNames(
  members: readonly NamedNode[],
  former: readonly NamedNode[] = [],
): (id: NodeId) => readonly string[] {
  const [present, all] = [namesAmong(members), namesAmong([...members, ...former])];
  return (id) => present.get(id) ?? all.get(id) ?? [id];
}

function namesAmong(nodes: readonly NamedNode[]): ReadonlyMap<NodeId, readonly string[]> {
  const machinesOf = new Map<string, Set<NodeId>>();
  for (const { id, host, machine } of nodes) {
    for (const name of [id.toLowerCase(), host]) {
      const machines = machinesOf.get(name) ?? new Set();
      machinesOf.set(name, machines.add(machine));
    }
  }
  const names = new Map<NodeId, readonly string[]>();
  for (const { id, host, machine } of nodes) {
    const hasHostAlone = machinesOf.get(host)?.size === 1;
    names.set(id, [...new Set([id, machine, ...(hasHostAlone ? [host] : [])])]);
  }
  return names;
}

/** Whether a certificate has one of these names, literally. */
export function speaksFor(certificate: X509Certificate, names: readonly string[]): boolean {
  return names.some((name) =>
    isIP(name) === 0
      ? certificate.checkHost(name, { subject: 'never', wildcards: false }) !== undefined
      : certificate.checkIP(name) !== undefined,
  );
}

/** The names in a certificate, for a message. */
export function namesOf(certificate: X509Certificate): string {
  return certificate.subjectAltName ?? 'nobody (it has no subjectAltName)';
}

/**
 * All defects of a node's files; empty if other ends will accept the files. A certificate for peers must have one of the node's
 * `names`. If `names` is undefined, the certificate is for clients, which may know the node by any name.
 */
export function credentialProblems(
  texts: CredentialTexts,
  { names, nowMs }: { readonly names: readonly string[] | undefined; readonly nowMs: number },
): CredentialProblem[] {
  const problems: CredentialProblem[] = [];
  const inFile = (file: keyof CredentialTexts) => (problem: string) => void problems.push({ file, problem });
  const authorities = texts.ca === undefined ? [] : certificatesIn(texts.ca, inFile('ca'));
  const [certificate, ...chain] = certificatesIn(texts.cert, inFile('cert'));
  const key = privateKeyIn(texts.key, inFile('key'));
  if (certificate === undefined) return problems;
  if (key !== undefined && !certificate.checkPrivateKey(key))
    inFile('key')('does not belong to the certificate');
  const checkTime = (file: keyof CredentialTexts, each: X509Certificate, subject = ''): void => {
    if (expiryOf(each) <= nowMs) inFile(file)(`${subject}expired on ${each.validTo}: renew it`);
    if (Date.parse(each.validFrom) <= nowMs) return;
    const problem = `${subject}is valid only from ${each.validFrom}: check the clocks`;
    problems.push({ file, problem, passes: true });
  };
  checkTime('cert', certificate);
  for (const problem of certificateProblems(certificate, names)) inFile('cert')(problem);
  if (authorities.length === 0) return problems;
  const { certificates, endsAtRoot } = chainOf(certificate, chain, authorities);
  const last = certificates.at(-1) ?? certificate;
  if (!endsAtRoot && authorities.includes(last)) {
    inFile('ca')(
      `has ${oneLine(last.subject)}, but not ${oneLine(last.issuer)}, which signed it: ` +
        'add the rest of the chain, up to the root CA',
    );
  } else if (!endsAtRoot) {
    inFile('cert')(
      `was signed by ${oneLine(certificate.issuer)}, which is not among the authorities of the ca file; ` +
        'append any intermediate CAs to the certificate file',
    );
  }
  for (const authority of certificates.slice(1)) {
    const file = authorities.includes(authority) ? 'ca' : 'cert';
    checkTime(file, authority, `has the authority ${oneLine(authority.subject)}, which `);
  }
  return problems;
}

function certificateProblems(certificate: X509Certificate, names: readonly string[] | undefined): string[] {
  const problems: string[] = [];
  if (names !== undefined && !speaksFor(certificate, names)) {
    problems.push(`names ${namesOf(certificate)}; its subjectAltName must have ${namesWanted(names)}`);
  }
  const uses: readonly string[] | undefined = certificate.keyUsage;
  if (names === undefined) {
    if (uses !== undefined && !uses.includes(serverUse))
      problems.push('is not for servers: see its extendedKeyUsage');
  } else if (uses !== undefined && !(uses.includes(serverUse) && uses.includes(clientUse))) {
    problems.push(
      'is not valid for both server and client use: its extendedKeyUsage must be serverAuth and clientAuth',
    );
  }
  return problems;
}

/**
 * Wall time at which other ends begin to refuse the certificate: its own expiry, or the expiry of an
 * authority above it. Without a `ca`, other ends are assumed to trust the same authorities as Node.
 */
export function trustedUntilMs({ ca, cert }: CredentialTexts): number {
  const ignored = (): void => undefined;
  const [certificate, ...between] = certificatesIn(cert, ignored);
  if (certificate === undefined) return 0;
  const authorities = certificatesIn(ca ?? rootCertificates.join('\n'), ignored);
  return chainOf(certificate, between, authorities).expiresMs;
}

/** For example `DNS:n1 or IP:10.0.0.1`, the notation of openssl. */
export function namesWanted(names: readonly string[]): string {
  return names.map((name) => `${isIP(name) === 0 ? 'DNS' : 'IP'}:${name}`).join(' or ');
}

/** The certificates of a PEM file, in order. */
function certificatesIn(text: string, report: (problem: string) => void): X509Certificate[] {
  const blocks = text.match(/-----BEGIN CERTIFICATE-----[^-]+-----END CERTIFICATE-----/g);
  if (blocks === null) {
    report('has no certificate: expected a PEM block that starts with -----BEGIN CERTIFICATE-----');
    return [];
  }
  try {
    return blocks.map((block) => new X509Certificate(block));
  } catch (error) {
    report(`has a certificate that cannot be read: ${errorMessageOf(error)}`);
    return [];
  }
}

function privateKeyIn(text: string, report: (problem: string) => void): KeyObject | undefined {
  if (!/-----BEGIN [A-Z ]*PRIVATE KEY-----/.test(text)) {
    report('has no private key: expected a PEM block that starts with -----BEGIN PRIVATE KEY-----');
    return undefined;
  }
  if (/-----BEGIN ENCRYPTED PRIVATE KEY-----|^Proc-Type: 4,ENCRYPTED/m.test(text)) {
    report(
      'is encrypted, which is not supported: remove the passphrase, and make the file readable only by this user',
    );
    return undefined;
  }
  try {
    return createPrivateKey(text);
  } catch (error) {
    report(`has a private key that cannot be read: ${errorMessageOf(error)}`);
    return undefined;
  }
}

/** OpenSSL puts each part of a name on its own line. */
function oneLine(name: string): string {
  return name.replaceAll('\n', ', ');
}
