/** The steps of a partial failover from `eu` to `us`, with Redis clients in both regions. */

import assert from 'node:assert/strict';
import type { SimNode } from '../../../src/sim/sim-node.ts';
import { SimulatedRedis } from '../redis/simulated-redis.ts';
import { areInSync, first, type TwoRegions } from './two-regions.ts';

export type Ask = (node: SimNode | undefined, ...commands: readonly string[]) => Promise<unknown>;

/** Links the regions. The returned function sends commands on a new connection, and resolves to the last reply. */
export async function linked(regions: TwoRegions): Promise<Ask> {
  await regions.join();
  const redis = new SimulatedRedis(regions.world);
  const ask: Ask = async (node, ...commands) => {
    const client = (node && redis.connect(node)) ?? assert.fail('the node serves');
    let reply: unknown;
    for (const command of commands) reply = await client.call(command);
    return reply;
  };
  for (const node of [...regions.eu.nodes, ...regions.us.nodes]) await ask(node, 'PING');
  return ask;
}

export async function takeOver({ us, until }: TwoRegions, prefix: string): Promise<void> {
  const { members } = first(us);
  await until(() => members.regions.status()[0]?.up.length === 0);
  await members.regions.moveKeys(new Map([[prefix, 'us']]), { acceptLoss: true });
  await until(() =>
    us.nodes.every(({ api }) =>
      api?.members.record.regions?.homes?.some((entry) => entry.prefix === prefix && entry.state === 'open'),
    ),
  );
}

export async function reconcile(regions: TwoRegions): Promise<void> {
  regions.heal();
  const isDone = ({ api }: SimNode): boolean =>
    api?.members.record.regions?.homes?.every(({ isReconciling }) => isReconciling !== true) === true;
  await regions.until(() => [...regions.eu.nodes, ...regions.us.nodes].every(isDone) && areInSync(regions));
}
