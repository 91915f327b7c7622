/**
 * Errors for options that nodes of earlier releases refuse. The client neither drops nor emulates such an option, because the call would
 * then lack the guarantee that the application asked for.
 *
 * compat(0.6.0): these nodes name the cause only in their message, with the code `BAD_REQUEST`. A node that has forwarded the request to
 * an older worker or home region relays that reply unchanged.
 */

import { StoreError } from './store-error.ts';

interface LaterOption {
  readonly name: string;
  /** The first release whose nodes accept the option. */
  readonly release: string;
  /** Matches the message with which older nodes refuse it. */
  readonly refusalPattern: RegExp;
}

export const upperBound: LaterOption = {
  name: 'the option "most" of add',
  release: '0.7.0',
  refusalPattern: /^unknown query parameter "most"/,
};

export const counterTtl: LaterOption = {
  name: 'the option "ttlMs" of add in a transaction',
  release: '0.7.0',
  // Nodes that know no operations complain first of an empty list of changes.
  refusalPattern: /^(?:operations(?:\.\d+\.ttl)?: unknown field|changes: must have [a-z ]+ >= 1)/,
};

/** Awaits a request. If an older node has refused the option, rejects with `NOT_SUPPORTED` and the remedy. */
export async function explainRefusal<Response>(
  { name, release, refusalPattern }: LaterOption,
  request: Promise<Response>,
): Promise<Response> {
  try {
    return await request;
  } catch (error) {
    if (!(error instanceof StoreError)) throw error;
    // If the refused attempt was a retry, an upgraded node may have applied the first attempt, so the outcome stays unknown.
    const isUnknown = error.code === 'UNKNOWN';
    const refusal = isUnknown ? error.cause : error;
    if (!(refusal instanceof StoreError && refusalPattern.test(refusal.message))) throw error;
    const message = `a node of an older release refused ${name}: upgrade all nodes to ${release} or later`;
    const details = { outcome: error.outcome, key: error.key, cause: refusal };
    throw isUnknown
      ? new StoreError('UNKNOWN', `an attempt at this write may have taken effect; then ${message}`, details)
      : new StoreError('NOT_SUPPORTED', message, details);
  }
}
