import assert from 'node:assert/strict';
import { test } from 'node:test';

import { splitArgs } from '../../../test/support/redis/command-keys.ts';
import { startRedisHarness } from '../../../test/support/redis/test-harness.ts';
import { copyElements, findChangedElements } from './changed-elements.ts';
import { DatabaseClients } from './database-clients.ts';
import { CommandSender } from './command-sender.ts';

test('the fields that a command names are copied with their current expiries', async (t) => {
  const [source, target] = [await startRedisHarness(t), await startRedisHarness(t)];
  using server = new DatabaseClients({ address: { host: '127.0.0.1', port: source.port } });
  using sender = new CommandSender({ address: { host: '127.0.0.1', port: target.port } });
  const atMs = source.node.wallMs + 60_000;
  for (const command of [
    ...['HSET h a 1 b 2', `HPEXPIREAT h ${atMs} NX FIELDS 2 a b`, 'HINCRBY h a 1', 'HPERSIST h FIELDS 1 b'],
    ...[`HSETEX h PXAT ${atMs + 1} FIELDS 2 c 3 fields 4`, 'HSET h c 5', 'HGETDEL h FIELDS 1 fields'],
  ]) {
    const words = splitArgs(command);
    await source.call(...words);
    const elements = findChangedElements(words);
    assert.ok(elements !== undefined, command);
    const copying = { server, sender, mayRemove: () => Promise.resolve(true) };
    assert.ok(await copyElements(copying, { database: 0, key: Buffer.from('h') }, elements));
    for (const read of ['HMGET h a b c fields', 'HPEXPIRETIME h FIELDS 4 a b c fields'])
      assert.equal(await target.call(...splitArgs(read)), await source.call(...splitArgs(read)), command);
  }
});
