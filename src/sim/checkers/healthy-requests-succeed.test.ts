import assert from 'node:assert/strict';
import { test } from 'node:test';
import { buildRequests } from '../../../test/support/sim/pipelined-requests.ts';
import type { PipelinedRequest } from '../clients/pipelines/pipeline-history.ts';
import { checkHealthyRequestsSucceed, hangMicros } from './healthy-requests-succeed.ts';

function check(...requests: Partial<PipelinedRequest>[]): string {
  return checkHealthyRequestsSucceed(buildRequests(requests))
    .map(({ message }) => message)
    .join('\n');
}

test('any error counts as a failure, but an unmet condition does not', () => {
  assert.match(check({ outcome: 'refused', error: 'NOQUORUM' }), /failed: NOQUORUM/);
  assert.match(check({ outcome: 'unknown', error: 'UNKNOWN no answer' }), /failed: UNKNOWN/);
  assert.equal(check({}, { outcome: 'refused' }), '');
});

test('a request hangs if its own connection makes no progress', () => {
  const late = { endMicros: 2 * hangMicros };
  assert.equal(check({ endMicros: hangMicros }, late), '');
  assert.match(check({ endMicros: hangMicros, connection: 'other' }, late), /^#2 .* hung/);
  assert.match(check({ endMicros: Infinity }), /hung/);
});
