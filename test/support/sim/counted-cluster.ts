/** A simulated cluster for counting messages and round trips. It uses default settings and, optionally, fixed delays. */

import assert from 'node:assert/strict';
import { decodeMessage } from '../../../src/protocol/message-codec.ts';
import { inMacrotask } from '../../../src/sim/kernel/drain.ts';
import { runWorld, type World } from '../../../src/sim/kernel/simulation.ts';
import { createDefaultCluster } from '../../../src/sim/default-cluster.ts';
import type { SimCluster } from '../../../src/sim/sim-cluster.ts';
import type { SimNode } from '../../../src/sim/sim-node.ts';
import { SimulatedRedis, type SimulatedRedisClient } from '../redis/simulated-redis.ts';
import { murmur3 } from '../../../src/core/ring/partitioner.ts';
import type { NodeConfig } from '../../../src/core/config.ts';

export interface CountedOptions {
  readonly nodes: number;
  readonly config?: Partial<NodeConfig>;
  /** A fixed round-trip time between nodes. By default the delay varies, as on a healthy local network. */
  readonly roundTripMs?: number;
  readonly syncMs?: number;
  /** Whether to configure a cache prefix and connect a client with `CLIENT TRACKING` enabled. */
  readonly hasTracking?: boolean;
}

/** The kinds of internode message that client requests cause. */
const clientMessageKinds: ReadonlySet<string> = new Set(
  'put commit stored claim claimed get got get-fingerprints fingerprints get-mixed got-mixed take-lease end-lease lease publish published'.split(
    ' ',
  ),
);

export class CountedCluster {
  readonly world: World;
  readonly cluster: SimCluster;
  readonly #redis: SimulatedRedis;
  readonly #roundTripMs: number | undefined;

  constructor(world: World, cluster: SimCluster, roundTripMs: number | undefined) {
    this.world = world;
    this.cluster = cluster;
    this.#redis = new SimulatedRedis(world);
    this.#roundTripMs = roundTripMs;
  }

  connect(node: SimNode | undefined = this.cluster.nodes[0]): SimulatedRedisClient {
    return (node && this.#redis.connect(node)) ?? assert.fail('the node serves');
  }

  /** Returns the key's replicas, in preference list order. */
  replicasOf(key: string): readonly SimNode[] {
    const { nodes } = this.cluster;
    const { owners = [] } = nodes[0]?.api?.placementOf(new TextEncoder().encode(key)) ?? {};
    return owners.flatMap((id) => nodes.find((node) => node.id === id) ?? []);
  }

  /** Counts the internode requests and replies that `action` causes, including any sent after the client has received its reply. */
  async countMessages(action: () => Promise<unknown>): Promise<number> {
    const { network } = this.cluster;
    await this.world.sleep(200_000);
    let count = 0;
    network.beforeSend = (_, frame) => {
      const message = decodeMessage(frame, murmur3);
      count += Number(
        clientMessageKinds.has((message.type === 'request' ? message.request : message.reply).kind),
      );
    };
    await action();
    await this.world.sleep(200_000);
    network.beforeSend = undefined;
    return count;
  }

  /** Returns the average number of messages, of any kind, that a node sends per second. */
  async countIdleMessages(forMicros: number): Promise<number> {
    const { network, nodes } = this.cluster;
    let count = 0;
    network.beforeSend = () => count++;
    await this.world.sleep(forMicros);
    network.beforeSend = undefined;
    return count / nodes.length / (forMicros / 1e6);
  }

  /** Cuts a node's power, which sends no connection resets. Resolves to the time in milliseconds until all other nodes mark it as down. */
  async measureFailureDetection(victim: SimNode): Promise<number> {
    const { cluster, world } = this;
    const startMicros = world.scheduler.nowMicros;
    victim.crash({ kind: 'powerLost', unsynced: 'lose' });
    const seesVictimDown = ({ api }: SimNode): boolean =>
      api?.peers().some(({ id, up }) => id === victim.id && up) !== true;
    assert.ok(await cluster.waitUntil(() => cluster.nodes.every(seesVictimDown), 60e6, 20_000));
    return (world.scheduler.nowMicros - startMicros) / 1_000;
  }

  /** Counts the round trips between nodes that an action waits for, on an idle cluster. */
  async countRoundTrips(action: () => Promise<unknown>): Promise<number> {
    const roundTripMs = this.#roundTripMs ?? assert.fail('round trips need an exact delay');
    const { scheduler } = this.world;
    await this.world.sleep(2_000 * roundTripMs);
    const startMicros = scheduler.nowMicros;
    await action();
    return Math.round((scheduler.nowMicros - startMicros) / 1_000 / roundTripMs);
  }
}

export async function withCountedCluster(
  { nodes: nodeCount, config, roundTripMs, syncMs, hasTracking = false }: CountedOptions,
  run: (counted: CountedCluster) => Promise<void>,
): Promise<void> {
  const body = async (world: World): Promise<void> => {
    const cluster = createDefaultCluster(world, {
      nodeCount,
      config: hasTracking ? { ...config, caches: [{ prefix: 'cache:', bytes: 1e6 }] } : { ...config },
    });
    assert.ok(await cluster.startAll(60e6));
    await world.sleep(6e6);
    if (roundTripMs !== undefined) {
      const [delayMicrosMin, delayMicrosMax] = [500 * roundTripMs, 500 * roundTripMs];
      cluster.network.conditions = { ...cluster.network.conditions, delayMicrosMin, delayMicrosMax };
      const syncMicros = Math.max(1, 1_000 * (syncMs ?? 0));
      for (const node of cluster.nodes)
        node.diskLatency = { operationMicrosMax: 1, syncMicrosMin: syncMicros, syncMicrosMax: syncMicros };
    }
    const counted = new CountedCluster(world, cluster, roundTripMs);
    if (hasTracking) {
      const tracking = counted.connect(cluster.nodes.at(-1));
      await tracking.call('HELLO 3');
      assert.equal(await tracking.call('CLIENT TRACKING ON BCAST'), 'OK');
    }
    await run(counted);
  };
  await inMacrotask(() => runWorld({ seed: 1 }, body));
}
