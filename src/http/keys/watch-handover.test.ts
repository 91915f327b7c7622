import assert from 'node:assert/strict';
import { test } from 'node:test';

import { WatchHandover, type ReplaceableStream } from './watch-handover.ts';
import { startTestNode } from '../../../test/support/node/test-node.ts';
import { reportSampleStatus } from '../../../test/support/frontends/sample-status.ts';

for (const [place, expected] of [
  ['the same member', ['replaced by new']],
  ['another member', ['gap', 'replaced by new']],
] as const) {
  test(`while the peers are silent, a handover to ${place} reports: ${expected.join(', ')}`, async (t) => {
    const node = reportSampleStatus(await startTestNode(t));
    // Both members share this node. One of them counts as a peer that replies.
    const peers = node.peers().flatMap((peer) => [peer, { ...peer, id: node.id }]);
    node.peers = () => peers;
    const events: string[] = [];
    const createStream = (id: string): ReplaceableStream => ({
      id,
      onGap: () => events.push('gap'),
      onReplaced: (successorId) => events.push(`replaced by ${successorId}`),
    });
    const handover = new WatchHandover(node);
    handover.register(createStream('old'));
    (place === 'the same member' ? handover : new WatchHandover(node)).announce(createStream('new'), 'old');
    await new Promise(setImmediate);
    assert.deepEqual(events, expected);
  });
}
