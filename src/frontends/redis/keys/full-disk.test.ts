import assert from 'node:assert/strict';
import { test } from 'node:test';
import { withCountedCluster } from '../../../../test/support/sim/counted-cluster.ts';

const keys = ['a', 'b', 'c', 'd'];

for (const [requests, counts] of [
  [['DEL a b c d'], [4]],
  [keys.map((key) => `UNLINK ${key}`), [1, 1, 1, 1]],
] as const) {
  test(`deletes succeed on full disks: ${requests.join('; ')}`, () =>
    withCountedCluster({ nodes: 3 }, async (counted) => {
      const client = counted.connect();
      const set = (key: string): Promise<unknown> => client.call(`SET ${key} ${'v'.repeat(20_000)}`);
      await Promise.all([...keys, ...Array.from({ length: 26 }, (_, index) => `other${index}`)].map(set));
      await counted.world.sleep(1e6);
      for (const { disk } of counted.cluster.nodes) disk.capacityBytes = disk.usedBytes;
      let reply: unknown = 'OK';
      for (let index = 0; reply === 'OK'; index++) reply = await set(`more${index}`);
      assert.match(String(reply), /disk of a replica is full/);
      // The nodes learn of each other's disks from heartbeats.
      await counted.world.sleep(1e6);
      assert.deepEqual(await Promise.all(requests.map((request) => client.call(request))), counts);
      assert.equal(await client.call(`EXISTS ${keys.join(' ')}`), 0);
    }));
}
