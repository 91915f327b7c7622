import { healthyLink } from '../network/link-conditions.ts';
import type { SimCluster } from '../sim-cluster.ts';

/**
 * Runs `wait`, and once more on healthy links if it fails on lossy ones. Resolves to whether it succeeded. The compatibility level rises
 * only if all members reply to one query, which a large cluster on lossy links may never achieve.
 */
export async function retryWithoutLoss(
  { network }: Pick<SimCluster, 'network'>,
  wait: () => Promise<boolean>,
): Promise<boolean> {
  if (await wait()) return true;
  const { conditions } = network;
  if (conditions.lossPerMillion === 0 && conditions.refusePerMillion === 0) return false;
  network.conditions = healthyLink;
  const hasSucceeded = await wait();
  network.conditions = conditions;
  return hasSucceeded;
}
