/** The error class of the client. */

/**
 * What happened to a failed write.
 * - `unknown`: it may have been applied, or may be applied later.
 * - `not-applied`: it was not applied, and is safe to retry.
 * - `conflict`: it was not applied, because its condition did not hold.
 */
export type StoreErrorOutcome = 'unknown' | 'not-applied' | 'conflict';

/** The error of a failed request. Check `code` and `outcome`; the wording of `message` may change. */
export class StoreError extends Error {
  /** A stable code, listed in docs/reference/errors.md; `UNREACHABLE` or `TIMEOUT` if no node replied. */
  readonly code: string;
  /** Whether the failed write was applied; undefined for reads. */
  readonly outcome: StoreErrorOutcome | undefined;
  /** The number of replicas that acknowledged the request, if the node reported it. `required` is the quorum size. */
  readonly acknowledged: number | undefined;
  readonly required: number | undefined;
  /** How long to wait before a retry, in milliseconds, if the node reported it. */
  readonly retryAfterMs: number | undefined;

  constructor(
    code: string,
    message: string,
    details: {
      readonly outcome?: StoreErrorOutcome | undefined;
      readonly acknowledged?: number | undefined;
      readonly required?: number | undefined;
      readonly retryAfterMs?: number | undefined;
      readonly cause?: unknown;
    } = {},
  ) {
    super(message, details.cause === undefined ? undefined : { cause: details.cause });
    this.name = 'StoreError';
    this.code = code;
    this.outcome = details.outcome;
    this.acknowledged = details.acknowledged;
    this.required = details.required;
    this.retryAfterMs = details.retryAfterMs;
  }
}

export function withOutcome(
  error: StoreError,
  outcome: StoreErrorOutcome,
  message: string = error.message,
): StoreError {
  const { code, acknowledged, required, retryAfterMs, cause } = error;
  return new StoreError(code, message, { acknowledged, required, retryAfterMs, cause, outcome });
}

/** The error for a redirected `POST`. `fetch` follows the redirect with a `GET`, which succeeds but writes nothing. */
export function createRedirectError(status: number): StoreError {
  const message = 'a redirect turned this write into a read: connect directly to the redirect target';
  return new StoreError(`HTTP_${status}`, message, { outcome: 'not-applied' });
}

/** Marks the outcome of an error as unknown, because an earlier attempt may have been applied. */
export function withUnknownOutcome(error: StoreError): StoreError {
  if (error.outcome === 'unknown') return error;
  return withOutcome(error, 'unknown', `${error.message}; another attempt may have taken effect`);
}
