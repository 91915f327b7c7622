import assert from 'node:assert/strict';
import { test } from 'node:test';

import type { NodeId } from '../../core/config.ts';
import { countVotes, type MemberLag } from './limp-vote.ts';

/** The workers of the nodes a, b and c. Each character is the vote of one worker, or `-` for none. */
function createWorkers(votes: string): readonly MemberLag[] {
  return votes.split(' ').flatMap((nodeVotes, nodeIndex) =>
    nodeVotes.split('').map((vote, index) => ({
      id: `${nodeIndex}-${index}` as NodeId,
      node: 'abc'.charAt(nodeIndex) as NodeId,
      isUp: true,
      isLagging: false,
      isResponsive: true,
      isTimingOut: false,
      isDeaf: false,
      isConnected: true,
      wasBusy: false,
      canTakeOver: true,
      report: {
        isBusy: false,
        hasResponsiveQuorum: true,
        isLimping: false,
        ...(vote !== '-' && { laggingNode: vote as NodeId }),
      },
    })),
  );
}

for (const [claim, votes, expected] of [
  ['workers that notice no lag abstain', 'c-- -c- ---', 'c'],
  ['the workers of one node have one vote', 'ccc --- ---', undefined],
  ['a node whose workers disagree casts no vote', 'cb- ccc ---', undefined],
] as const) {
  test(claim, () => assert.equal(countVotes(createWorkers(votes)), expected));
}
