/** Two regions of real nodes: one follows the other, over restarts of both, and takes over when it is lost. */

import assert from 'node:assert/strict';
import { after, before, test } from 'node:test';

import type { TemporaryCluster } from '../../src/testing/temporary-cluster.ts';
import { waitUntil } from '../../src/program/wait-until.ts';
import { boundMs } from './wait-bound.ts';
import { asks, meet, regionOf } from './small-region.ts';

let eu: TemporaryCluster;
let us: TemporaryCluster;
before(async () => {
  eu = await regionOf('e1');
  us = await regionOf('u1');
  await Promise.all([eu.start(), us.start()]);
});
after(() => Promise.all([eu.remove(), us.remove()]));

async function put(key: string, value: string): Promise<void> {
  assert.match(await asks(eu, 'put', key, value), /^stored/);
  const hasCome = async (): Promise<boolean> => (await asks(us, 'get', key)) === value;
  assert.ok(await waitUntil(hasCome, { timeoutMs: boundMs }), `${key} does not arrive`);
}

test('a region follows another one, also after both were killed, and takes over', async () => {
  await meet(eu, us);
  await put('before', '1');
  assert.match(await asks(us, 'put', 'before', '2'), /^stored/);
  assert.deepEqual([await asks(eu, 'get', 'before'), await asks(us, 'get', 'before')], ['2', '2']);

  await Promise.all([eu.kill('e1'), us.kill('u1')]);
  await Promise.all([eu.start(), us.start()]);
  await put('later', '3');

  await eu.kill('e1');
  assert.match(await asks(us, 'regions'), /^us +this region, follows eu$/m);
  assert.doesNotMatch(await asks(us, 'regions', 'remove', 'eu', '--accept-loss'), /exit code/);
  assert.match(await asks(us, 'put', 'before', '4'), /^stored/);
});
