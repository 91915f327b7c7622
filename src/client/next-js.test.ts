import assert from 'node:assert/strict';
import { test } from 'node:test';

import { connectThrough } from '../../test/support/frontends/client-harness.ts';

test('reads and writes bypass the cache of Next.js, and its signal passes through without a retry', async () => {
  const renderSignal = Object.assign(new Error('dynamic page'), { digest: 'DYNAMIC_SERVER_USAGE' });
  const sent: object[] = [];
  const db = connectThrough('http://a', (_, init) => {
    sent.push(init);
    return Promise.reject(renderSignal);
  });
  await assert.rejects(db.get('k'), (error) => error === renderSignal);
  await assert.rejects(db.add('k'), (error) => error === renderSignal);
  assert.equal(sent.length, 2);
  for (const init of sent) {
    assert.ok('next' in init && !('cache' in init));
    assert.deepEqual(init.next, { internal: true, revalidate: 0 });
  }
});
