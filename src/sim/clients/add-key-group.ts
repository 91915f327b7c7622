/**
 * A simulated operator who runs `mini-dynamo settings --groups` to add a key group.
 * Meanwhile, clients are writing the group's keys.
 */

import { errorMessageOf } from '../../core/errors.ts';
import type { SimRandom } from '../kernel/sim-random.ts';
import type { World } from '../kernel/simulation.ts';
import type { SimCluster } from '../sim-cluster.ts';

const retryMicros = 500_000;
const replyTimeoutMicros = 15_000_000;

export interface AddGroupOptions {
  readonly world: World;
  readonly cluster: SimCluster;
  readonly random: SimRandom;
  /** The operator waits a random delay, up to this long, before adding the group. */
  readonly delayMicrosMax: number;
  /** Whether the cluster creates default key groups automatically. If so, the operator waits until those exist. */
  readonly hasDefaultGroups: boolean;
  readonly isDone: () => boolean;
}

/** Adds the key group `name`, retrying on failure. Resolves once a node's settings include the group, or the run is over. */
export async function addKeyGroup(
  name: string,
  { world, cluster, random, delayMicrosMax, hasDefaultGroups, isDone }: AddGroupOptions,
): Promise<void> {
  await world.sleep(random.below(delayMicrosMax));
  while (!isDone()) {
    const memberApis = cluster.nodes.flatMap(({ isServing, api }) => (isServing && api ? [api.members] : []));
    const members = memberApis.length === 0 ? undefined : random.pick(memberApis);
    const groups = members?.settings.groups ?? [];
    if (groups.includes(name)) return;
    if (members !== undefined && (groups.length > 0 || !hasDefaultGroups)) {
      const request = members.set({ groups: [...groups, name] }).then(
        () => world.coverage.count('groups.named'),
        (error: unknown) => world.note(`refused: ${errorMessageOf(error)}`),
      );
      // Use a timeout, because the call never settles if the node crashes.
      await Promise.race([request, world.sleep(replyTimeoutMicros)]);
    }
    await world.sleep(retryMicros);
  }
}
