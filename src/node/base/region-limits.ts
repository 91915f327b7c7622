/** Limits for replication and request forwarding between regions. */

import { limits } from '../../core/limits.ts';
import { storageLimits } from '../../storage/storage-limits.ts';

export const regionLimits = {
  /**
   * The timeout of a forwarded request. It exceeds the time that any non-blocking request takes in the home region. An unreachable region
   * is detected long before this timeout.
   */
  forwardTimeoutMs: 90_000,
  /** How often a newly started node checks whether it has made contact with another region, while a request waits to be forwarded there. */
  firstContactPollMs: 50,
  /** How many times to try sending a reply while the send queue to the requester is full, and the delay between attempts. */
  forwardReplyAttemptsMax: 50,
  forwardReplyRetryMs: 100,
  /** The maximum number of nodes in the home region to try for one request. A refused request is retried on the next node. */
  forwardNodesMax: 3,
  /** If more than this many later requests arrive from the same node, a missing request is considered lost. */
  forwardReorderMax: 1_024,
  /** The maximum size of a forwarded request or reply. It allows for the largest value and its key, and still fits in one frame. */
  forwardContentBytesMax: storageLimits.valueBytesCeiling + limits.frameOverheadBytes - 1_024,
  /** The maximum total size of the forwarded requests that a node holds in memory. It allows for several requests of the maximum size. */
  forwardBufferBytesMax: 256 * 1024 * 1024,
  /** The pause between anti-entropy comparisons while keys are waiting to move to this region. */
  homeMovePauseMs: 100,
  /** The maximum replication lag at which keys may be moved to a region. */
  lagMsMax: 5_000,
  /** Clock offsets between two regions are ignored up to this size, because heartbeats measure them only to within about a second. */
  clockOffsetMsMin: 2_000,
  /** The maximum bytes of records in flight to another region: about the bandwidth-delay product of a good link. */
  inFlightBytesMax: 4 * 1024 * 1024,
  /** The maximum number of RPCs in flight to another region. Further records are queued, and batched into later RPCs. */
  inFlightMessagesMax: 4,
  /** The page size for listing a new region's deleted keys. It is small, because the first live key ends the listing. */
  deletedKeysPerScan: 100,
} as const;
