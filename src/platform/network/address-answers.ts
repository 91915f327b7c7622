/**
 * What a node without a cluster id has found at the addresses of its members.
 *
 * Two nodes without an id may connect. But a node with an empty disk is about to adopt an id, and would carry a stranger's data
 * into its cluster if it let the stranger in first. So it trusts the addresses that it dials more than the nodes that dial it.
 */

import type { NodeId } from '../../core/config.ts';
import type { HandshakeEnd } from './socket-handshake.ts';

export class AddressAnswers {
  readonly #answers = new Map<NodeId, 'awaited' | 'silent' | 'with-id' | 'without-id'>();

  /** The first handshake with a member has begun. */
  expect(member: NodeId): void {
    this.#answers.set(member, 'awaited');
  }

  /** A handshake that this node dialled has ended. */
  note(member: NodeId, end: HandshakeEnd): void {
    const hasId = end.kind === 'refused-by-peer' && end.refusal.offer !== undefined;
    this.#answers.set(member, end.kind === 'broken' ? 'silent' : hasId ? 'with-id' : 'without-id');
  }

  /** Whether a node without an id that dials in under this name may be a stranger. */
  doubts(member: NodeId): boolean {
    const answer = this.#answers.get(member);
    if (answer === 'awaited') return true;
    return answer !== 'without-id' && [...this.#answers.values()].includes('with-id');
  }
}
