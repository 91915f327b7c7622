/** Resource limits for Redis clients: per request, per connection, and for all connections together. */

import { clientLimits } from '../client-limits.ts';

export interface RequestLimits {
  /** Maximum length of a line: an inline command, or the header of an array or bulk string. */
  readonly lineBytesMax: number;
  readonly argumentsMax: number;
  readonly argumentBytesMax: number;
  /** Total size of a request's arguments, including `argumentOverheadBytes` for each. */
  readonly requestBytesMax: number;
}

export interface RedisLimits extends RequestLimits {
  /** Requests of one connection that are running, or whose replies are not yet written to the socket. */
  readonly pipelineMax: number;
  /** Bytes of unsent replies, per connection and in total. */
  readonly outputBytesMax: number;
  readonly outputBytesTotalMax: number;
  /** Bytes of received but unanswered requests of all connections. */
  readonly requestBytesTotalMax: number;
  readonly readStallMs: number;
  readonly stallMs: number;
  /** Time during which a refused client's input is still read and discarded before the connection closes. */
  readonly lingerMs: number;
}

/**
 * The CPU time slice for one batch of queued updates. It is short because the node does nothing else meanwhile, and the batch's Paxos round
 * must finish within two seconds.
 */
export const batchCpuMsMax = 50;

/** A batch that has waited this long accepts no more clients, because the deadline of its first client applies to all. */
export const joinMsMax = 500;

/**
 * The maximum number of key listing pages that one script may read, unless it lists a single key group. The script is rerun for each page.
 */
export const listingsMax = 100;

/** Memory of an argument in addition to its bytes. */
export const argumentOverheadBytes = 64;

/** The limits for a node that accepts values of up to `valueBytesMax`. */
export function redisLimitsFor(valueBytesMax: number): RedisLimits {
  return {
    lineBytesMax: clientLimits.redisLineBytesMax,
    argumentsMax: clientLimits.redisArgumentsMax,
    argumentBytesMax: valueBytesMax + clientLimits.redisArgumentRoomBytes,
    requestBytesMax: Math.max(
      clientLimits.redisRequestBytesMax,
      valueBytesMax + 2 * clientLimits.redisArgumentRoomBytes,
    ),
    pipelineMax: clientLimits.clientPipelineMax,
    outputBytesMax: clientLimits.clientOutputBytesMax,
    outputBytesTotalMax: clientLimits.clientOutputBytesTotalMax,
    requestBytesTotalMax: clientLimits.bodyBytesInFlightMax,
    readStallMs: clientLimits.clientReadStallMs,
    stallMs: clientLimits.clientStallMs,
    lingerMs: clientLimits.httpLingerMs,
  };
}
