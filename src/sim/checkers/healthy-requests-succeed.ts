/**
 * Guarantee: on a healthy cluster below overload, no request fails or hangs. The other checkers accept an error as an outcome, so they
 * would pass a store that refuses whatever it finds difficult.
 */

import { describeRequest, type PipelinedRequest } from '../clients/pipelines/pipeline-history.ts';
import type { Violation } from './violation.ts';

/** A reply that takes longer than this, counted from the previous reply of its connection, has waited for a timeout or was starved. */
export const hangMicros = 2_000_000;

export function checkHealthyRequestsSucceed(requests: readonly PipelinedRequest[]): Violation[] {
  const lastReplyMicros = new Map<string, number>();
  return requests.flatMap((request) => {
    const { connection, startMicros, endMicros, error, accesses } = request;
    const waitMicros = endMicros - Math.max(startMicros, lastReplyMicros.get(connection) ?? 0);
    lastReplyMicros.set(connection, endMicros);
    if (error === undefined && waitMicros <= hangMicros) return [];
    const problem = error === undefined ? `hung for ${waitMicros / 1_000} ms` : `failed: ${error}`;
    return [
      {
        guarantee: 'healthy-requests-succeed',
        key: accesses[0]?.key,
        message: `${describeRequest(request)} ${problem}`,
      },
    ];
  });
}
