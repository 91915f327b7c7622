/** The ownership log gives a later run the keys that an earlier one owned, and stays small. */

import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';

import type { Harness } from '../../../test/support/frontends/test-harness.ts';
import { startCluster } from '../../../test/support/redis/test-follower.ts';
import { CommandFailure } from '../../program/command-failure.ts';
import { hashKey } from './key-hash-set.ts';
import { NodeClients } from './node-clients.ts';
import { OwnershipLog } from './ownership-log.ts';
import type { RedisKey } from './store-keys.ts';

const keys = Array.from({ length: 3_000 }, (_, index): RedisKey => ({
  database: index % 2,
  key: Buffer.from(`key:${index}`),
}));

async function connect(t: TestContext): Promise<readonly [NodeClients, Harness]> {
  const cluster = await startCluster(t);
  const address = { host: '127.0.0.1', port: cluster.port };
  const clients = await NodeClients.open({ findNode: () => Promise.resolve({ address }) });
  t.after(() => clients[Symbol.dispose]());
  return [clients, cluster];
}

async function load(clients: NodeClients): Promise<OwnershipLog> {
  const log = new OwnershipLog(clients, '@db0/log');
  await log.load();
  return log;
}

test('the stored hash of a key does not change', () => {
  assert.equal(hashKey({ database: 3, key: Buffer.from('celery') }), 0x8a6e58a6082f);
});

test('flushed changes survive restarts, failed writes and compactions, and obsolete chunks are deleted', async (t) => {
  const [clients, cluster] = await connect(t);
  const send = clients.client.send.bind(clients.client);
  let writeCount = 0;
  clients.client.send = async (request) => {
    const reply = await send(request);
    if (request.method === 'PUT' && ++writeCount % 11 === 0) throw new CommandFailure('the reply was lost');
    return reply;
  };
  let log = await load(clients);
  for (let round = 2; round < 30; round++) {
    const isOwned = (_: RedisKey, index: number): boolean => (index * round) % 7 < 3;
    for (const key of keys) log.add(key);
    for (const [index, key] of keys.entries()) if (!isOwned(key, index)) log.delete(hashKey(key));
    await log.flush().catch(() => log.flush());
    const reloaded = await load(clients);
    assert.deepEqual(
      keys.filter((key) => reloaded.has(key)),
      keys.filter(isOwned),
    );
    if (round % 3 === 0) log = reloaded;
  }
  const chunks = (await cluster.node.records.list()).filter(({ version }) => !version.tombstone);
  assert.ok(chunks.length < 20, `${chunks.length} chunks`);
});

test('a user who may not read the log has none', async (t) => {
  const [clients] = await connect(t);
  clients.client.send = () =>
    Promise.resolve({ kind: 'answered', status: 403, headers: {}, body: Buffer.alloc(0) });
  assert.equal((await load(clients)).exists, false);
});

test('a discarded log is replaced only by a flush', async (t) => {
  const [clients] = await connect(t);
  const [old, added] = keys;
  assert.ok(old !== undefined && added !== undefined);
  const first = await load(clients);
  first.add(old);
  await first.flush();
  const second = await load(clients);
  second.discard();
  second.add(added);
  assert.ok((await load(clients)).has(old));
  await second.flush();
  const third = await load(clients);
  assert.deepEqual([third.has(old), third.has(added)], [false, true]);
});
