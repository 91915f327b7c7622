import assert from 'node:assert/strict';
import { test } from 'node:test';

import { createUnavailableOutcome } from './reconcile-read.ts';

test('a read that fails although enough replicas have answered says what was missing', () => {
  const messageOf = (answered: number, timeoutMs?: number): string => {
    const outcome = createUnavailableOutcome({ answered, required: 2, timeoutMs });
    return outcome.kind === 'unavailable' ? outcome.message.replace(/\. .*/, '') : outcome.kind;
  };
  assert.equal(messageOf(1, 1_999.97), '1 of the required 2 replicas answered the read within 2 s');
  assert.equal(
    messageOf(3),
    '3 replicas answered the read, but fewer than 2 could confirm the newest version',
  );
});
