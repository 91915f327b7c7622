/** Describes TLS errors in a sentence with the remedy. Unexpected errors keep OpenSSL's words. */

import { errnoOf } from '../disk/disk-error.ts';

const certificateErrors: Readonly<Record<string, string>> = {
  CERT_HAS_EXPIRED: 'it has expired; renew it',
  CERT_NOT_YET_VALID: 'it is not valid yet; check the clocks of both machines',
  SELF_SIGNED_CERT_IN_CHAIN: 'it was signed by an authority that is not in the ca file',
  DEPTH_ZERO_SELF_SIGNED_CERT: 'it is self-signed, and not in the ca file',
  UNABLE_TO_GET_ISSUER_CERT: 'it was signed by an authority that is not in the ca file',
  UNABLE_TO_GET_ISSUER_CERT_LOCALLY: 'it was signed by an authority that is not in the ca file',
  UNABLE_TO_VERIFY_LEAF_SIGNATURE: 'it was signed by an authority that is not in the ca file',
  CERT_SIGNATURE_FAILURE: 'it was signed by another authority of the same name as the one in the ca file',
  INVALID_PURPOSE: 'it is not valid for this use: its extendedKeyUsage must be serverAuth and clientAuth',
};

/** OpenSSL codes for a reply that was not TLS. */
const notTls =
  /^ERR_SSL_(WRONG_VERSION_NUMBER|PACKET_LENGTH_TOO_LONG|HTTP_REQUEST|HTTPS_PROXY_REQUEST|RECORD_LAYER_FAILURE)$/;
/** The prefix of OpenSSL messages: a number, then the function, file and line that found the error. */
const openSslDetail = /^[0-9A-F]+:error:[0-9A-F]+:SSL routines:[^:]*:([^:]*):.*$/s;

/** Whether the dialled end answered, but not in TLS. */
export function isNotTls(error: Error): boolean {
  return notTls.test(errnoOf(error) ?? '');
}

/** The reason for refusing a certificate; completes "the certificate: ". */
export function describeCertificateError(code: string): string {
  return certificateErrors[code] ?? code;
}

/** The reason why a TLS connection failed; undefined if TLS was not the cause. */
export function describeTlsError(error: Error): string | undefined {
  const code = errnoOf(error) ?? '';
  const refusal = certificateErrors[code];
  if (refusal !== undefined) return `the certificate of the other end is refused: ${refusal}`;
  if (isNotTls(error)) return 'the other end does not speak TLS: configure peerTls on that node';
  if (!code.startsWith('ERR_SSL_')) return undefined;
  return `TLS: ${error.message.replace(openSslDetail, '$1').trim()}`;
}
