import assert from 'node:assert/strict';
import { test } from 'node:test';

import { ManualClock } from '../../../../test/support/sim/manual-clock.ts';
import type { NodeConfig, NodeId } from '../../../core/config.ts';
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
    foundingRefusal: () => undefined,
  });
  serving.start({ open: () => void (isOpen = true), close: () => void (isOpen = false) });
  assert.equal(isOpen, false);
  serving.onPeerReply('n2' as NodeId);
  assert.equal(isOpen, false);
  isBehind = false;
  serving.onPeerReply('n2' as NodeId);
  assert.equal(isOpen, true);
});
