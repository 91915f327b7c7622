/**
 * Guarantee: on a healthy cluster, a command on many keys succeeds or gets `BUSY`, and succeeds if its client retries. Only a command over
 * a limit fails, and it is refused. A small request on a key of its own does not wait for the wide ones.
 */

import { describeWideRequest, isBusy, type WideRequest } from '../clients/wide-commands/wide-history.ts';
import type { Violation } from './violation.ts';

const smallRequestMicrosMax = 1_000_000;

export function checkWideCommandsSucceed(input: {
  readonly requests: readonly WideRequest[];
  /** The requests after which a client gave up retrying. */
  readonly starved: readonly WideRequest[];
}): Violation[] {
  return input.requests.flatMap((request) => {
    const problem = input.starved.includes(request) ? 'got BUSY at every retry' : findProblem(request);
    if (problem === undefined) return [];
    const message = `${describeWideRequest(request)} ${problem}`;
    return { guarantee: 'wide-commands-succeed', key: request.keySets[0]?.keys[0], message };
  });
}

function findProblem(request: WideRequest): string | undefined {
  const { keySets, startMicros, endMicros, outcome, error, isOverLimit } = request;
  if (isOverLimit) return outcome === 'refused' ? undefined : 'was not refused';
  if (error !== undefined && !isBusy(request)) return `failed: ${error}`;
  const isSmall = keySets.every(({ keys, isShared }) => keys.length === 1 && !isShared);
  return isSmall && endMicros - startMicros > smallRequestMicrosMax ? 'waited for other keys' : undefined;
}
