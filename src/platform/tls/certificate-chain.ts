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
 * Builds the best chain for a certificate from the intermediate certificates `between` and the trusted `authorities`. Prefers a chain that
 * ends at a root, and then the chain that expires last.
 */
export function chainOf(
  certificate: X509Certificate,
  between: readonly X509Certificate[],
  authorities: readonly X509Certificate[],
): CertificateChain {
  const expiresMs = expiryOf(certificate);
  if (authorities.includes(certificate) && signs(certificate, certificate)) {
    return { certificates: [certificate], endsAtRoot: true, expiresMs };
  }
  // Exclude this certificate from the recursion, since cross-signed CAs would otherwise form a cycle.
  const others = (list: readonly X509Certificate[]): X509Certificate[] =>
    list.filter((each) => each !== certificate);
  const [above, trusted] = [others(between), others(authorities)];
  let best: CertificateChain | undefined;
  for (const issuer of [...trusted, ...above]) {
    if (!signs(issuer, certificate)) continue;
    const chain = chainOf(issuer, above, trusted);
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

function isBetter(chain: CertificateChain, than: CertificateChain): boolean {
  if (chain.endsAtRoot !== than.endsAtRoot) return chain.endsAtRoot;
  return chain.expiresMs > than.expiresMs;
}

function signs(issuer: X509Certificate, signed: X509Certificate): boolean {
  return signed.checkIssued(issuer) && signed.verify(issuer.publicKey);
}
