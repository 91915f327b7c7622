import assert from 'node:assert/strict';
import { test } from 'node:test';

import { CommandFailure } from '../../program/command-failure.ts';
import type { KeyContent } from '../../replica/groups/group-contents.ts';
import { KeyUnavailableError, RetryingClient } from '../retrying-client.ts';
import { ReportReader } from './stored-state.ts';

const content = { key: Buffer.from('k'), version: { expiresAtMs: 0 } } as unknown as KeyContent;

test('the reads for the report pause if the node is not ready, but not if one key is unreadable', async (t) => {
  for (const [error, readCount] of [
    [new CommandFailure('no read quorum'), 2],
    [new KeyUnavailableError('corrupt'), 20],
  ] as const) {
    using client = new RetryingClient({ host: '127.0.0.1', port: 1 });
    const send = t.mock.method(client, 'send', () => Promise.reject(error));
    let nowMs = 0;
    const reader = new ReportReader(client, () => nowMs);
    for (; nowMs < 20_000; nowMs += 1_000) assert.equal((await reader.read(content)).age, 'unknown');
    assert.equal(send.mock.callCount(), readCount);
  }
});
