/**
 * The timeout for conditions that normally hold within seconds. A busy machine may need minutes, so the timeout is generous: it detects
 * hangs, and does not test any latency guarantee.
 */
export const waitTimeoutMs = 180_000;

/** The `timing` setting for tests that are not about timeouts. On a busy machine, a healthy request can outlast the default of 2 s. */
export const patientTiming = { requestTimeoutMs: 60_000 };
