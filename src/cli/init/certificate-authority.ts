/** A certificate authority for one cluster. Node itself cannot create X.509 certificates, so `@peculiar/x509` does. */

import { createPrivateKey, KeyObject, randomBytes, X509Certificate, type webcrypto } from 'node:crypto';
import { isIP } from 'node:net';

import type * as X509 from '@peculiar/x509';

import { withoutFinalDot } from '../../platform/tls/peer-certificate.ts';
import { CommandFailure } from '../../program/command-failure.ts';

const caValidityDays = 3_650;
const certificateValidityDays = 365;
const dayMs = 86_400_000;
/** A certificate is valid from an hour ago, so that machines whose clocks lag behind this one accept it. */
const backdatingMs = 3_600_000;
const keyAlgorithm = { name: 'ECDSA', namedCurve: 'P-256' };
const hash = 'SHA-256';

/** A certificate and its private key, as PEM. */
export interface CertAndKey {
  readonly cert: string;
  readonly key: string;
}

export async function createCa(clusterName: string): Promise<CertAndKey> {
  const x509 = await loadX509();
  const keys = await generateKeys();
  const cert = await x509.X509CertificateGenerator.createSelfSigned({
    // The `O` field keeps the CA's subject distinct from a node's subject, even if the node has the same name as the cluster.
    // `OU` tells a cluster's CAs apart while one replaces another.
    name: toName(x509, { O: 'mini-dynamo', OU: randomBytes(4).toString('hex'), CN: clusterName }),
    keys,
    signingAlgorithm: { ...keyAlgorithm, hash },
    notBefore: new Date(Date.now() - backdatingMs),
    notAfter: new Date(Date.now() + caValidityDays * dayMs),
    extensions: [
      await x509.SubjectKeyIdentifierExtension.create(keys.publicKey),
      new x509.BasicConstraintsExtension(true, undefined, true),
      new x509.KeyUsagesExtension(x509.KeyUsageFlags.keyCertSign | x509.KeyUsageFlags.cRLSign, true),
    ],
  });
  return toPem(cert, keys);
}

/** Generates a key and issues a node certificate for both server and client use. `names` are its host names and IP addresses. */
export async function issueCertificate(
  ca: CertAndKey,
  id: string,
  names: readonly string[],
): Promise<CertAndKey> {
  const x509 = await loadX509();
  const keys = await generateKeys();
  const issuer = new x509.X509Certificate(ca.cert);
  // An operator may have put another CA in the folder, with another kind of key.
  const signingAlgorithm = { ...(issuer.publicKey.algorithm as webcrypto.Algorithm), hash };
  const issuerKey = createPrivateKey(ca.key).export({ type: 'pkcs8', format: 'der' });
  const issuerKeyId = issuer.getExtension(x509.SubjectKeyIdentifierExtension)?.keyId;
  const cert = await x509.X509CertificateGenerator.create({
    subject: toName(x509, { CN: id }),
    issuer: issuer.subjectName,
    publicKey: keys.publicKey,
    signingKey: await crypto.subtle
      .importKey('pkcs8', issuerKey, signingAlgorithm, false, ['sign'])
      .catch(refuseCaKey),
    signingAlgorithm,
    notBefore: new Date(Date.now() - backdatingMs),
    notAfter: new Date(Math.min(Date.now() + certificateValidityDays * dayMs, certificateExpiryMs(ca.cert))),
    extensions: [
      await x509.SubjectKeyIdentifierExtension.create(keys.publicKey),
      new x509.BasicConstraintsExtension(false, undefined, true),
      new x509.KeyUsagesExtension(x509.KeyUsageFlags.digitalSignature, true),
      new x509.ExtendedKeyUsageExtension([
        x509.ExtendedKeyUsage.serverAuth,
        x509.ExtendedKeyUsage.clientAuth,
      ]),
      ...(issuerKeyId === undefined ? [] : [new x509.AuthorityKeyIdentifierExtension(issuerKeyId)]),
      new x509.SubjectAlternativeNameExtension(
        [...new Set(names.map(withoutFinalDot))].map((value) => ({
          type: isIP(value) === 0 ? 'dns' : 'ip',
          value,
        })),
      ),
    ],
  });
  return toPem(cert, keys);
}

/** Whether a CA's certificate has the subject key identifier that RFC 5280 requires. */
export async function hasKeyIdentifier(cert: string): Promise<boolean> {
  const x509 = await loadX509();
  return new x509.X509Certificate(cert).getExtension(x509.SubjectKeyIdentifierExtension) !== null;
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

/** Loads the library only when a certificate is signed, since it is large and patches the global `Reflect`. */
async function loadX509(): Promise<typeof X509> {
  await import('reflect-metadata');
  return await import('@peculiar/x509');
}

function refuseCaKey(cause: unknown): never {
  throw new CommandFailure(
    'init cannot sign with the kind of key in ca.key. It supports RSA, Ed25519, P-256, P-384 and P-521: replace the CA (docs/operations/runbooks.md#replace-the-ca).',
    { cause },
  );
}

function generateKeys(): Promise<webcrypto.CryptoKeyPair> {
  return crypto.subtle.generateKey(keyAlgorithm, true, ['sign', 'verify']);
}

/** Builds a distinguished name. In a plain string, the library would interpret `#`, quotes and backslashes. */
function toName(x509: typeof X509, fields: Readonly<Record<string, string>>): X509.Name {
  return new x509.Name(Object.entries(fields).map(([type, utf8String]) => ({ [type]: [{ utf8String }] })));
}

function toPem(cert: X509.X509Certificate, { privateKey }: webcrypto.CryptoKeyPair): CertAndKey {
  const key = KeyObject.from(privateKey).export({ type: 'pkcs8', format: 'pem' });
  return { cert: `${cert.toString('pem')}\n`, key };
}
