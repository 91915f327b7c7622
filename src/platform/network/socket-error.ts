/** Formats socket errors for operator-facing log messages. */

import { isError } from '../../core/errors.ts';
import { errnoOf } from '../disk/disk-error.ts';
import { describeTlsError } from '../tls/tls-error.ts';

/**
 * Describes a socket error, for example `connect ECONNREFUSED 127.0.0.1:9002`. If a host name resolves to several addresses, lists the
 * error for each.
 */
export function describeSocketError(error: Error): string {
  if (error instanceof AggregateError) {
    return error.errors.map((cause: unknown) => (isError(cause) ? cause.message : String(cause))).join(', ');
  }
  const tlsDescription = describeTlsError(error);
  if (tlsDescription !== undefined) return tlsDescription;
  return error.message === '' ? (errnoOf(error) ?? error.name) : error.message;
}
