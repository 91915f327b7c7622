/** A simulated cluster for tests of `DBSIZE`, whose stores record how much they count and list. */

import assert from 'node:assert/strict';
import { tap, withOverrides } from '../../../src/sim/with-overrides.ts';
import type { Store } from '../../../src/storage/store.ts';
import { until } from '../node/membership-helpers.ts';
import {
  bytes,
  kill,
  second,
  someValue,
  withSimCluster,
  type SimHarness,
  type SimHarnessOptions,
} from '../node/sim-harness.ts';
import { SimulatedRedis, type SimulatedRedisClient } from './simulated-redis.ts';

export const named = (count: number, name: (number: number) => string): string[] =>
  Array.from({ length: count }, (_, number) => name(number));

export class CountStage {
  readonly harness: SimHarness;
  readonly #redis: SimulatedRedis;

  constructor(harness: SimHarness) {
    this.harness = harness;
    this.#redis = new SimulatedRedis(harness.world);
  }

  connect(number: number): SimulatedRedisClient {
    return this.#redis.connect(this.harness.machine(number)) ?? assert.fail('the node serves');
  }

  /** Sends the requests on a new connection, and resolves to the last reply. */
  async call(number: number, ...requests: readonly string[]): Promise<unknown> {
    const client = this.connect(number);
    const replies = await Promise.all(requests.map((request) => client.call(request)));
    client.close();
    return replies.at(-1);
  }

  async write(keys: readonly string[], expiresAtMs = 0): Promise<void> {
    const node = this.harness.node(1);
    for (const batch of Map.groupBy(keys, (_, index) => index >>> 8).values()) {
      const writes = batch.map((key) => node.put({ key: bytes(key), value: someValue, expiresAtMs }));
      for (const { kind } of await Promise.all(writes)) assert.equal(kind, 'stored');
    }
  }

  /** Runs `action` while a node is down. */
  async without(number: number, action: () => Promise<unknown>): Promise<void> {
    const { cluster, machine, world } = this.harness;
    await world.sleep(second / 10);
    kill(machine(number));
    await world.sleep(2 * second);
    await action();
    assert.ok(await cluster.startAll(10 * second, [machine(number)]));
    await world.sleep(2 * second);
  }
}

/** What the stores have done for counts and scans. */
interface Work {
  countedRanges: number;
  undecidedTokens: number;
  fetchedTokens: number;
}

/** Runs a test once the cluster's key groups are migrated. */
export function withCountStage(
  options: SimHarnessOptions,
  run: (stage: CountStage, work: Work) => Promise<void>,
): Promise<void> {
  const work = { countedRanges: 0, undecidedTokens: 0, fetchedTokens: 0 };
  const wrapStore = (store: Store): Store =>
    withOverrides(store, {
      countRanges: (ranges, query) =>
        tap(store.countRanges(ranges, query), (counts) => {
          work.countedRanges += ranges.length;
          work.undecidedTokens += counts.flatMap(({ undecidedTokens }) => undecidedTokens).length;
        }),
      readKeys: (tokens, limits) => ((work.fetchedTokens += tokens.length), store.readKeys(tokens, limits)),
    });
  return withSimCluster({ wrapStore, ...options }, async (harness) => {
    const isMigrated = ({ api }: SimHarness['nodes'][number]): boolean =>
      api?.members.settings.wholeGroups.length === (options.groups?.length ?? 0);
    await until(harness, () => harness.nodes.every(isMigrated));
    await run(new CountStage(harness), work);
  });
}
