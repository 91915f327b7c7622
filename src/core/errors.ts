/**
 * Every error code, in one place.
 *
 * Outcomes that a caller must handle (a missed quorum, a superseded write) are values, not exceptions. A
 * `StoreError` aborts an operation. Its `code` is stable and part of the public contract; its message says what
 * happened, where, and what to do.
 */

/** All error codes of this release. */
export const errorCodes = [
  // Invalid or refused requests.
  'BAD_REQUEST',
  'MISSING_KEY',
  'KEY_TOO_LARGE',
  'VALUE_TOO_LARGE',
  'METHOD_NOT_ALLOWED',
  'FOREIGN_PAGE',
  'LOGIN_REQUIRED',
  'LOGIN_BLOCKED',
  'PERMISSION_DENIED',
  'TLS_REQUIRED',
  'CERTIFICATE_REFUSED',
  'NOT_FOUND',
  'CONDITION_FAILED',
  'NOT_A_NUMBER',
  'SIBLINGS',
  'NOT_SUPPORTED',
  'UNSUPPORTED_MEDIA_TYPE',
  'REQUEST_TIMEOUT',
  'HEADERS_TOO_LARGE',
  'EXPECTATION_FAILED',
  'HTTP_VERSION_NOT_SUPPORTED',
  // Quorums, clocks and availability.
  'QUORUM_NOT_MET',
  'NO_MAJORITY',
  'HOME_AWAY',
  'NO_HOME',
  'CLOCK_SKEW',
  'CLOCK_AHEAD',
  'CLOCK_BEHIND',
  'STALE_VERSION',
  'CLAIMED',
  'AGREED',
  'NOT_READY',
  'OVERLOADED',
  'STOPPING',
  'NOT_OWNER',
  'UNKNOWN_NODE',
  // Malformed data.
  'RECORD_INVALID',
  'RECORD_CORRUPT',
  'FORMAT_UNSUPPORTED',
  'FRAME_INVALID',
  'FRAME_TOO_LARGE',
  'LIMIT_EXCEEDED',
  // Disk.
  'DISK_FULL',
  'DISK_READ_FAILED',
  'DISK_WRITE_FAILED',
  'DISK_SYNC_FAILED',
  'DISK_NOT_FOUND',
  'LOG_CORRUPT',
  'DIRECTORY_LOCKED',
  'STORE_CLOSED',
  'HINTS_FULL',
  // Configuration and startup.
  'CONFIG_INVALID',
  'PLACEMENT_MISMATCH',
  'ROLLED_BACK',
  'ID_IN_USE',
  'INTERNAL',
] as const;

/** Stable error codes; the HTTP status and the meaning of each are listed in docs/reference/errors.md. */
export type ErrorCode = (typeof errorCodes)[number];

const knownCodes: ReadonlySet<string> = new Set(errorCodes);

/** Whether this release knows an error code; a newer peer may send others. */
export function isErrorCode(text: string): text is ErrorCode {
  return knownCodes.has(text);
}

/** An error with a stable code. `retryable` says whether the same call may succeed later. */
export class StoreError extends Error {
  readonly code: ErrorCode;
  readonly retryable: boolean;

  constructor(
    code: ErrorCode,
    message: string,
    options: { readonly cause?: unknown; readonly retryable?: boolean } = {},
  ) {
    super(message, options.cause === undefined ? undefined : { cause: options.cause });
    this.name = 'StoreError';
    this.code = code;
    this.retryable = options.retryable ?? false;
  }
}

/** The error for an invalid request. */
export function badRequest(message: string): StoreError {
  return new StoreError('BAD_REQUEST', message);
}

/** Returns a `StoreError` unchanged. Wraps any other error in a `StoreError` with the code `INTERNAL`. */
export function toStoreError(error: unknown): StoreError {
  return error instanceof StoreError
    ? error
    : new StoreError('INTERNAL', errorMessageOf(error), { cause: error });
}

/** The code of a `StoreError`; `INTERNAL` for anything else that was thrown. */
export function errorCodeOf(error: unknown): ErrorCode {
  return error instanceof StoreError ? error.code : 'INTERNAL';
}

/** The message of a thrown value, for logs and replies. */
export function errorMessageOf(error: unknown): string {
  return isError(error) ? error.message : String(error);
}

/** Whether a thrown value is an `Error` from any JavaScript realm. Under Jest, Node's own errors fail `instanceof Error`. */
export function isError(thrown: unknown): thrown is Error {
  return thrown instanceof Error || Object.prototype.toString.call(thrown) === '[object Error]';
}

/** Checks an internal invariant. Do not use it to validate input, messages or disk contents, which have their own error codes. */
export function assert(condition: boolean, message: string): asserts condition {
  if (!condition) failAssertion(message);
}

/**
 * Fails like `assert`, as the fallback of an array access whose index must be valid: `words[at] ?? outOfRange()`. A default value would turn
 * a wrong index into wrong data.
 */
export function outOfRange(): never {
  failAssertion('an array index is out of range');
}

let assertionListener: ((error: StoreError) => void) | undefined;

/**
 * Tells `listener` of each assertion that fails while `body` runs, even if the error is then caught. A node catches errors in many places,
 * to refuse a request or to retry a background task.
 */
export function withAssertionListener<Result>(
  listener: (error: StoreError) => void,
  body: () => Result,
): Result {
  const previous = assertionListener;
  assertionListener = listener;
  try {
    return body();
  } finally {
    assertionListener = previous;
  }
}

function failAssertion(message: string): never {
  const error = new StoreError('INTERNAL', `assertion failed: ${message}`);
  assertionListener?.(error);
  throw error;
}
