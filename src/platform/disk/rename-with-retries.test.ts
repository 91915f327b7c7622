import assert from 'node:assert/strict';
import { test } from 'node:test';

import { retryWhileInUse } from './rename-with-retries.ts';

function failing(code: string, times: number): Promise<void> {
  let attempts = 0;
  return retryWhileInUse(
    () => (attempts++ < times ? Promise.reject(Object.assign(new Error(code), { code })) : Promise.resolve()),
    () => Promise.resolve(),
  );
}

test('a rename is retried while its file is in use, but not forever, and not after other errors', async () => {
  await assert.doesNotReject(failing('EPERM', 30));
  await assert.rejects(failing('EBUSY', Infinity), /EBUSY/);
  await assert.rejects(failing('ENOENT', 1), /ENOENT/);
});
