import assert from 'node:assert/strict';
import { readdir } from 'node:fs/promises';
import { buffer } from 'node:stream/consumers';
import { test } from 'node:test';

import { temporaryFolder } from '../../../test/support/frontends/stored-node.ts';
import { FakePrimary } from '../../../test/support/redis/fake-primary.ts';
import { LongTask } from '../long-task.ts';
import { SpooledSnapshot } from './spooled-snapshot.ts';
import { ReplicationClient } from './replication-client.ts';

test('the snapshot file is unlinked, so a killed follower leaves no values there', async (t) => {
  const [server, folder] = [await FakePrimary.start(t), await temporaryFolder(t)];
  await server.write('SET', 'a', 'secret');
  const address = { host: '127.0.0.1', port: server.port };
  using replication = await ReplicationClient.open({ address }, undefined, new AbortController().signal);
  await using snapshot = await SpooledSnapshot.receive(await replication.receiveSnapshot(), {
    folder,
    task: new LongTask(),
  });
  assert.deepEqual(await readdir(folder), []);
  assert.ok((await buffer(snapshot.chunks())).includes('secret'));
});
