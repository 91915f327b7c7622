import { healthyLink } from '../network/link-conditions.ts';
import type { AtomicRun } from './atomic-client.ts';

const lossyMicrosMax = 60_000_000;

/**
 * Repeats a request of a scenario's setup until `attempt` resolves to true. After a minute, the links are healthy until it does. On lossy
 * links, an update that needs every replica may take so long that the run would exceed its time limit.
 */
export async function repeatUntilDone(
  { world, cluster: { network } }: Pick<AtomicRun, 'world' | 'cluster'>,
  retryMicros: number,
  attempt: () => Promise<boolean>,
): Promise<void> {
  const { conditions } = network;
  const deadlineMicros = world.scheduler.nowMicros + lossyMicrosMax;
  while (!(await attempt())) {
    if (world.scheduler.nowMicros >= deadlineMicros) network.conditions = healthyLink;
    await world.sleep(retryMicros);
  }
  network.conditions = conditions;
}
