import assert from 'node:assert/strict';
import { test } from 'node:test';

import { startHarness } from '../../../test/support/frontends/test-harness.ts';

test('regions are added and removed over HTTP, and an invalid name is refused with its field', async (t) => {
  const harness = await startHarness(t);
  const ask = async (method: string, path: string, body?: unknown): Promise<readonly [number, unknown]> => {
    const reply = await harness.request(method, path, {
      headers: { Accept: 'application/json' },
      ...(body === undefined ? {} : { body: JSON.stringify(body) }),
    });
    return [reply.status, JSON.parse(reply.body.toString())];
  };
  const { regions } = harness.node.members;
  const status = regions.status.bind(regions);
  const lags = { lag: { ms: 2_000, partitions: 0 }, localLag: { ms: 61_000, partitions: 3 } };
  regions.status = () =>
    status().map((region) => ({
      ...region,
      ...lags,
      up: region.nodes.map(({ id }) => id),
      silentMs: 0,
      problem: '',
    }));
  const [, alone] = (await ask('GET', '/cluster/regions')) as [
    number,
    { readonly offer: { readonly version: number } },
  ];
  assert.deepEqual(alone, {
    here: null,
    home: null,
    others: [],
    offer: alone.offer,
    has_keys: false,
    has_new_writes: false,
    is_authoritative: true,
    unknown_nodes: [],
  });
  const nodes = [{ id: 'u1', address: '127.0.0.1:9011' }];
  const other = { name: 'us', ...alone.offer, founding: 7, nodes };
  const meeting = { here: 'eu', home: 'eu', is_empty: false, other };
  const [refused, { message }] = (await ask('POST', '/cluster/regions', { ...meeting, here: 'e u' })) as [
    number,
    { readonly message: string },
  ];
  assert.equal(refused, 400);
  assert.match(message, /^here: /);
  assert.equal((await ask('POST', '/cluster/regions', meeting))[0], 202);
  const [, { others }] = (await ask('GET', '/cluster/regions')) as [number, { readonly others: unknown }];
  assert.deepEqual(others, [
    {
      name: 'us',
      nodes: ['u1'],
      up: ['u1'],
      silent_ms: 0,
      problem: '',
      has_all: true,
      behind_ms: 61_000,
      behind_partitions: 3,
      lag_ms: 2_000,
      lag_partitions: 0,
      clock_ahead_ms: 0,
    },
  ]);
  assert.equal((await ask('POST', '/cluster/regions/remove', { name: 'us' }))[0], 202);
  // Its record has had two further versions.
  const offer = { ...alone.offer, version: alone.offer.version + 2 };
  assert.deepEqual((await ask('GET', '/cluster/regions'))[1], { ...alone, offer });
});
