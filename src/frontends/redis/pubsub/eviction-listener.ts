/**
 * Raises the keyspace event `evicted` when a key is evicted from a cache.
 *
 * Each replica evicts keys independently, so only the key's first live replica raises the event. That replica may have evicted only an old
 * version, so it first confirms with a read that the key is missing.
 */

import type { EvictionListener } from '../../../storage/caches/store-caches.ts';
import type { NodeApi } from '../../../replica/node-api.ts';

export function createEvictionListener(
  node: NodeApi,
  { isWanted, emit }: { readonly isWanted: () => boolean; readonly emit: (key: Uint8Array) => void },
): EvictionListener {
  const confirmAndEmit = async (key: Uint8Array): Promise<void> => {
    const { kind } = await node.get({ key });
    if (kind === 'missing') emit(key);
  };
  return {
    get isActive() {
      return isWanted();
    },
    onGone: (key) => {
      const up = new Set(node.peers().flatMap((peer) => (peer.up ? [peer.id] : [])));
      const first = node
        .placementOf(key)
        .owners.find((replicaId) => replicaId === node.id || up.has(replicaId));
      if (first === node.id) void confirmAndEmit(key);
    },
  };
}
