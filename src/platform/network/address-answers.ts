/**
 * While this node has no cluster id, records the result of dialling each member's configured address.
 *
 * Two nodes without a cluster id may normally connect. But a node with an empty disk may belong to an existing cluster whose id it has not
 * adopted yet. Admitting a node of another cluster in the meantime would bring foreign data into the existing cluster. So this node checks
 * inbound connections against the results of its outbound connections, which go to configured addresses.
 */

import type { NodeId } from '../../core/config.ts';
import type { HandshakeEnd } from './socket-handshake.ts';

export class AddressAnswers {
  readonly #answers = new Map<NodeId, 'awaited' | 'silent' | 'with-id' | 'without-id'>();

  /** Records that the first outbound handshake with a member has started. */
  expect(member: NodeId): void {
    this.#answers.set(member, 'awaited');
  }

  /** Records the result of an outbound handshake. */
  note(member: NodeId, end: HandshakeEnd): void {
    const hasId = end.kind === 'refused-by-peer' && end.refusal.offer !== undefined;
    this.#answers.set(member, end.kind === 'broken' ? 'silent' : hasId ? 'with-id' : 'without-id');
  }

  /**
   * Whether to distrust an inbound connection that claims to be `member` and has no cluster id. Such a connection may come from another
   * cluster.
   */
  doubts(member: NodeId): boolean {
    const answer = this.#answers.get(member);
    if (answer === 'awaited') return true;
    return answer !== 'without-id' && [...this.#answers.values()].includes('with-id');
  }
}
