/**
 * Sends a conditional write as `POST`. A proxy or `fetch` itself may resend a `PUT` or `DELETE` whose reply was lost (RFC 9110, §9.2.2).
 * The client would then see only the second attempt, take its own write for a conflict, and apply an update again.
 *
 * compat(0.5.0): these nodes refuse `?method=`, and get a transaction of one key instead. Only a write that no transaction can carry, such
 * as a value near the size limit, reaches them as `PUT` or `DELETE`. The refusal is not remembered, because one address may be a proxy for
 * nodes of several releases.
 */

import type { ClientRequest } from './failover.ts';
import { overrideMethod, refusesOverride } from './fetch-resends.ts';
import { createRedirectError, type StoreError } from './store-error.ts';
import { toKeyFields, toValueFields } from './transaction.ts';

/** Whether a `/kv` request is a `PUT` or `DELETE` with a condition. */
export function isConditionalWrite({ method, headers = {} }: ClientRequest): boolean {
  return (method === 'PUT' || method === 'DELETE') && ('If-Match' in headers || 'If-None-Match' in headers);
}

/** The `POST` that stands for a conditional `PUT` or `DELETE`. */
export function toPost(write: ClientRequest): ClientRequest {
  const fallback = (error: StoreError): ClientRequest | undefined => {
    if (error.message.includes('parameter "method"')) return toTransaction(write) ?? write;
    return refusesOverride(error) ? write : undefined;
  };
  return { ...overrideMethod(write), fallback };
}

/** The write as `POST /keys`; undefined if it has an option that transactions lack. */
function toTransaction(write: ClientRequest): ClientRequest | undefined {
  const { path, key = '', headers = {}, body } = write;
  const {
    ttl,
    expires_at: expiresAt,
    ...others
  } = Object.fromEntries(new URLSearchParams(path.split('?')[1]));
  if (others['mode'] === 'strict') delete others['mode'];
  if (Object.keys(others).length > 0 || 'X-Causal-Context' in headers) return undefined;
  const change = {
    ...toKeyFields(key),
    ...(body === undefined ? { delete: true } : toValueFields(body)),
    ...('If-None-Match' in headers && { if_absent: true }),
    if_match: headers['If-Match'],
    content_type: headers['Content-Type'],
    ttl: ttl && Number(ttl),
    expires_at: expiresAt && Number(expiresAt),
  };
  return {
    ...write,
    method: 'POST',
    path: '/keys',
    headers: { 'Content-Type': 'application/json' },
    body: JSON.stringify({ changes: [change] }),
    extractFailure: ({ status }) =>
      status === 204 ? undefined : { error: createRedirectError(status), isRetryable: false },
    fallback: () => write,
  };
}
