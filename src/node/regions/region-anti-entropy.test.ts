/** Which replica of the former home region a node syncs with while it reconciles a failover. */

import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';

import { ManualClock } from '../../../test/support/sim/manual-clock.ts';
import { defaultTiming, type NodeId } from '../../core/config.ts';
import { computePlacement } from '../../core/ring/placement.ts';
import { jointReplicaSet } from '../../core/ring/quorum.ts';
import { AntiEntropySession } from '../repair/anti-entropy-session.ts';
import { RegionAntiEntropy, type RegionAntiEntropyOptions } from './region-anti-entropy.ts';
import { TaskList } from '../base/background-task.ts';

const id = 'u1' as NodeId;
const remoteIds = ['e1', 'e2', 'e3'] as NodeId[];

/** Runs one pass in which every comparison fails, and resolves to the peers that the log names. */
async function listPeersOfOnePass(
  context: TestContext,
  rebuild: { readonly uncompared?: string; readonly unconfirmed?: string },
): Promise<readonly NodeId[]> {
  context.mock.method(AntiEntropySession.prototype, 'run', () => Promise.reject(new Error('no reply')));
  const peers: NodeId[] = [];
  const members = [{ id, weight: 1, zone: '' }];
  const region = { name: 'eu', replicasOf: () => remoteIds, replicaSetOf: () => jointReplicaSet(remoteIds) };
  const { task } = new RegionAntiEntropy({
    nodeContext: {
      config: { id, quorum: { n: 3, r: 2, w: 2 }, timing: defaultTiming },
      placement: computePlacement({ members, partitions: 1, replicationFactor: 1, epoch: 1 }),
      homes: { needsFetch: true, isReconciling: true, handoffBoundsMs: new Map() },
      clock: new ManualClock(),
      nodeClock: { last: { wallMs: 0 } },
      isUp: () => true,
      tasks: new TaskList(),
      observer: {
        count: () => undefined,
        log: (_level: string, _event: string, _message: string, fields?: { readonly peer: NodeId }) =>
          fields && peers.push(fields.peer),
      },
    },
    authority: {
      isAuthoritative: () => false,
      lacksComparison: (_: number, peer: NodeId) => peer === rebuild.uncompared,
      needsComparison: (_: number, peer: NodeId) =>
        peer === rebuild.uncompared || peer === rebuild.unconfirmed,
      promoteSynced: () => Promise.resolve(),
    },
    regions: { activeRegions: [region], isUp: () => true, incarnationOf: () => 1 },
    status: () => ({}),
    receiver: { unresolvedCount: 0 },
  } as unknown as RegionAntiEntropyOptions);
  task.start();
  await task.stop();
  assert.equal(task.currentError, '');
  return peers;
}

test('a reconciliation starts with the first replica of the former home region', async (context) => {
  assert.deepEqual(await listPeersOfOnePass(context, {}), ['e1']);
});

test('a rebuild comes before a reconciliation, whose rounds may need the vote of the rebuilt node', async (context) => {
  assert.deepEqual(await listPeersOfOnePass(context, { uncompared: 'e3' }), ['e3']);
});

test('a rebuild also comes first when it must ask a replica again that was not authoritative', async (context) => {
  assert.deepEqual(await listPeersOfOnePass(context, { unconfirmed: 'e2' }), ['e2']);
});
