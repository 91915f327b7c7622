/**
 * Decides which slots a reply covers. To list or count keys, a cluster-mode client queries every node and merges the replies, so each node
 * answers for its share of the slots. Replies to all other clients cover all slots.
 *
 * Only a connection in cluster mode (`declared-mode.ts`) gets the slot map, so every other client is standalone.
 */

import type { NodeApi } from '../../../node/node-api.ts';
import { InternalChannel } from '../../../node/pubsub/internal-channel.ts';
import {
  SlotMapTracker,
  type SlotMap,
  type SlotMapSources,
  type SlotMapSummary,
  type SlotShare,
} from './slot-map.ts';

/** The parts of a connection's session that this module needs. */
export interface Connection {
  readonly mergesReplies: boolean;
  readonly isForwarded: boolean;
}

interface Server extends SlotMapSources {
  readonly node: SlotMapSources['node'] & Pick<NodeApi, 'messages'>;
}

/** Announces the map that a client is about to receive. */
const channel = new InternalChannel<SlotMapSummary>('cluster-clients');

export class ClusterClients {
  readonly slotMap: SlotMapTracker;
  readonly #server: Server;

  constructor(server: Server) {
    this.#server = server;
    this.slotMap = new SlotMapTracker(server);
    channel.subscribe(server.node.messages, ({ up, primaries }) => {
      if (up.length > 0) this.slotMap.onFetched({ up, primaries });
      return false;
    });
  }

  /** The ids of all workers of this node. */
  get workerIds(): readonly string[] {
    const { members, node } = this.#server;
    return members.find(({ ids }) => ids.includes(node.id))?.ids ?? [node.id];
  }

  /** Resolves to the map for a client, once all nodes know that the client is about to receive it. */
  async fetchMap(): Promise<SlotMap> {
    const map = this.slotMap.current;
    await channel.publish(this.#server.node.messages, map.summary);
    return map;
  }

  /** The slots that a listing or a count of keys covers; undefined for all slots. */
  chooseShare(session: Connection, purpose: 'listing' | 'count'): SlotShare | undefined {
    // A client in another region does not query the nodes of this one.
    if (session.isForwarded || !session.mergesReplies) return undefined;
    return purpose === 'count' || this.slotMap.isSettled ? this.slotMap.current.share : undefined;
  }
}
