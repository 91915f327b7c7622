/**
 * Builds the chain of trust from a certificate to a root certificate authority (CA), whose certificate is self-signed.
 *
 * A TLS peer trusts a certificate as long as it has at least one chain in which every certificate is valid. During a CA rotation there are
 * several chains, and the one that expires last is used.
 */

import type { X509Certificate } from 'node:crypto';

export interface CertificateChain {
  /** The chain, from the leaf certificate up to the last issuer found. */
  readonly certificates: readonly X509Certificate[];
  /** Whether the chain ends at a trusted root CA. Otherwise the chain is not trusted. */
  readonly endsAtRoot: boolean;
  /** The earliest expiry time of any certificate in the chain (wall-clock ms). */
  readonly expiresMs: number;
}

/**
 * Builds the best chain for a certificate from the `intermediates` and the trusted `authorities`. Prefers a chain that
 * ends at a root, and then the chain that expires last.
 */
export function buildChain(
  certificate: X509Certificate,
  intermediates: readonly X509Certificate[],
  authorities: readonly X509Certificate[],
): CertificateChain {
  const expiresMs = expiryOf(certificate);
  if (authorities.includes(certificate) && hasSigned(certificate, certificate)) {
    return { certificates: [certificate], endsAtRoot: true, expiresMs };
  }
  // Exclude this certificate from the recursion, since cross-signed CAs would otherwise form a cycle.
  const withoutSelf = (list: readonly X509Certificate[]): X509Certificate[] =>
    list.filter((candidate) => candidate !== certificate);
  const [otherIntermediates, otherAuthorities] = [withoutSelf(intermediates), withoutSelf(authorities)];
  let best: CertificateChain | undefined;
  for (const issuer of [...otherAuthorities, ...otherIntermediates]) {
    if (!hasSigned(issuer, certificate)) continue;
    const chain = buildChain(issuer, otherIntermediates, otherAuthorities);
    if (best === undefined || isBetter(chain, best)) best = chain;
  }
  if (best === undefined) return { certificates: [certificate], endsAtRoot: false, expiresMs };
  return {
    certificates: [certificate, ...best.certificates],
    endsAtRoot: best.endsAtRoot,
    expiresMs: Math.min(expiresMs, best.expiresMs),
  };
}

/** A certificate's expiry time (wall-clock ms). */
export function expiryOf(certificate: X509Certificate): number {
  return Date.parse(certificate.validTo);
}

function isBetter(chain: CertificateChain, other: CertificateChain): boolean {
  if (chain.endsAtRoot !== other.endsAtRoot) return chain.endsAtRoot;
  return chain.expiresMs > other.expiresMs;
}

function hasSigned(issuer: X509Certificate, certificate: X509Certificate): boolean {
  return certificate.checkIssued(issuer) && certificate.verify(issuer.publicKey);
}
