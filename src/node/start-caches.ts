/** Wires up a node's cache eviction, for the server and for the simulator. */

import type { NodeConfig } from '../core/config.ts';
import { StoreError } from '../core/errors.ts';
import type { Clock } from '../ports/clock.ts';
import type { Observer } from '../ports/observer.ts';
import type { StoreCaches } from '../storage/caches/store-caches.ts';
import type { NodeApi } from './node-api.ts';
import type { CloserStack } from './node-process.ts';
import { CacheTrimmer } from './caches/cache-trimmer.ts';
import { CacheLimitGuard, checkMassEviction } from './caches/cache-limit-guard.ts';
import { LruRenewer } from './caches/lru-renewer.ts';

/** Starts cache eviction for one incarnation of a node, and registers its shutdown with `closers`. */
export async function startCaches(
  dependencies: {
    readonly node: NodeApi;
    readonly caches: StoreCaches;
    readonly config: Pick<NodeConfig, 'caches' | 'timing'>;
    readonly clock: Clock;
    readonly observer: Observer;
  },
  closers: CloserStack,
): Promise<CacheTrimmer> {
  const { node, caches, config } = dependencies;
  const { keyNotifications } = node.messages;
  const initialLimits = config.caches ?? [];
  if (
    caches.settings.setAtMs === 0 &&
    JSON.stringify(initialLimits) !== JSON.stringify(caches.settings.caches)
  ) {
    const warning = await checkMassEviction(initialLimits, dependencies);
    const remedy =
      'Check the unit of the size limit. If the limit is intended, set it with "mini-dynamo settings --caches"';
    if (warning !== undefined) throw new StoreError('CONFIG_INVALID', `${warning}. ${remedy}`);
  }
  const trimmer = new CacheTrimmer({ ...dependencies, timing: config.timing });
  keyNotifications.accessListener = new LruRenewer({ ...dependencies, trimmer });
  caches.listener = keyNotifications.evictionForwarder;
  closers.add(async () => {
    await trimmer.stop();
    await caches.stop();
  });
  await trimmer.start(initialLimits);
  node.caches = new CacheLimitGuard(trimmer, dependencies);
  return trimmer;
}
