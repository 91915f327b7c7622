/**
 * Chooses the "named" node: the node that is advertised to clients that need a single address (docs/decisions/0050-one-node-is-named.md).
 *
 * This is not a leader election: every node accepts writes, so a brief disagreement loses no data. Each node gossips its choice, and the
 * highest term wins. The choice stays the same while any reachable node sees the named node as healthy. So clients are not redirected when
 * another node comes back, or when a single link breaks. Once no node sees the named node as healthy, any node with a quorum starts the
 * next term and names the first healthy node.
 */

import type { NodeId, QuorumSettings } from '../../core/config.ts';
import { fewestOwners } from '../../core/ring/quorum.ts';
import { holdersIn, type PlacementTable } from '../../core/ring/placement.ts';
import type { Naming } from '../../protocol/messages.ts';

export type Choice = Pick<Naming, 'term' | 'named' | 'seesNamed' | 'isForced'>;

export interface NamingView {
  /**
   * All members, including this one. If a member is a worker, `node` is the id of its parent node; otherwise it is the member's own id.
   * `isFit` is true if the member can serve clients.
   */
  readonly members: readonly { readonly node: NodeId; readonly isFit: boolean }[];
  /** The choices of the peers that are up. */
  readonly heard: readonly Choice[];
  readonly hasQuorum: boolean;
  /** The lowest number for a new term. Terms are not persisted, so a clock keeps them rising across a restart of the whole cluster. */
  readonly termMin?: number;
}

export const noChoice: Choice = { term: 0, named: undefined, seesNamed: false };

/** Computes this node's next choice from its current choice and those of its peers. */
export function chooseNamed(own: Choice, { members, heard, hasQuorum, termMin = 0 }: NamingView): Choice {
  const healthy = healthyNodes(members);
  const { term, named, isForced } = heard.reduce((best, each) => (outranks(each, best) ? each : best), own);
  const seesNamed = named !== undefined && healthy.includes(named);
  const kept = { term, named, seesNamed, ...(isForced === true && { isForced }) };
  if (isConfirmed(kept, heard) || !hasQuorum || healthy[0] === undefined) return kept;
  return { term: Math.max(term + 1, termMin), named: healthy[0], seesNamed: true };
}

/**
 * Starts a term that names the next healthy node in order of ids, although the named node may be healthy. Returns undefined if there is no
 * other healthy node, or no quorum.
 */
export function chooseSuccessor(
  { term, named }: Choice,
  { members, hasQuorum, termMin = 0 }: NamingView,
): Choice | undefined {
  const others = hasQuorum ? healthyNodes(members).filter((node) => node !== named) : [];
  const next = others.find((node) => node > (named ?? '')) ?? others[0];
  return next && { term: Math.max(term + 1, termMin), named: next, seesNamed: true, isForced: true };
}

/**
 * Chooses the first healthy node, or no node if there is no quorum. Used when the cluster's compatibility level does not support gossiping
 * the choice.
 */
export function chooseFirst({ members, hasQuorum }: NamingView): Choice {
  const [named] = hasQuorum ? healthyNodes(members) : [];
  return { term: 0, named, seesNamed: named !== undefined };
}

/** Whether this node or one of its peers sees that the chosen node is healthy. */
export function isConfirmed(choice: Choice, heard: readonly Choice[]): boolean {
  return choice.seesNamed || heard.some(({ named, seesNamed }) => seesNamed && named === choice.named);
}

/**
 * Whether a node can reach a quorum of replicas for most partitions. Readiness would be too strict here, because it requires all
 * partitions. In a large cluster with two nodes down, no node is ready, although nearly all keys are available.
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

/**
 * The ids of the healthy nodes, sorted. A client may connect to any worker of a node, so nodes with an unhealthy worker are returned only
 * if no node is fully healthy.
 */
export function healthyNodes(members: NamingView['members']): readonly NodeId[] {
  const impaired = new Set(members.filter(({ isFit }) => !isFit).map(({ node }) => node));
  const serving = members.filter(({ isFit }) => isFit).map(({ node }) => node);
  const whole = serving.filter((node) => !impaired.has(node));
  return [...new Set(whole.length > 0 ? whole : serving)].toSorted();
}

function outranks(one: Choice, other: Choice): boolean {
  if (one.named === undefined) return false;
  if (other.named === undefined) return true;
  return one.term === other.term ? one.named < other.named : one.term > other.term;
}
