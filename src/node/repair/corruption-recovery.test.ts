/**
 * Corruption of the only copy of a newest version, on three simulated nodes: the other replicas' versions replace it, but never if it may
 * have been acknowledged. Hints are off, so nothing else syncs the replicas.
 */

import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import * as fc from 'fast-check';
import { SiblingKeys } from '../../core/siblings/sibling-keys.ts';
import { defaultTiming, type NodeId } from '../../core/config.ts';
import { crc32 } from '../../core/bytes/crc32.ts';
import type { StoredRecord } from '../../core/record/record.ts';
import { murmurHash } from '../../core/ring/token.ts';
import { emptyRangeHash, RunningHash, type RangeHash } from '../../core/merkle/range-hash.ts';
import { silentObserver } from '../../ports/observer.ts';
import type { SimNode } from '../../sim/sim-node.ts';
import { createConfig } from '../../../test/support/node/replica-harness.ts';
import { corruptValue } from '../../../test/support/node/corrupt-value.ts';
import { ManualClock } from '../../../test/support/sim/manual-clock.ts';
import { LogStoreHarness } from '../../../test/support/storage/log-store-harness.ts';
import type { TokenSummary } from '../../protocol/anti-entropy-messages.ts';
import { createRecord } from '../../../test/support/storage/store-contract-records.ts';
import { CorruptionRecovery, canDropCorrupt } from './corruption-recovery.ts';
import { placementFor } from '../../../test/support/core/placement-for.ts';
import {
  areInSync,
  bytes,
  kill,
  withSimCluster,
  second,
  type SimHarness,
} from '../../../test/support/node/sim-harness.ts';
import { TaskList } from '../base/background-task.ts';

const key = bytes('the key');
const partitions = 8;

interface Story extends SimHarness {
  readonly n1: SimNode;
  readonly n2: SimNode;
  readonly n3: SimNode;
}

function withCluster(story: (harness: Story) => Promise<void>): Promise<void> {
  const options = { seed: 3, partitions, valueBytesMax: 4_096, hintedHandoff: false, scrubMs: 0 };
  return withSimCluster({ quorumMode: 'sloppy', ...options }, async (harness) => {
    const [n1, n2, n3] = [harness.machine(1), harness.machine(2), harness.machine(3)];
    await story({ ...harness, n1, n2, n3 });
  });
}

async function put(node: SimNode, value: string, w = 2): Promise<string> {
  const outcome = await node.api?.put({ key, value: bytes(value), w });
  return outcome?.kind ?? 'not up';
}

/** The value on a node's own disk. */
async function valueAt(node: SimNode): Promise<string | undefined> {
  try {
    const value = (await node.store?.get(key, murmurHash(key)))?.version.value;
    return value === undefined ? undefined : new TextDecoder().decode(value);
  } catch {
    return 'unreadable';
  }
}

const replacedAt = (node: SimNode): number => node.api?.counters()['damage.replaced'] ?? 0;

/** Only n1 stores a version, which is never acknowledged and is then corrupted. */
async function corruptOnlyCopy({ cluster, world, n1, n2, n3 }: Story): Promise<void> {
  cluster.network.partition([n1.id], [n2.id, n3.id]);
  await world.sleep(3 * second);
  assert.notEqual(await put(n1, 'alone'), 'stored');
  assert.equal(await valueAt(n1), 'alone');
  await corruptValue(n1, 'alone');
}

describe('a corrupt version that was never acknowledged and has no other copy', () => {
  test('is replaced by the older version of the other replicas, and does not come back', () =>
    withCluster(async (harness) => {
      const { world, cluster, n1 } = harness;
      assert.equal(await put(n1, 'everywhere', 3), 'stored');
      await corruptOnlyCopy(harness);
      await world.sleep(20 * second);
      assert.equal(replacedAt(n1), 0, 'nobody can be asked');
      cluster.network.heal();
      assert.equal(
        await cluster.waitUntil(() => replacedAt(n1) === 1 && areInSync(harness), 30 * second),
        true,
      );
      assert.equal(await valueAt(n1), 'everywhere');
      const why = await n1.api?.operator.traceKey(key);
      assert.equal(why?.isInSync, true);
      kill(n1);
      assert.equal(await cluster.startAll(10 * second), true);
      await world.sleep(5 * second);
      assert.equal(await valueAt(n1), 'everywhere');
      assert.equal(areInSync(harness), true);
    }));

  test('is dropped if no other replica has a version of its key', () =>
    withCluster(async (harness) => {
      const { cluster, n1 } = harness;
      await corruptOnlyCopy(harness);
      cluster.network.heal();
      assert.equal(await cluster.waitUntil(() => replacedAt(n1) === 1, 30 * second), true);
      assert.equal(await valueAt(n1), undefined);
      assert.equal(areInSync(harness), true);
      assert.deepEqual(await n1.store?.listVersions({ first: murmurHash(key), last: murmurHash(key) }, 5), {
        versions: [],
        next: undefined,
      });
    }));
});

describe('a version that may have been acknowledged', () => {
  test('stays corrupt while the only other holder is down, and is repaired when that returns', () =>
    withCluster(async (harness) => {
      const { world, cluster, n1, n2, n3 } = harness;
      assert.equal(await put(n1, 'older', 3), 'stored');
      cluster.network.partition([n1.id, n2.id], [n3.id]);
      await world.sleep(3 * second);
      assert.equal(await put(n1, 'acknowledged'), 'stored');
      cluster.network.heal();
      cluster.network.partition([n1.id, n3.id], [n2.id]);
      await corruptValue(n1, 'acknowledged');
      await world.sleep(60 * second);
      assert.equal(replacedAt(n1), 0);
      assert.equal(await valueAt(n1), 'unreadable');
      cluster.network.heal();
      assert.equal(await cluster.waitUntil(() => areInSync(harness), 30 * second), true);
      assert.equal(await valueAt(n1), 'acknowledged');
      assert.equal(replacedAt(n1), 0);
    }));

  test('stays corrupt on both of its holders, until the key is written again [slow]', () =>
    withCluster(async (harness) => {
      const { world, cluster, n1, n2, n3 } = harness;
      assert.equal(await put(n1, 'older', 3), 'stored');
      cluster.network.partition([n1.id, n2.id], [n3.id]);
      await world.sleep(3 * second);
      assert.equal(await put(n1, 'acknowledged'), 'stored');
      await corruptValue(n1, 'acknowledged');
      await corruptValue(n2, 'acknowledged');
      cluster.network.heal();
      await world.sleep(60 * second);
      assert.ok((n1.api?.counters()['damage.inquiries'] ?? 0) > 3, 'they were asked');
      assert.deepEqual([replacedAt(n1), replacedAt(n2)], [0, 0]);
      assert.deepEqual([await valueAt(n1), await valueAt(n2)], ['unreadable', 'unreadable']);
      const why = await n3.api?.operator.traceKey(key);
      assert.deepEqual(
        why?.nodes.map(({ reply }) => reply?.failure).filter((failure) => failure !== undefined),
        ['RECORD_CORRUPT', 'RECORD_CORRUPT'],
      );
      const unreadableAt = (node: SimNode) =>
        node.api
          ?.antiEntropy()
          .unreadable.map((left) => [left.key && new TextDecoder().decode(left.key), left.reason]);
      for (const node of [n1, n2]) {
        assert.deepEqual(unreadableAt(node), [['the key', 'no other replica has an intact copy']]);
      }
      assert.equal(await put(n3, 'written again', 3), 'stored');
      assert.equal(await cluster.waitUntil(() => areInSync(harness), 30 * second), true);
      await world.sleep(10 * second);
      assert.deepEqual([unreadableAt(n1), unreadableAt(n2)], [[], []]);
    }));
});

describe('an inquiry', () => {
  const older = createRecord({ key: 'k', value: 'older', wallMs: 1_500 });
  const corruptRecord = createRecord({ key: 'k', value: 'rotten', wallMs: 1_600 });
  const sum = new RunningHash();
  sum.add({ token: older.token, wallMs: 1_500, counter: 0, checksum: older.version.checksum });

  interface Asked {
    readonly clock: ManualClock;
    /** The replicas that were asked, in order. */
    readonly asked: NodeId[];
    readonly heldMs: () => Promise<number | undefined>;
    readonly settle: () => Promise<void>;
  }

  /** One node with a corrupt record. Its peers report older versions and return `records`. */
  async function inquire(
    says: { readonly sum: RangeHash; readonly records: readonly StoredRecord[] },
    story: (harness: Asked) => Promise<void>,
  ): Promise<void> {
    const harness = new LogStoreHarness();
    await (await harness.open()).merge(corruptRecord);
    const store = await harness.corrupt(corruptRecord);
    assert.equal((await store.scrub({ bytesPerSecond: 1e12 })).corrupt, 1);
    const config = createConfig({ n: 3, r: 2, w: 2 });
    const clock = new ManualClock();
    const asked: NodeId[] = [];
    const newest = { wallMs: says.sum.count === 0 ? 0 : 1_500, counter: 0 };
    const inquiry = new CorruptionRecovery({
      nodeContext: {
        config,
        clock,
        placement: placementFor(config),
        observer: silentObserver,
        tasks: new TaskList(),
        isUp: () => true,
        siblingKeys: new SiblingKeys(),
        replica: { check: () => undefined },
        checksum: crc32,
      },
      store,
      createClient: (peer) => ({
        fetchTokenSummaries: (tokens) => {
          asked.push(peer);
          return Promise.resolve(tokens.map(() => ({ isAuthoritative: true, newest, hash: says.sum })));
        },
        fetchTokens: () => Promise.resolve({ records: says.records, next: undefined }),
      }),
    });
    const settle = async (): Promise<void> => {
      for (let turn = 0; turn < 50; turn++) await new Promise((resolve) => setImmediate(resolve));
    };
    const heldMs = async (): Promise<number | undefined> =>
      (await Promise.resolve(store.get(corruptRecord.key, corruptRecord.token)).catch(() => corruptRecord))
        ?.version.dot.wallMs;
    inquiry.task.start();
    await settle();
    await story({ clock, asked, heldMs, settle });
    await inquiry.task.stop();
    await harness.dispose();
  }

  test('starts only after any request that relied on this node has timed out', () =>
    inquire({ sum: sum.snapshot(), records: [older] }, async ({ clock, asked, heldMs, settle }) => {
      clock.advance(defaultTiming.requestTimeoutMs - 1);
      await settle();
      assert.deepEqual(asked, []);
      clock.advance(1);
      await settle();
      assert.deepEqual(new Set(asked), new Set(['n2', 'n3']));
      assert.equal(await heldMs(), 1_500);
    }));

  test("keeps a corrupt record if a replica's records contradict its summary", async () => {
    for (const says of [
      { sum: sum.snapshot(), records: [] },
      { sum: emptyRangeHash, records: [older] },
    ]) {
      await inquire(says, async ({ clock, asked, heldMs, settle }) => {
        clock.advance(defaultTiming.requestTimeoutMs);
        await settle();
        assert.equal(asked.length, 2);
        assert.equal(await heldMs(), 1_600);
      });
    }
  });
});

describe('a version that is corrupt here', () => {
  const quorum = { n: 3, w: 2 };
  const damaged = { wallMs: 100, counter: 5 };

  function holding(wallMs: number, counter = 0, isAuthoritative = true): TokenSummary {
    return { isAuthoritative, newest: { wallMs, counter }, hash: { high: 1, low: 2, count: 1 } };
  }

  const nothing: TokenSummary = {
    isAuthoritative: true,
    newest: { wallMs: 0, counter: 0 },
    hash: { high: 0, low: 0, count: 0 },
  };
  const notAuthoritative: TokenSummary = { ...nothing, isAuthoritative: false };

  test('is dropped when all other replicas hold only older versions', () => {
    assert.equal(canDropCorrupt(damaged, [holding(99), holding(100, 4)], quorum), true);
    assert.equal(canDropCorrupt(damaged, [nothing, holding(99)], quorum), true);
    assert.equal(canDropCorrupt(damaged, [nothing, nothing], quorum), true);
  });

  test('stays when another replica holds it, or a newer one', () => {
    for (const at of [holding(100, 5), holding(100, 6), holding(101)]) {
      assert.equal(canDropCorrupt(damaged, [at, nothing], quorum), false);
      assert.equal(canDropCorrupt(damaged, [nothing, at], quorum), false);
    }
  });

  test('stays when too few of the other replicas are authoritative', () => {
    assert.equal(canDropCorrupt(damaged, [nothing, notAuthoritative], quorum), false);
    assert.equal(canDropCorrupt(damaged, [holding(99, 0, false), nothing], quorum), false);
  });

  test('stays until every other replica has answered', () => {
    assert.equal(canDropCorrupt(damaged, [nothing, undefined], quorum), false);
    assert.equal(canDropCorrupt(damaged, [nothing, undefined], { n: 3, w: 3 }), false);
  });

  test('needs one authoritative replica where W = N, and always stays where W = 1', () => {
    assert.equal(canDropCorrupt(damaged, [nothing, notAuthoritative], { n: 3, w: 3 }), true);
    assert.equal(canDropCorrupt(damaged, [notAuthoritative, notAuthoritative], { n: 3, w: 3 }), false);
    assert.equal(canDropCorrupt(damaged, [nothing, nothing], { n: 3, w: 1 }), false);
    assert.equal(canDropCorrupt(damaged, [], { n: 1, w: 1 }), false);
  });

  test('without a readable timestamp is dropped only when the authoritative replicas hold nothing', () => {
    const unknown = { wallMs: 0, counter: 0 };
    assert.equal(canDropCorrupt(unknown, [nothing, nothing], quorum), true);
    assert.equal(canDropCorrupt(unknown, [nothing, holding(1)], quorum), false);
  });

  test('stays whenever W replicas have held it, even if some of them have lost it', async () => {
    const owner = fc.record({
      /** Whether this replica stored the version. `isAuthoritative` is false if its disk has lost or corrupted records since. */
      took: fc.boolean(),
      isAuthoritative: fc.boolean(),
      newestMs: fc.integer({ min: 0, max: 99 }),
    });
    await fc.assert(
      fc.property(
        fc.integer({ min: 2, max: 5 }),
        fc.array(owner, { minLength: 4, maxLength: 4 }),
        (w, all) => {
          const n = Math.max(w, 5);
          const others = all.slice(0, n - 1);
          const holders = 1 + others.filter(({ took }) => took).length;
          const testimonies = others.map(({ took, isAuthoritative, newestMs }) =>
            holding(took ? 100 : newestMs, 5, isAuthoritative),
          );
          if (holders >= w) assert.equal(canDropCorrupt(damaged, testimonies, { n, w }), false);
        },
      ),
    );
  });
});
