/**
 * Follows the signatures from a certificate up to a root, a self-signed certificate authority (CA).
 *
 * A TLS peer trusts a certificate while all certificates of at least one such chain are valid. During a CA rotation there are several
 * chains, and the chain that expires last is used.
 */

import type { X509Certificate } from 'node:crypto';

export interface CertificateChain {
  /** From the certificate itself to the last authority that was found. */
  readonly certificates: readonly X509Certificate[];
  /**
   * Whether the last certificate is a root among the trusted authorities. A chain is trusted only with its
   * root.
   */
  readonly endsAtRoot: boolean;
  /** Wall time at which the first of the certificates expires. */
  readonly expiresMs: number;
}

/** The best chain from a certificate, through the certificates `between` it and the trusted `authorities`. */
export function chainOf(
  certificate: X509Certificate,
  between: readonly X509Certificate[],
  authorities: readonly X509Certificate[],
): CertificateChain {
  const expiresMs = expiryOf(certificate);
  if (authorities.includes(certificate) && signs(certificate, certificate)) {
    return { certificates: [certificate], endsAtRoot: true, expiresMs };
  }
  // Authorities that signed each other would otherwise make an endless chain.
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

/** Wall milliseconds at which a certificate expires. */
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
