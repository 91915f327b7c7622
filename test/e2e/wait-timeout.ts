/**
 * The timeout for conditions that normally hold within seconds. A busy machine may need minutes, so the timeout is generous: it detects
 * hangs, and does not test any latency guarantee.
 */
export const waitTimeoutMs = 180_000;
