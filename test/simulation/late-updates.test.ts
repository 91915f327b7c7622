/** `restore --as-of` dates an update by its Paxos round, so only an update that arrives early in a round may join it. */

import assert from 'node:assert/strict';
import { test } from 'node:test';

import { partitionOf } from '../../src/core/ring/token.ts';
import { listRecords } from '../../src/sim/sim-backup.ts';
import { readPast } from '../../src/sim/sim-recovery.ts';
import { bytes, readText, second } from '../support/node/sim-harness.ts';
import { withWorkers, type Workers } from '../support/redis/simulated-workers.ts';

const millisecond = second / 1_000;
const decoder = new TextDecoder();

const appenders: Record<string, (harness: Workers, key: string, text: string) => Promise<unknown>> = {
  'Redis clients': (harness, key, text) => harness.connect(harness.machine(1)).call(`APPEND ${key} ${text}`),
  'other clients': (harness, key, text) =>
    harness.node(1).update({
      key: bytes(key),
      decide: (current) => ({
        mutation: { kind: 'put', value: bytes(decoder.decode(current?.value) + text) },
        result: 0,
      }),
    }),
};

for (const [clients, append] of Object.entries(appenders))
  test(`a slow round admits the prompt updates of ${clients}, but dates no later one before its arrival`, () =>
    withWorkers(1, { nodes: 5, groups: [] }, async (harness) => {
      const { world } = harness;
      const node = harness.node(1);
      // A node that is no replica of the key must run a prepare phase.
      const { placement } = harness.cluster;
      const key = Array.from({ length: 20 }, (_, index) => `key${index}`).find((name) => {
        const partition = partitionOf(node.partitioner.tokenOf(bytes(name)), placement.partitions);
        return !placement.replicaIds(partition).includes(node.id);
      });
      assert.ok(key !== undefined);
      harness.slowDown(1, 400);
      await world.sleep(5 * second);
      const updates = [append(harness, key, 'a')];
      await world.sleep(20 * millisecond);
      updates.push(append(harness, key, 'b'));
      await world.sleep(100 * millisecond);
      const asOfMs = Math.floor(node.timestampNow());
      await world.sleep(100 * millisecond);
      await Promise.all([...updates, append(harness, key, 'c')]);
      assert.equal(readText(await node.get({ key: bytes(key) })), 'abc');
      const records = await readPast(harness, { asOfMs }, listRecords);
      assert.deepEqual(
        records?.map(({ version }) => decoder.decode(version.value)),
        ['ab'],
      );
    }));
