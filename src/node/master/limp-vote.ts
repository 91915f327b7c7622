/**
 * The vote by which the nodes find one that *limps*: it is up, but so slow that its clients are better off elsewhere
 * (docs/internals/membership.md#the-master). These rules are pure; `limp-watchdog.ts` applies them.
 *
 * A late round trip does not show which side is at fault, nor whether the cause is load. So a member votes against a node only if it alone
 * lags, the other nodes are responsive, and the node does not report a busy CPU. Each node has one vote, so at most one node has a majority.
 */

import type { NodeId } from '../../core/config.ts';
import type { LagReport } from '../../protocol/messages.ts';

/** What a member knows of a member, which may be itself. */
export interface MemberLag {
  readonly id: NodeId;
  /** The member's node. It differs from `id` only for a worker. */
  readonly node: NodeId;
  readonly isUp: boolean;
  /** The next six fields are those of `PeerLag`. */
  readonly isConnected: boolean;
  readonly isLagging: boolean;
  readonly isResponsive: boolean;
  readonly isTimingOut: boolean;
  readonly isDeaf: boolean;
  readonly wasBusy: boolean;
  /** Whether the member has last reported that it can serve clients, and has no stalled disk. */
  readonly canTakeOver: boolean;
  /** The member's latest report; undefined if it has sent none. */
  readonly report: LagReport | undefined;
}

/** Whether these members are a quorum for most partitions. */
export type IsQuorum = (members: readonly MemberLag[]) => boolean;

/**
 * The node that a member of `ownNode` votes against, if any. A bad link can make a node seem down to one voter and up to the next, so a
 * node that lagged until it went down can get a vote too. But a dead node must not protect one that limps.
 */
export function castVote(
  ownNode: NodeId,
  members: readonly MemberLag[],
  isQuorum: IsQuorum,
): NodeId | undefined {
  const allLagging = members.filter(({ node, isLagging }) => isLagging && node !== ownNode);
  const lagging = allLagging.some(({ isUp }) => isUp) ? allLagging.filter(({ isUp }) => isUp) : allLagging;
  const candidate = lagging[0]?.node;
  const isSick = ({ node, wasBusy, report }: MemberLag): boolean =>
    node === candidate && !wasBusy && report !== undefined;
  if (candidate === undefined || !lagging.every(isSick)) return undefined;
  return isQuorum(
    members.filter(({ node, isUp, isResponsive }) => isUp && isResponsive && node !== candidate),
  )
    ? candidate
    : undefined;
}

/**
 * The node that a majority of all nodes vote against. A node votes as most of its voting workers do. The others abstain, because a worker
 * with little traffic does not notice a thin link.
 */
export function countVotes(members: readonly MemberLag[]): NodeId | undefined {
  if (members.every(({ report }) => report?.laggingNode === undefined)) return undefined;
  const nodes = new Set(members.map(({ node }) => node));
  const votes = [...nodes].map((voter) => {
    const workers = members.filter(({ node, isUp }) => isUp && node === voter);
    return findMajority(workers.flatMap(({ report }) => report?.laggingNode ?? []));
  });
  return findMajority(votes);
}

/**
 * Whether the clients of a node would be better off elsewhere: the other nodes are a quorum, can serve, and find each other responsive. If all
 * links are bad, no node is redundant.
 */
export function isRedundant(limpingNode: NodeId, members: readonly MemberLag[], isQuorum: IsQuorum): boolean {
  return isQuorum(
    members.filter(
      ({ node, canTakeOver, report }) =>
        node !== limpingNode && canTakeOver && report?.hasResponsiveQuorum !== false,
    ),
  );
}

function findMajority(votes: readonly (NodeId | undefined)[]): NodeId | undefined {
  return votes.find(
    (vote) => vote !== undefined && 2 * votes.filter((other) => other === vote).length > votes.length,
  );
}
