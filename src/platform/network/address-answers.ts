/**
 * Records the results of the handshakes that a node without a cluster id has dialled to its members.
 *
 * Two nodes without a cluster id may connect. But a node with an empty disk is about to adopt an id, and would carry foreign data into its
 * cluster if it first admitted a node of another cluster. So it trusts outbound connections more than inbound connections.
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

  /** Whether an inbound connection without a cluster id that uses this member's name may come from another cluster. */
  doubts(member: NodeId): boolean {
    const answer = this.#answers.get(member);
    if (answer === 'awaited') return true;
    return answer !== 'without-id' && [...this.#answers.values()].includes('with-id');
  }
}
