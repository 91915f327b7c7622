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
import { buildChain, expiryOf } from './certificate-chain.ts';

/** The contents of a node's PEM files. */
export interface CredentialPems {
  /** The CA certificates; undefined if remote ends verify the certificate against their system trust store. */
  readonly ca: string | undefined;
  readonly cert: string;
  readonly key: string;
}

/** A problem with one file. The error message is the file's path followed by `problem`. */
export interface CredentialProblem {
  readonly file: keyof CredentialPems;
  readonly problem: string;
  /** Whether the problem is temporary, such as a certificate that is not valid yet. */
  readonly isTransient?: boolean;
}

const serverAuthOid = '1.3.6.1.5.5.7.3.1';
const clientAuthOid = '1.3.6.1.5.5.7.3.2';

/** The names by which a certificate may identify a node. */
export interface NodeNames {
  readonly id: NodeId;
  readonly host: string;
  /** The node's own id or, for a worker process, the id of its parent node. Workers share the parent's certificate. */
  readonly machine: NodeId;
}

/**
 * Returns a function that lists the names a node's certificate may use: the node's id, its machine's id, and its host name. A host name
 * that several machines share is left out. A current member may still use a host name that it shares only with `formerMembers`.
 */
export function createNameLookup(
  members: readonly NodeNames[],
  formerMembers: readonly NodeNames[] = [],
): (id: NodeId) => readonly string[] {
  const [currentNames, allNames] = [buildNameMap(members), buildNameMap([...members, ...formerMembers])];
  return (id) => currentNames.get(id) ?? allNames.get(id) ?? [id];
}

function buildNameMap(nodes: readonly NodeNames[]): ReadonlyMap<NodeId, readonly string[]> {
  const machinesByName = new Map<string, Set<NodeId>>();
  for (const { id, host, machine } of nodes) {
    for (const name of [id.toLowerCase(), host]) {
      const machines = machinesByName.get(name) ?? new Set();
      machinesByName.set(name, machines.add(machine));
    }
  }
  const names = new Map<NodeId, readonly string[]>();
  for (const { id, host, machine } of nodes) {
    const isHostUnique = machinesByName.get(host)?.size === 1;
    names.set(id, [...new Set([id, machine, ...(isHostUnique ? [host] : [])])]);
  }
  return names;
}

/** Whether a certificate contains one of these names. Wildcards do not match. */
export function isValidFor(certificate: X509Certificate, names: readonly string[]): boolean {
  return names.some((name) =>
    isIP(name) === 0
      ? [name, withoutFinalDot(name)].some(
          (host) => certificate.checkHost(host, { subject: 'never', wildcards: false }) !== undefined,
        )
      : certificate.checkIP(name) !== undefined,
  );
}

/** Formats the names in a certificate for an error message. */
export function formatSubjectAltName(certificate: X509Certificate): string {
  return certificate.subjectAltName ?? 'no host (it has no subjectAltName)';
}

/**
 * Returns all problems with a node's files; empty if remote ends will accept them. A certificate used between nodes must contain one of the
 * node's `names`. `names` is undefined for the certificate presented to clients, since they may know the node by any name.
 */
export function findCredentialProblems(
  pems: CredentialPems,
  { names, nowMs }: { readonly names: readonly string[] | undefined; readonly nowMs: number },
): CredentialProblem[] {
  const problems: CredentialProblem[] = [];
  const reporterFor = (file: keyof CredentialPems) => (problem: string) =>
    void problems.push({ file, problem });
  const authorities = pems.ca === undefined ? [] : parseCertificates(pems.ca, reporterFor('ca'));
  const [certificate, ...intermediates] = parseCertificates(pems.cert, reporterFor('cert'));
  const key = parsePrivateKey(pems.key, reporterFor('key'));
  if (certificate === undefined) return problems;
  if (key !== undefined && !certificate.checkPrivateKey(key))
    reporterFor('key')('does not belong to the certificate');
  const checkValidityPeriod = (
    file: keyof CredentialPems,
    candidate: X509Certificate,
    subject = '',
  ): void => {
    if (expiryOf(candidate) <= nowMs)
      reporterFor(file)(`${subject}expired on ${candidate.validTo}: renew it`);
    if (Date.parse(candidate.validFrom) <= nowMs) return;
    const problem = `${subject}is valid only from ${candidate.validFrom}: check the clocks`;
    problems.push({ file, problem, isTransient: true });
  };
  checkValidityPeriod('cert', certificate);
  for (const problem of findCertificateProblems(certificate, names)) reporterFor('cert')(problem);
  if (authorities.length === 0) return problems;
  const { certificates, endsAtRoot } = buildChain(certificate, intermediates, authorities);
  const last = certificates.at(-1) ?? certificate;
  if (!endsAtRoot && authorities.includes(last)) {
    reporterFor('ca')(
      `contains ${oneLine(last.subject)}, but not its issuer ${oneLine(last.issuer)}: ` +
        'add the rest of the chain, up to the root CA',
    );
  } else if (!endsAtRoot) {
    reporterFor('cert')(
      `was signed by ${oneLine(certificate.issuer)}, which is not in the ca file; ` +
        'append any intermediate CAs to the certificate file',
    );
  }
  for (const authority of certificates.slice(1)) {
    const file = authorities.includes(authority) ? 'ca' : 'cert';
    checkValidityPeriod(file, authority, `contains the CA certificate ${oneLine(authority.subject)}, which `);
  }
  return problems;
}

function findCertificateProblems(
  certificate: X509Certificate,
  names: readonly string[] | undefined,
): string[] {
  const problems: string[] = [];
  if (names !== undefined && !isValidFor(certificate, names)) {
    problems.push(
      `is issued for ${formatSubjectAltName(certificate)}; its subjectAltName must include ${formatExpectedNames(names)}`,
    );
  }
  const usages: readonly string[] | undefined = certificate.keyUsage;
  if (names === undefined) {
    if (usages !== undefined && !usages.includes(serverAuthOid))
      problems.push('is not valid for server use: its extendedKeyUsage must include serverAuth');
  } else if (usages !== undefined && !(usages.includes(serverAuthOid) && usages.includes(clientAuthOid))) {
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
export function trustedUntilMs({ ca, cert }: CredentialPems): number {
  const ignoreProblem = (): void => undefined;
  const [certificate, ...intermediates] = parseCertificates(cert, ignoreProblem);
  if (certificate === undefined) return 0;
  const authorities = parseCertificates(ca ?? rootCertificates.join('\n'), ignoreProblem);
  return buildChain(certificate, intermediates, authorities).expiresMs;
}

/** Formats names in OpenSSL's notation, for example `DNS:n1 or IP:10.0.0.1`. */
export function formatExpectedNames(names: readonly string[]): string {
  return names.map((name) => `${isIP(name) === 0 ? 'DNS' : 'IP'}:${name}`).join(' or ');
}

/** Whether a private key in PEM needs a passphrase. */
export function isEncryptedKey(text: string): boolean {
  return /-----BEGIN ENCRYPTED PRIVATE KEY-----|^Proc-Type: 4,ENCRYPTED/m.test(text);
}

/** A host name as a certificate must have it. Clients drop the final dot of an absolute name before they compare. */
export function withoutFinalDot(host: string): string {
  return host.replace(/\.$/, '');
}

/** The certificates of a PEM file, in order. */
function parseCertificates(text: string, report: (problem: string) => void): X509Certificate[] {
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

function parsePrivateKey(text: string, report: (problem: string) => void): KeyObject | undefined {
  if (!/-----BEGIN [A-Z ]*PRIVATE KEY-----/.test(text)) {
    report('has no private key: expected a PEM block that starts with -----BEGIN PRIVATE KEY-----');
    return undefined;
  }
  if (isEncryptedKey(text)) {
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
