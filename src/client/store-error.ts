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
  /** The key that the error is about, if any. If a request on several keys failed as a whole, this is one of them. */
  readonly key: string | Uint8Array | undefined;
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
      readonly key?: string | Uint8Array | undefined;
      readonly acknowledged?: number | undefined;
      readonly required?: number | undefined;
      readonly retryAfterMs?: number | undefined;
      readonly cause?: unknown;
    } = {},
  ) {
    super(
      mentionKey(message, details.key),
      details.cause === undefined ? undefined : { cause: details.cause },
    );
    this.name = 'StoreError';
    this.code = code;
    this.outcome = details.outcome;
    this.key = details.key;
    this.acknowledged = details.acknowledged;
    this.required = details.required;
    this.retryAfterMs = details.retryAfterMs;
  }
}

/** Messages show at most this many characters of a key. */
const shownKeyLengthMax = 200;

function mentionKey(message: string, key: StoreError['key']): string {
  if (key === undefined) return message;
  const text = typeof key === 'string' ? key : showBytes(key);
  const quoted = JSON.stringify(
    text.length > shownKeyLengthMax ? `${text.slice(0, shownKeyLengthMax)}…` : text,
  );
  return message.includes(quoted) ? message : `${message} (key ${quoted})`;
}

/** A key as text. If it is not UTF-8, the bytes beyond ASCII are percent-encoded. */
function showBytes(key: Uint8Array): string {
  const text = new TextDecoder().decode(key);
  if (!text.includes('\uFFFD')) return text;
  const showByte = (byte: number): string =>
    byte < 0x80 ? String.fromCharCode(byte) : `%${byte.toString(16).toUpperCase()}`;
  return Array.from(key, showByte).join('');
}

function copyError(error: StoreError, changes: Partial<StoreError>): StoreError {
  const { code, message, outcome, key, acknowledged, required, retryAfterMs, cause } = error;
  const fields = { code, message, outcome, key, acknowledged, required, retryAfterMs, cause, ...changes };
  return new StoreError(fields.code, fields.message, fields);
}

export function withOutcome(error: StoreError, outcome: StoreErrorOutcome): StoreError {
  return copyError(error, { outcome });
}

export function withCause(error: StoreError, cause: unknown): StoreError {
  return copyError(error, { cause });
}

/** Names `key` in the error, unless it names a key already. */
export function withKey(error: StoreError, key: StoreError['key']): StoreError {
  return key === undefined || error.key !== undefined ? error : copyError(error, { key });
}

/** Runs `work`, and names `key` in any `StoreError` that it throws. */
export function namingKey<Result>(key: StoreError['key'], work: () => Result): Result {
  try {
    return work();
  } catch (error) {
    throw error instanceof StoreError ? withKey(error, key) : error;
  }
}

/** The error for a redirected `POST`. `fetch` follows the redirect with a `GET`, which succeeds but writes nothing. */
export function createRedirectError(status: number): StoreError {
  const message = 'a redirect turned this write into a read: connect directly to the redirect target';
  return new StoreError(`HTTP_${status}`, message, { outcome: 'not-applied' });
}

/** The codes that do not claim that a write had no effect. */
const inconclusivePattern = /^(?:UNKNOWN|UNREACHABLE|TIMEOUT|HTTP_5\d\d|QUORUM_NOT_MET)$/;

/**
 * The error to report if another attempt may have been applied. A code such as `CONDITION_FAILED` describes only the refused attempt, and
 * may even result from the applied one, so it is replaced by `UNKNOWN`.
 */
export function withUnknownOutcome(error: StoreError): StoreError {
  if (!inconclusivePattern.test(error.code)) {
    const message = `an attempt at this write may have taken effect; another was refused with ${error.code}`;
    return copyError(error, { code: 'UNKNOWN', message, outcome: 'unknown', cause: error });
  }
  if (error.outcome === 'unknown') return error;
  return copyError(error, {
    outcome: 'unknown',
    message: `${error.message}; another attempt may have taken effect`,
  });
}
