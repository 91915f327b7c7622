export { waitTimeoutMs } from '../../src/testing/cluster-readiness.ts';

/** The `timing` setting for tests that are not about timeouts. On a busy machine, a healthy request can outlast the default of 2 s. */
export const patientTiming = { requestTimeoutMs: 60_000 };

/**
 * Replaces `patientTiming` where the test must wait for two request timeouts: until a node on an old or restored disk or a new region is in
 * sync, or until key groups have migrated, which they do if a node of a new cluster starts late.
 */
export const moderateTiming = { requestTimeoutMs: 15_000 };
