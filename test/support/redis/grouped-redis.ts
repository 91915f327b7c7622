/** A simulated cluster with key groups, and a way to connect Redis clients to it. */

import { playOnStage, type Stage } from '../replica/stage-harness-contract.ts';
import { SimulatedRedis, type SimulatedRedisClient } from './simulated-redis.ts';

export interface GroupedRedis {
  readonly stage: Stage;
  /** Connects a new client to the node with this number, starting from 1. */
  readonly connect: (node: number) => SimulatedRedisClient;
}

export function playOnGroups(
  story: (redis: GroupedRedis) => Promise<void>,
  groups: readonly string[] = ['{}', 'bull:'],
): Promise<void> {
  return playOnStage({ groups }, async (stage) => {
    const redis = new SimulatedRedis(stage.world);
    const connect = (node: number): SimulatedRedisClient => {
      const client = redis.connect(stage.machine(node));
      if (client === undefined) throw new Error(`n${node} does not serve`);
      return client;
    };
    await story({ stage, connect });
  });
}
