/**
 * Decides which node is advertised (the "named" node) to clients that want a single address (docs/decisions/0050-one-node-is-named.md).
 *
 * This is not a leader election: every node takes writes, so nodes that disagree for a moment lose nothing. Each node gossips its choice,
 * and the highest term wins. The choice stays the same while any reachable node sees the named node as healthy. So clients are not
 * redirected when another node comes back, or when a single link breaks. Otherwise a node with a quorum names the first healthy node, in
 * the next term.
 */

import type { NodeId, QuorumSettings } from '../../core/config.ts';
import { fewestOwners } from '../../core/quorum.ts';
import { holdersIn, type PlacementTable } from '../../core/ring/placement.ts';
import type { Naming } from '../../protocol/messages.ts';

export type Choice = Pick<Naming, 'term' | 'named' | 'seesNamed'>;

export interface NamingView {
  /**
   * Each member, including this one. `node` is the id of the node that runs the member as a worker, or else the member's own id. A member
   * is fit if it can serve clients.
   */
  readonly members: readonly { readonly node: NodeId; readonly isFit: boolean }[];
  /** The choices of the peers that are up. */
  readonly heard: readonly Choice[];
  readonly hasQuorum: boolean;
}

export const noChoice: Choice = { term: 0, named: undefined, seesNamed: false };

/** This node's next choice. */
export function chooseNamed(own: Choice, { members, heard, hasQuorum }: NamingView): Choice {
  const healthy = healthyNodes(members);
  const { term, named } = heard.reduce((best, each) => (outranks(each, best) ? each : best), own);
  const kept = { term, named, seesNamed: named !== undefined && healthy.includes(named) };
  if (isConfirmed(kept, heard) || !hasQuorum || healthy[0] === undefined) return kept;
  return { term: term + 1, named: healthy[0], seesNamed: true };
}

/** The choice of a node that can't gossip: the first healthy node. Without a quorum it chooses none. */
export function chooseFirst({ members, hasQuorum }: NamingView): Choice {
  const [named] = hasQuorum ? healthyNodes(members) : [];
  return { term: 0, named, seesNamed: named !== undefined };
}

/** Whether this node or one of its peers sees that the chosen node is healthy. */
export function isConfirmed(choice: Choice, heard: readonly Choice[]): boolean {
  return choice.seesNamed || heard.some(({ named, seesNamed }) => seesNamed && named === choice.named);
}

/**
 * Whether a node reaches a quorum of the replicas of most partitions. Readiness is too strict here, because it requires all partitions: in
 * a large cluster with two nodes down no node is ready, although nearly all keys are available.
 */
export function reachesQuorum(
  placement: PlacementTable,
  { n, r, w }: QuorumSettings,
  isUp: (member: NodeId) => boolean,
): boolean {
  const needed = Math.max(Math.min(r, w), Math.ceil(n / 2));
  let reached = 0;
  for (let partition = 0; partition < placement.partitions; partition++) {
    if (fewestOwners(holdersIn(placement, partition), isUp) >= needed) reached++;
  }
  return reached > placement.partitions / 2;
}

/** Sorted by id. A client may get any worker of a node, so nodes with an unfit worker count only if there are no others. */
function healthyNodes(members: NamingView['members']): readonly NodeId[] {
  const impaired = new Set(members.filter(({ isFit }) => !isFit).map(({ node }) => node));
  const serving = members.filter(({ isFit }) => isFit).map(({ node }) => node);
  const whole = serving.filter((node) => !impaired.has(node));
  return (whole.length > 0 ? whole : serving).toSorted();
}

function outranks(one: Choice, other: Choice): boolean {
  if (one.named === undefined) return false;
  if (other.named === undefined) return true;
  return one.term === other.term ? one.named < other.named : one.term > other.term;
}
