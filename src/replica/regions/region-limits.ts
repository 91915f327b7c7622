/** Limits of the exchange between regions. */

import { limits } from '../../core/limits.ts';
import { storageLimits } from '../../storage/storage-limits.ts';

export const regionLimits = {
  /**
   * The timeout of a forwarded request: longer than any request takes in the region that executes it. An unreachable region is noticed much
   * earlier.
   */
  homeAnswerMsMax: 90_000,
  /** The polling interval of a node that has just started and has not reached another region yet. */
  firstContactLookMs: 50,
  /** Attempts to send a reply while the queue to the requester is full, and the delay between them. */
  homeAnswerTries: 50,
  homeAnswerPauseMs: 100,
  /** How many nodes of the home region are tried, one after the other, if they refuse. */
  homeNodesTried: 3,
  /** How many later requests from a node may arrive before a missing request counts as lost. */
  homeRequestsAhead: 1_024,
  /** The maximum size of a forwarded request or reply: the largest value and its key fit in one frame. */
  homeContentBytesMax: storageLimits.valueBytesCeiling + limits.frameOverheadBytes - 1_024,
  /** The maximum bytes of forwarded requests in a node's memory: enough for several of the largest. */
  homeRequestBytesMax: 256 * 1024 * 1024,
  /** The anti-entropy interval while keys wait to move to this region. */
  homePauseMs: 100,
  /** Keys move only to a region whose replication lag is below this. */
  lagMsMax: 5_000,
  /** A smaller difference between the clocks of two regions is ignored: heartbeats measure the difference only to about a second. */
  clocksApartMsMin: 2_000,
  /** The maximum bytes of records in flight to another region: about the bandwidth-delay product of a good link. */
  sendingBytesMax: 4 * 1024 * 1024,
  /** The maximum RPCs in flight to another region. Further records wait, and are batched into the next RPCs. */
  sendingMessagesMax: 4,
} as const;
