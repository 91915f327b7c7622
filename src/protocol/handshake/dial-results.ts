/**
 * While this node has no cluster id, records the result of dialling each member's configured address.
 *
 * Two nodes without a cluster id may normally connect. But a node with an empty disk may belong to an existing cluster whose id it has not
 * adopted yet. Admitting a node of another cluster in the meantime would bring foreign data into the existing cluster. So this node checks
 * inbound connections against the results of its outbound connections, which go to configured addresses.
 */

import type { NodeId } from '../../core/config.ts';
import type { HandshakeRefusal } from './handshake-codec.ts';

/** How an outbound handshake has ended. It has `failed` if neither end came to a decision. */
export type DialResult =
  | { readonly kind: 'open' | 'refused' | 'failed' }
  | { readonly kind: 'refused-by-peer'; readonly refusal: HandshakeRefusal };

export class DialResults {
  readonly #results = new Map<NodeId, 'pending' | 'unreachable' | 'with-id' | 'without-id'>();

  /** Records that the first outbound handshake with a member has started. */
  markPending(member: NodeId): void {
    this.#results.set(member, 'pending');
  }

  /** Records the result of an outbound handshake. */
  record(member: NodeId, outcome: DialResult): void {
    const hasId = outcome.kind === 'refused-by-peer' && outcome.refusal.offer !== undefined;
    this.#results.set(member, outcome.kind === 'failed' ? 'unreachable' : hasId ? 'with-id' : 'without-id');
  }

  /**
   * Whether to distrust an inbound connection that claims to be `member` and has no cluster id. Such a connection may come from another
   * cluster.
   */
  isSuspect(member: NodeId): boolean {
    const result = this.#results.get(member);
    if (result === 'pending') return true;
    return result !== 'without-id' && [...this.#results.values()].includes('with-id');
  }
}
