import assert from 'node:assert/strict';
import { test } from 'node:test';
import { bytes, readText, withSimCluster } from '../../../test/support/node/sim-harness.ts';

for (const [title, client] of [
  ['has left', { isDisconnected: true }],
  ['is past its deadline', { isDisconnected: false, clientDeadlineMs: 1 }],
] as const)
  test(`a client that ${title} fails no write of another client that shares its update`, () =>
    withSimCluster({ groups: ['{}'] }, async ({ node }) => {
      // Until a new group's keys are migrated, the writes of all clients share one queue.
      await node(1).members.set({ groups: ['{}', 'a:'] });
      const [, other] = await Promise.all([
        node(1).put({ key: bytes('a:1'), value: bytes('1'), client }),
        node(1).put({ key: bytes('a:2'), value: bytes('2'), client: { isDisconnected: false } }),
      ]);
      assert.equal(other.kind, 'stored');
      assert.equal(readText(await node(2).get({ key: bytes('a:2') })), '2');
    }));
