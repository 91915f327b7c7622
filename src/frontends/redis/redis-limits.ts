/** Limits on a Redis client's use of the node: for one request, for one connection, and for all together. */

import { clientLimits } from '../client-limits.ts';

export interface RequestLimits {
  /** Longest line: an inline command, or the number that announces arguments or bytes. */
  readonly lineBytesMax: number;
  readonly argumentsMax: number;
  readonly argumentBytesMax: number;
  /** All arguments of one request together, each with `argumentOverheadBytes`. */
  readonly requestBytesMax: number;
}

export interface RedisLimits extends RequestLimits {
  /** Requests of one connection that are running, or whose replies the socket does not have yet. */
  readonly pipelineMax: number;
  /** Bytes of replies that wait to be sent, for one connection and for all. */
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
 * How long the changes that wait for one key may take in one step. The node does nothing else meanwhile, and the owners
 * have two seconds to agree.
 */
export const turnMsMax = 50;

/**
 * A change that has waited this long takes no further clients: its first client's deadline ends it for all.
 */
export const joinMsMax = 500;

/** Pages of keys that one script may list outside a group. It runs again for each. */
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
