/**
 * Dispatches peers' anti-entropy RPCs to the Merkle-tree responder, this node's anti-entropy task or the key tracer. Also sends and
 * receives the anti-entropy fields of heartbeats: the Merkle hash and the number of log entries.
 */

import type { NodeId } from '../../core/config.ts';
import { errorCodeOf, errorMessageOf } from '../../core/errors.ts';
import type { RangeHash } from '../../core/merkle/range-hash.ts';
import type { Observer } from '../../ports/observer.ts';
import type { PeerIdentity } from '../../ports/transport.ts';
import type { AntiEntropyRequest } from '../../protocol/anti-entropy-messages.ts';
import type { Ping, Reply } from '../../protocol/messages.ts';
import type { KeyTraceReply } from '../../protocol/key-trace-messages.ts';
import type { Store } from '../../storage/store.ts';
import type { AntiEntropy } from './anti-entropy.ts';
import type { TransferResponder } from './transfer-responder.ts';

/** Called with the number of entries in a peer's log. `peer` identifies the incarnation that reported the number. */
export type OnPeerLogLength = (peer: PeerIdentity, logEntries: number) => void;

export interface AntiEntropyRequestsOptions {
  readonly antiEntropy: AntiEntropy;
  readonly responder: Pick<TransferResponder, 'handle'>;
  readonly tracer: { traceLocally(key: Uint8Array): Promise<KeyTraceReply> };
  readonly store: Pick<Store, 'status'>;
  readonly observer: Observer;
  readonly onPeerLog: OnPeerLogLength;
}

export class AntiEntropyRequests {
  readonly #options: AntiEntropyRequestsOptions;
  readonly #antiEntropy: AntiEntropy;

  constructor(options: AntiEntropyRequestsOptions) {
    this.#options = options;
    this.#antiEntropy = options.antiEntropy;
  }

  /**
   * Records the Merkle hash and log length from a peer's heartbeat, and replies with this node's hash. Nodes in different ring epochs may
   * disagree on which partitions they share, so their hashes are not compared.
   */
  onPing(from: PeerIdentity, ping: Ping, isSameEpoch: boolean): Reply & { readonly kind: 'pong' } {
    this.#options.onPeerLog(from, ping.logEntries);
    if (!isSameEpoch) return { kind: 'pong' };
    if (ping.sharedHash !== undefined) this.onSharedHash(from.id, ping.sharedHash);
    const sharedHash = this.#antiEntropy.sharedHash(from.id);
    return sharedHash === undefined ? { kind: 'pong' } : { kind: 'pong', sharedHash };
  }

  createPing(peer: NodeId): Ping {
    const { logEntries } = this.#options.store.status();
    const sharedHash = this.#antiEntropy.sharedHash(peer);
    return sharedHash === undefined ? { kind: 'ping', logEntries } : { kind: 'ping', logEntries, sharedHash };
  }

  onSharedHash(from: NodeId, peerHash: RangeHash): void {
    this.#antiEntropy.onSharedHash(from, peerHash);
  }

  /** Serves a peer's request. Never throws: an error is returned as a refusal. */
  async handle(from: NodeId, request: AntiEntropyRequest): Promise<Reply> {
    try {
      if (request.kind === 'compare-now') return this.#antiEntropy.onCompareNow(from, request);
      if (request.kind === 'trace-key') return await this.#options.tracer.traceLocally(request.key);
      return await this.#options.responder.handle(request);
    } catch (error) {
      const code = errorCodeOf(error);
      const { observer } = this.#options;
      observer.count(`refused.${code}`);
      observer.log('warn', 'anti-entropy.refused', errorMessageOf(error), { code, peer: from });
      return { kind: 'refused', code, message: errorMessageOf(error) };
    }
  }
}
