/** Wires up a node's cache eviction, for the server and for the simulator. */

import type { NodeConfig } from '../../core/config.ts';
import { StoreError } from '../../core/errors.ts';
import type { Clock } from '../../ports/clock.ts';
import type { Observer } from '../../ports/observer.ts';
import type { StoreCaches } from '../../storage/caches/store-caches.ts';
import type { NodeApi } from '../node-api.ts';
import type { CloserStack } from '../node-process.ts';
import { CacheTrimmer } from './cache-trimmer.ts';
import { ConfirmedCaches, lossBy } from './confirmed-caches.ts';
import { UsedKeys } from './used-keys.ts';

/** Starts cache eviction for one incarnation of a node, and registers its shutdown with `opened`. */
export async function serveCaches(
  parts: {
    readonly node: NodeApi;
    readonly caches: StoreCaches;
    readonly config: Pick<NodeConfig, 'caches' | 'timing'>;
    readonly clock: Clock;
    readonly observer: Observer;
  },
  opened: CloserStack,
): Promise<CacheTrimmer> {
  const { node, caches, config } = parts;
  const { keyNews } = node.messages;
  const founding = config.caches ?? [];
  if (caches.settings.setAtMs === 0 && JSON.stringify(founding) !== JSON.stringify(caches.settings.caches)) {
    const loss = await lossBy(founding, parts);
    const remedy =
      'Check the unit of the size limit. If the limit is intended, set it with "mini-dynamo settings --caches"';
    if (loss !== undefined) throw new StoreError('CONFIG_INVALID', `${loss}. ${remedy}`);
  }
  const trimmer = new CacheTrimmer({ ...parts, timing: config.timing });
  keyNews.usedKeys = new UsedKeys({ ...parts, trimmer });
  caches.listener = keyNews.ofGoneKeys;
  opened.add(async () => {
    await trimmer.stop();
    await caches.rest();
  });
  await trimmer.start(founding);
  node.caches = new ConfirmedCaches(trimmer, parts);
  return trimmer;
}
