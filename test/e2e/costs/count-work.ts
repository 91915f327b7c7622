/** Counts the function calls and allocated bytes of each load and of an idle second, summed over three real nodes. */

import path from 'node:path';
import { CountedClient, keyCount } from './counted-client.ts';
import { loads, type Load } from './loads.ts';
import { ProbedCluster } from './probed-cluster.ts';
import type { Work } from './work.ts';

export const idleTitle = 'an idle second';
/** A multiple of the intervals of the frequent background tasks. */
const idleSeconds = 10;

/** Returns the work of each function of the sources in the folder `checkout`, by the title of the load. */
export async function countWork(
  checkout = path.join(import.meta.dirname, '../../..'),
): Promise<Map<string, Work>> {
  const cluster = await ProbedCluster.start(checkout);
  try {
    const counts = new Map<string, Work>();
    counts.set(idleTitle, await cluster.count(idleSeconds, () => cluster.passTime(idleSeconds * 1_000)));
    for (const load of Object.values(loads)) counts.set(load.title, await countLoad(cluster, load));
    return counts;
  } finally {
    await cluster.remove();
  }
}

async function countLoad(cluster: ProbedCluster, load: Load): Promise<Work> {
  const client = await CountedClient.connect(cluster.port, load);
  const send = async (packets: number): Promise<void> => {
    for (let packet = 0; packet < packets; packet++) {
      await client.send(1);
      // Otherwise the third replica would sometimes store two packets in one batch.
      await cluster.settle();
    }
  };
  try {
    const [warmUpPackets, packets] = load.pipeline === 1 ? [2 * keyCount, keyCount] : [16, 4];
    await send(warmUpPackets);
    return await cluster.count(packets * load.pipeline, () => send(packets));
  } finally {
    client.close();
  }
}
