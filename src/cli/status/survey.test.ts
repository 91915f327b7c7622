import assert from 'node:assert/strict';
import dns from 'node:dns';
import { syncBuiltinESMExports } from 'node:module';
import { test } from 'node:test';
import { setImmediate as nextTurn } from 'node:timers/promises';

import { surveyCluster } from './survey.ts';

test('the requests to a node share one look-up, so that a silent name cannot fill the queue of the resolver', async (t) => {
  const direct = t.mock.method(dns, 'lookup', (_host: string, _: unknown, callback: (error: Error) => void) =>
    process.nextTick(callback, new Error('no answer')),
  );
  const shared = t.mock.method(dns.promises, 'lookup', async () => {
    await nextTurn();
    throw new Error('no answer');
  });
  syncBuiltinESMExports();
  // Test files share a process, and restoring a mock does not restore the named exports.
  t.after(() => {
    t.mock.restoreAll();
    syncBuiltinESMExports();
  });
  const { members } = await surveyCluster({ config: '', addr: { host: 'silent.test', port: 9001 } });
  assert.equal(members[0]?.hasAnswered, false);
  assert.equal(direct.mock.callCount() + shared.mock.callCount(), 1);
});
