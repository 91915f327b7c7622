/** Turns TLS errors into messages that suggest a fix. Unexpected errors keep OpenSSL's wording. */

import { errnoOf } from '../disk/disk-error.ts';

const certificateErrors: Readonly<Record<string, string>> = {
  CERT_HAS_EXPIRED: 'it has expired; renew it',
  CERT_NOT_YET_VALID: 'it is not valid yet; check the clocks of both machines',
  SELF_SIGNED_CERT_IN_CHAIN: 'it was signed by an authority that is not in the ca file',
  DEPTH_ZERO_SELF_SIGNED_CERT: 'it is self-signed, and not in the ca file',
  UNABLE_TO_GET_ISSUER_CERT: 'it was signed by an authority that is not in the ca file',
  UNABLE_TO_GET_ISSUER_CERT_LOCALLY: 'it was signed by an authority that is not in the ca file',
  UNABLE_TO_VERIFY_LEAF_SIGNATURE: 'it was signed by an authority that is not in the ca file',
  CERT_SIGNATURE_FAILURE: 'its issuer has the same name as an authority in the ca file, but a different key',
  INVALID_PURPOSE: 'it is not valid for this use: its extendedKeyUsage must be serverAuth and clientAuth',
};

/** OpenSSL codes for a reply that was not TLS. */
const notTlsCodePattern =
  /^ERR_SSL_(WRONG_VERSION_NUMBER|PACKET_LENGTH_TOO_LONG|HTTP_REQUEST|HTTPS_PROXY_REQUEST|RECORD_LAYER_FAILURE)$/;
/** Matches an OpenSSL error message. Captures the reason, without the error number and source location. */
const openSslErrorPattern = /^[0-9A-F]+:error:[0-9A-F]+:SSL routines:[^:]*:([^:]*):.*$/s;

/** Whether the error means that the remote end replied with something other than TLS. */
export function isNotTls(error: Error): boolean {
  return notTlsCodePattern.test(errnoOf(error) ?? '');
}

/** Explains why a certificate was rejected, given OpenSSL's error code. "It" in the result refers to the certificate. */
export function describeCertificateError(code: string): string {
  return certificateErrors[code] ?? code;
}

/** The reason why a TLS connection failed; undefined if TLS was not the cause. */
export function describeTlsError(error: Error): string | undefined {
  const code = errnoOf(error) ?? '';
  const reason = certificateErrors[code];
  if (reason !== undefined) return `the certificate of the other end is refused: ${reason}`;
  if (isNotTls(error)) return 'the other end does not speak TLS: configure peerTls on that node';
  if (!code.startsWith('ERR_SSL_')) return undefined;
  return `TLS: ${error.message.replace(openSslErrorPattern, '$1').trim()}`;
}
