/**
 * Determines which nodes a certificate is valid for, and whether a node's own certificate files are usable.
 *
 * A certificate is valid for a node if its subjectAltName has the node's id (`DNS:n1`), or a host that only this node has in the nodes
 * file. Wildcards and the common name are ignored, since with one certificate for all nodes, any node could impersonate another. Every
 * problem that would make peers reject the certificate is detected at startup, when the error message can give full details.
 */

import { createPrivateKey, X509Certificate, type KeyObject } from 'node:crypto';
import { isIP } from 'node:net';
import { rootCertificates } from 'node:tls';
import type { NodeId } from '../../core/config.ts';
import { errorMessageOf } from '../../core/errors.ts';
import { chainOf, expiryOf } from './certificate-chain.ts';

/** The contents of a node's PEM files. */
export interface CredentialTexts {
  /** The CA certificates; undefined if remote ends verify the certificate against their system trust store. */
  readonly ca: string | undefined;
  readonly cert: string;
  readonly key: string;
}

/** A problem with one file. The error message is the file's path followed by `problem`. */
export interface CredentialProblem {
  readonly file: keyof CredentialTexts;
  readonly problem: string;
  /** Whether the problem is temporary, such as a certificate that is not valid yet. */
  readonly passes?: boolean;
}

const serverUse = '1.3.6.1.5.5.7.3.1';
const clientUse = '1.3.6.1.5.5.7.3.2';

/** The names by which a certificate may identify a node. */
export interface NamedNode {
  readonly id: NodeId;
  readonly host: string;
  /** The node's own id or, for a worker process, the id of its parent node. Workers share the parent's certificate. */
  readonly machine: NodeId;
}

/**
 * Returns a function that lists the names a node's certificate may use: the node's id, its machine's id, and its host name. A host name
 * that several machines share is left out. A current member may still use a host name that it shares only with `former` members.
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

/** Whether a certificate contains one of these names. Wildcards do not match. */
export function speaksFor(certificate: X509Certificate, names: readonly string[]): boolean {
  return names.some((name) =>
    isIP(name) === 0
      ? certificate.checkHost(name, { subject: 'never', wildcards: false }) !== undefined
      : certificate.checkIP(name) !== undefined,
  );
}

/** Formats the names in a certificate for an error message. */
export function namesOf(certificate: X509Certificate): string {
  return certificate.subjectAltName ?? 'no host (it has no subjectAltName)';
}

/**
 * Returns all problems with a node's files; empty if remote ends will accept them. A certificate used between nodes must contain one of the
 * node's `names`. `names` is undefined for the certificate presented to clients, since they may know the node by any name.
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
      `contains ${oneLine(last.subject)}, but not its issuer ${oneLine(last.issuer)}: ` +
        'add the rest of the chain, up to the root CA',
    );
  } else if (!endsAtRoot) {
    inFile('cert')(
      `was signed by ${oneLine(certificate.issuer)}, which is not in the ca file; ` +
        'append any intermediate CAs to the certificate file',
    );
  }
  for (const authority of certificates.slice(1)) {
    const file = authorities.includes(authority) ? 'ca' : 'cert';
    checkTime(file, authority, `contains the CA certificate ${oneLine(authority.subject)}, which `);
  }
  return problems;
}

function certificateProblems(certificate: X509Certificate, names: readonly string[] | undefined): string[] {
  const problems: string[] = [];
  if (names !== undefined && !speaksFor(certificate, names)) {
    problems.push(
      `is issued for ${namesOf(certificate)}; its subjectAltName must include ${namesWanted(names)}`,
    );
  }
  const uses: readonly string[] | undefined = certificate.keyUsage;
  if (names === undefined) {
    if (uses !== undefined && !uses.includes(serverUse))
      problems.push('is not valid for server use: its extendedKeyUsage must include serverAuth');
  } else if (uses !== undefined && !(uses.includes(serverUse) && uses.includes(clientUse))) {
    problems.push(
      'is not valid for both server and client use: its extendedKeyUsage must be serverAuth and clientAuth',
    );
  }
  return problems;
}

/**
 * The wall-clock time at which the certificate stops being trusted: the earliest expiry in its chain. If there is no `ca`, remote ends are
 * assumed to trust the root certificates bundled with Node.js.
 */
export function trustedUntilMs({ ca, cert }: CredentialTexts): number {
  const ignored = (): void => undefined;
  const [certificate, ...between] = certificatesIn(cert, ignored);
  if (certificate === undefined) return 0;
  const authorities = certificatesIn(ca ?? rootCertificates.join('\n'), ignored);
  return chainOf(certificate, between, authorities).expiresMs;
}

/** Formats names in OpenSSL's notation, for example `DNS:n1 or IP:10.0.0.1`. */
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

/** Formats a distinguished name on one line. OpenSSL puts each attribute on its own line. */
function oneLine(name: string): string {
  return name.replaceAll('\n', ', ');
}
