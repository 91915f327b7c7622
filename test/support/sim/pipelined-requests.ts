/** Builds histories for the tests of the pipeline checkers. */

import type { PipelinedRequest } from '../../../src/sim/clients/pipelines/pipeline-history.ts';

/** Numbers the requests from 1. By default, they are acknowledged commands of one pipeline, which runs from 0 to 100 µs. */
export function buildRequests(requests: readonly Partial<PipelinedRequest>[]): PipelinedRequest[] {
  return requests.map((request, index) => ({
    id: index + 1,
    connection: 'writer',
    kind: 'command',
    text: 'request',
    startMicros: 0,
    endMicros: 100,
    accesses: [],
    outcome: 'acknowledged',
    ...request,
  }));
}
