/** Connects the nodes of one process without a handshake. Each frame arrives in the next tick of the event loop. */

import { latestLevel } from '../../../src/core/cluster/cluster-level.ts';
import type { NodeId } from '../../../src/core/config.ts';
import type { PeerIdentity, Transport, TransportHandler } from '../../../src/ports/transport.ts';

export class DirectNetwork {
  readonly #started = new Map<NodeId, { readonly self: PeerIdentity; readonly handler: TransportHandler }>();

  attach(self: PeerIdentity): Transport {
    const started = this.#started;
    return {
      start: (handler) => {
        for (const peer of started.values()) {
          setImmediate(() => {
            peer.handler.onConnected(self);
            handler.onConnected(peer.self);
          });
        }
        started.set(self.id, { self, handler });
        return Promise.resolve();
      },
      setPeers: () => {},
      send: (to, frame, tail) => {
        const bytes = new Uint8Array(Buffer.concat(tail === undefined ? [frame] : [frame, tail]));
        setImmediate(() => started.get(to)?.handler.onFrame(self, bytes));
        return started.has(to);
      },
      flushAfter: (work) => work(),
      isConnected: (peer) => started.has(peer),
      levelWith: (peer) => (started.has(peer) ? latestLevel : undefined),
      stop: () => {
        started.delete(self.id);
        for (const { handler } of started.values()) handler.onDisconnected(self, 'the peer has stopped');
        return Promise.resolve();
      },
    };
  }
}
