/**
 * A simulated operator who runs `mini-dynamo settings --groups` to add a key group (a set of keys that are stored in one record).
 * Meanwhile, clients are writing the group's keys.
 */

import { errorMessageOf } from '../../core/errors.ts';
import type { SimRandom } from '../kernel/sim-random.ts';
import type { World } from '../kernel/simulation.ts';
import type { SimCluster } from '../sim-cluster.ts';

const triedAgainMicros = 500_000;
const answerWithinMicros = 15_000_000;

export interface GroupNaming {
  readonly world: World;
  readonly cluster: SimCluster;
  readonly random: SimRandom;
  /** The operator waits a random delay, up to this long, before adding the group. */
  readonly withinMicros: number;
  /** Whether the cluster creates default key groups automatically. If so, the operator waits until those exist. */
  readonly hasFirst: boolean;
  readonly isOver: () => boolean;
}

/** Adds the key group `name`, retrying on failure. Resolves once a node's settings include the group, or the run is over. */
export async function nameGroup(
  name: string,
  { world, cluster, random, withinMicros, hasFirst, isOver }: GroupNaming,
): Promise<void> {
  await world.sleep(random.below(withinMicros));
  while (!isOver()) {
    const serving = cluster.nodes.flatMap(({ isServing, api }) => (isServing && api ? [api.members] : []));
    const members = serving.length === 0 ? undefined : random.pick(serving);
    const groups = members?.settings.groups ?? [];
    if (groups.includes(name)) return;
    if (members !== undefined && (groups.length > 0 || !hasFirst)) {
      const naming = members.set({ groups: [...groups, name] }).then(
        () => world.sometimes.count('groups.named'),
        (error: unknown) => world.note(`refused: ${errorMessageOf(error)}`),
      );
      // Use a timeout, because the call never settles if the node crashes.
      await Promise.race([naming, world.sleep(answerWithinMicros)]);
    }
    await world.sleep(triedAgainMicros);
  }
}
