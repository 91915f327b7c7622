import assert from 'node:assert/strict';
import { test } from 'node:test';

import type { NodeId } from '../../core/config.ts';
import { HomeSyncProgress } from './home-sync-progress.ts';

const [e1, e2, e3] = ['e1', 'e2', 'e3'] as [NodeId, NodeId, NodeId];

test('a new home region asks a prepare quorum of each partition, and each replica once', () => {
  const former = new HomeSyncProgress([0, 1], { n: 3, r: 2, w: 2 });
  assert.equal(former.nextReplica(0, [e1, e2, e3]), e1);
  for (const partition of [0, 1]) former.markSynced(partition, e1);
  former.markSynced(0, e1);
  assert.equal(former.isComplete, false);
  assert.equal(former.nextReplica(0, [e1]), undefined);
  assert.equal(former.nextReplica(0, [e1, e3]), e3);
  former.markSynced(0, e3);
  assert.equal(former.nextReplica(0, [e1, e2, e3]), undefined);
  assert.equal(former.isComplete, false, 'the other partition lacks one');
  former.markSynced(1, e2);
  assert.equal(former.isComplete, true);
});
