/** Two regions of real nodes: one follows the other, over restarts of both, and takes over when it is lost. */

import assert from 'node:assert/strict';
import { after, before, test } from 'node:test';

import { connect, type Client } from '../../src/client/client.ts';
import { formatAddress } from '../../src/program/address.ts';
import type { TemporaryCluster } from '../../src/testing/temporary-cluster.ts';
import { until } from '../support/wait.ts';
import { waitTimeoutMs } from './wait-timeout.ts';
import { runCli, linkRegions, startRegion } from './small-region.ts';

let eu: TemporaryCluster;
let us: TemporaryCluster;
before(async () => {
  eu = await startRegion('e1');
  us = await startRegion('u1');
  await Promise.all([eu.start(), us.start()]);
});
after(() => Promise.all([eu.remove(), us.remove()]));

async function put(key: string, value: string): Promise<void> {
  assert.match(await runCli(eu, 'put', key, value), /^stored/);
  const hasCome = async (): Promise<boolean> => (await runCli(us, 'get', key)) === value;
  await until(hasCome, `${key} does not arrive`);
}

async function assertBatchReachesHome(): Promise<void> {
  const open = ({ nodes }: TemporaryCluster): Client =>
    connect(
      nodes.map(({ address }) => `http://${formatAddress(address)}`),
      { timeoutMs: waitTimeoutMs },
    );
  const values = ['', 'é', 0, null, [1], { a: 1 }, Uint8Array.of(255), new Uint8Array(0)];
  const written = await open(us).putMany(values.map((value, index) => [`batch/${index}`, value]));
  assert.deepEqual(
    await open(eu).getMany(written.map(({ key }) => key)),
    written.map(({ key, result }, index) => ({
      key,
      result: { value: values[index], version: result?.version },
    })),
  );
}

test('a region follows another one, also after both were killed, and takes over', async () => {
  await linkRegions(eu, us);
  await put('before', '1');
  assert.match(await runCli(us, 'put', 'before', '2'), /^stored/);
  assert.deepEqual([await runCli(eu, 'get', 'before'), await runCli(us, 'get', 'before')], ['2', '2']);
  await assertBatchReachesHome();

  await Promise.all([eu.kill('e1'), us.kill('u1')]);
  await Promise.all([eu.start(), us.start()]);
  await put('later', '3');

  await eu.kill('e1');
  assert.match(await runCli(us, 'regions'), /^us +this region, follows eu$/m);
  assert.doesNotMatch(await runCli(us, 'regions', 'remove', 'eu', '--accept-loss'), /exit code/);
  assert.match(await runCli(us, 'put', 'before', '4'), /^stored/);
});
