/**
 * While this node has no cluster id, records what it found when it dialled the configured address of each member.
 *
 * Two nodes without a cluster id may normally connect. But a node with an empty disk may be about to adopt its cluster's id. If it
 * first admitted a node of another cluster, it would bring that node's data into its own cluster. So it trusts outbound connections,
 * which go to configured addresses, more than inbound connections.
 */

import type { NodeId } from '../../core/config.ts';
import type { HandshakeEnd } from './socket-handshake.ts';

export class AddressAnswers {
  readonly #answers = new Map<NodeId, 'awaited' | 'silent' | 'with-id' | 'without-id'>();

  /** The first handshake with a member has begun. */
  expect(member: NodeId): void {
    this.#answers.set(member, 'awaited');
  }

  /** A handshake that this node dialled has finished. */
  note(member: NodeId, end: HandshakeEnd): void {
    const hasId = end.kind === 'refused-by-peer' && end.refusal.offer !== undefined;
    this.#answers.set(member, end.kind === 'broken' ? 'silent' : hasId ? 'with-id' : 'without-id');
  }

  /**
   * Whether to distrust an inbound connection that claims to be this member and has no cluster id, since it may come from another
   * cluster.
   */
  doubts(member: NodeId): boolean {
    const answer = this.#answers.get(member);
    if (answer === 'awaited') return true;
    return answer !== 'without-id' && [...this.#answers.values()].includes('with-id');
  }
}
