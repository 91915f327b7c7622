import assert from 'node:assert/strict';
import { test } from 'node:test';

import { ManualClock } from '../../test/support/sim/manual-clock.ts';
import type { NodeConfig, NodeId } from '../core/config.ts';
import { ServingGate } from './serving-gate.ts';

test('clients of a node that has started wait for a majority, and until it serves the record of its peers', () => {
  const config = { members: [{}, {}, {}], quorum: { n: 3, r: 2, w: 2 } } as unknown as NodeConfig;
  let [isOpen, isBehind] = [true, true];
  const serving = new ServingGate({
    config: () => config,
    clock: new ManualClock(),
    liveMemberCount: () => 3,
    hasVoterReading: () => true,
    isEpochStale: () => isBehind,
    isAwaitingGroups: () => false,
  });
  serving.start({ open: () => void (isOpen = true), close: () => void (isOpen = false) });
  assert.equal(isOpen, false);
  serving.onPeerReply('n2' as NodeId);
  assert.equal(isOpen, false);
  isBehind = false;
  serving.onPeerReply('n2' as NodeId);
  assert.equal(isOpen, true);
});

test('a node that stops while it waits for its peers has not confirmed its level', async () => {
  const members = ['n1', 'n2', 'n3', 'n4', 'n5'].map((id) => ({ id }));
  const config = { id: 'n1', members, quorum: { n: 3, r: 2, w: 2 } } as unknown as NodeConfig;
  const serving = new ServingGate({
    config: () => config,
    clock: new ManualClock(),
    liveMemberCount: () => 2,
    hasVoterReading: () => true,
    isEpochStale: () => false,
    isAwaitingGroups: () => false,
  });
  serving.start({ open: () => undefined, close: () => undefined });
  serving.onPeerReply('n2' as NodeId);
  const confirmation = serving.confirmLevel();
  serving.stop();
  await assert.rejects(Promise.resolve(confirmation), { code: 'NOT_READY' });
});
