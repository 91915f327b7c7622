/** Hints that their target cannot store must not hold back the tombstone floor for ever, or unnoticed. */

import assert from 'node:assert/strict';
import { test } from 'node:test';

import { SimulatedRedis } from '../../../test/support/redis/simulated-redis.ts';
import {
  bytes,
  kill,
  withSimCluster,
  second,
  someValue,
  type SimHarness,
} from '../../../test/support/node/sim-harness.ts';
import { statusAdvice } from '../../cli/output/status-advice.ts';
import { tombstoneFloorJson } from '../../http/monitoring/status-routes.ts';
import { repairWarnings } from '../../diagnosis/status-summary.ts';
import { floorSchema } from '../../api/debug-schemas.ts';
import { withOverrides } from '../../sim/with-overrides.ts';
import type { Store } from '../../storage/store.ts';
import { blockingAfterMs } from './blocking-keys.ts';

const fields = Array.from({ length: 200 }, (_, at) => `field${at} ${'v'.repeat(100)}`).join(' ');

async function withoutThird(
  harness: SimHarness,
  write: (ask: (command: string) => Promise<unknown>) => Promise<void>,
): Promise<void> {
  kill(harness.machine(3));
  await harness.world.sleep(5 * second);
  const client = new SimulatedRedis(harness.world).connect(harness.machine(1)) ?? assert.fail();
  await write((command) => client.call(command));
  assert.ok(harness.node(1).hints().count > 0);
  await harness.cluster.startAll(10 * second);
}

function hasNoHints({ cluster }: SimHarness, withinMs: number): Promise<boolean> {
  return cluster.waitUntil(
    () => cluster.nodes.every(({ api }) => api?.hints().count === 0),
    withinMs * 1_000,
  );
}

test('the hint of a large collection that the cache has evicted is dropped at once [slow]', () =>
  withSimCluster({ caches: [{ prefix: 'cache:', bytes: 100_000 }] }, async (harness) => {
    await withoutThird(harness, async (ask) => {
      await ask(`HSET cache:page ${fields}`);
      for (let at = 0; at < 60; at++) {
        await harness.world.sleep(second / 2);
        await ask(`SET cache:filler${at} ${'x'.repeat(5_000)}`);
      }
      assert.deepEqual(await ask('KEYS cache:page'), []);
    });
    assert.ok(await hasNoHints(harness, blockingAfterMs / 2));
  }));

test('the hint of a consensus version whose pages no node can supply is dropped in the end [slow]', async () => {
  let arePagesLost = false;
  const wrapStore = (store: Store): Store => {
    const get = store.pages.get.bind(store.pages);
    store.pages.get = (tree, name) => (arePagesLost ? undefined : get(tree, name));
    return store;
  };
  await withSimCluster({ wrapStore }, async (harness) => {
    await withoutThird(harness, async (ask) => {
      await ask(`HSET page ${fields}`);
      await harness.world.sleep(second);
      arePagesLost = true;
    });
    assert.ok(await hasNoHints(harness, 3 * blockingAfterMs));
    await harness.world.sleep(blockingAfterMs * 1_000);
    const [blocking] = harness.node(3).floor().blockingKeys;
    assert.deepEqual([blocking?.kind, blocking?.key], ['repair', bytes('page')]);
  });
});

test('status names the key of a hint that its target keeps refusing, and a remedy [slow]', () =>
  withSimCluster({}, async (harness) => {
    const { disk } = harness.machine(3);
    const endFault = disk.failNext({
      operation: 'write',
      pathIncludes: 'log/',
      times: Infinity,
      code: 'DISK_FULL',
    });
    await harness.node(1).put({ key: bytes('cart/7'), value: someValue });
    await harness.world.sleep(3 * blockingAfterMs * 1_000);
    const floor = floorSchema.parse(tombstoneFloorJson(harness.node(1).floor()));
    assert.match(
      repairWarnings('n1', undefined, floor).join('\n'),
      /n1: a hint of key "cart\/7" could not be delivered to n3 for \d+ s \(DISK_FULL\), which holds back the tombstone floor/,
    );
    const advice = statusAdvice(
      [{ id: 'n1', node: 'n1', isUp: true, floor }],
      (...words) => words.join(' '),
      0,
    );
    assert.deepEqual(advice, [
      'Add disk space on n3, or repair its disk, so that it can store key "cart/7".',
    ]);
    endFault();
    assert.ok(await hasNoHints(harness, 60_000));
    assert.deepEqual(harness.node(1).floor().blockingKeys, []);
  }));

test('status names a key of a batch of hints that its target never answers, and a remedy', async () => {
  let endStall = (): void => undefined;
  const stalled = new Promise<void>((resolve) => (endStall = resolve));
  let isNextStoreStalled = false;
  const wrapStore = (store: Store): Store =>
    isNextStoreStalled
      ? withOverrides(store, { mergeRun: (...args) => stalled.then(() => store.mergeRun(...args)) })
      : store;
  await withSimCluster({ wrapStore }, async (harness) => {
    await withoutThird(harness, async (ask) => {
      await ask('SET visits 1');
      await harness.world.sleep(second);
      isNextStoreStalled = true;
    });
    await harness.world.sleep(4 * blockingAfterMs * 1_000);
    const floor = floorSchema.parse(tombstoneFloorJson(harness.node(1).floor()));
    assert.match(
      repairWarnings('n1', undefined, floor).join('\n'),
      /a hint of key "visits" could not be delivered to n3 for \d+ s \(REQUEST_TIMEOUT\)/,
    );
    const [advice] = statusAdvice(
      [{ id: 'n1', node: 'n1', isUp: true, floor }],
      (...words) => words.join(' '),
      0,
    );
    assert.match(advice ?? '', /^Check the log, disk and network of n3.*key "visits"/);
    endStall();
    assert.ok(await hasNoHints(harness, 60_000));
    assert.deepEqual(harness.node(1).floor().blockingKeys, []);
  });
});
