import assert from 'node:assert/strict';
import { test } from 'node:test';

import { LookupProcess } from './lookup-process.ts';

// An address needs no name server.
const [first, second] = ['127.0.0.1', '127.0.0.2'];

test('each look-up gets its own answer, and closing ends those in flight', async (t) => {
  const lookups = new LookupProcess();
  t.after(() => lookups.close());
  assert.deepEqual(
    await Promise.all([first, second].map((host) => lookups.resolve(host, { all: true }))),
    [first, second].map((address) => [{ address, family: 4 }]),
  );
  const pending = lookups.resolve(first, { all: true });
  lookups.close();
  await assert.rejects(pending, { code: 'ECANCELLED' });
});

test('names are looked up even if no child process can start', async () => {
  const { execPath } = process;
  process.execPath = `${execPath}-missing`;
  const pending = new LookupProcess().resolve(first, { all: true });
  process.execPath = execPath;
  assert.deepEqual(await pending, [{ address: first, family: 4 }]);
});
