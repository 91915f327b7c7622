/** The error with which calls of the client are rejected. */

/**
 * `unknown`: the write may have taken effect, or do so later. `not-applied`: it is nowhere, and can be
 * repeated. `conflict`: it is nowhere, because its condition does not hold.
 */
export type StoreErrorOutcome = 'unknown' | 'not-applied' | 'conflict';

export class StoreError extends Error {
  /** Stable, as listed in docs/errors.md; `UNREACHABLE` and `TIMEOUT` where no node answered. */
  readonly code: string;
  /** For writes; undefined for reads. */
  readonly outcome: StoreErrorOutcome | undefined;
  /** Replicas that had acknowledged, and how many were required, where the node said so. */
  readonly acknowledged: number | undefined;
  readonly required: number | undefined;
  /** The time until the next attempt, where the node said so. */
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

/** Copies a failure with another outcome. */
export function withOutcome(
  error: StoreError,
  outcome: StoreErrorOutcome,
  message: string = error.message,
): StoreError {
  const { code, acknowledged, required, retryAfterMs, cause } = error;
  return new StoreError(code, message, { acknowledged, required, retryAfterMs, cause, outcome });
}

/** `fetch` follows a redirect of a `POST` by a `GET`, which succeeds and changes nothing. */
export function redirected(status: number): StoreError {
  const message = 'a redirect made a read of this change: connect to the address that it leads to';
  return new StoreError(`HTTP_${status}`, message, { outcome: 'not-applied' });
}

/** The failure of a write that another attempt may have carried out. */
export function unknownAfter(error: StoreError): StoreError {
  if (error.outcome === 'unknown') return error;
  return withOutcome(error, 'unknown', `${error.message}; another attempt may have taken effect`);
}
