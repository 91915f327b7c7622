/** Bits flip on one node's disk, in records without readers. A scrub finds them, and they are repaired from the other replicas. */

import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import type { NodeConfig } from '../core/config.ts';
import { murmurHash } from '../core/ring/token.ts';
import { inMacrotask } from './kernel/drain.ts';
import { createDefaultCluster } from './default-cluster.ts';
import type { SimNode } from './sim-node.ts';
import { runWorld, type World } from './kernel/simulation.ts';

const second = 1_000_000;
const bytes = (text: string): Uint8Array => new TextEncoder().encode(text);
const names = Array.from({ length: 200 }, (_, index) => `key-${index}`);

interface Fixture {
  readonly world: World;
  readonly healthy: SimNode;
  readonly victim: SimNode;
}

/** Runs on three nodes with small segments and 200 keys. Only anti-entropy brings replicas in sync. */
function withFixture(
  settings: Partial<NodeConfig>,
  story: (harness: Fixture) => Promise<void>,
): Promise<void> {
  const body = async (world: World): Promise<void> => {
    const cluster = createDefaultCluster(world, {
      config: { partitions: 8, valueBytesMax: 4_096, hintedHandoff: false, scrubMs: 0, ...settings },
      store: { segmentBytesMax: 4_096 },
    });
    assert.equal(await cluster.startAll(10 * second), true);
    await world.sleep(3 * second);
    const [healthy, , victim] = cluster.nodes;
    const api = healthy?.api;
    assert.ok(healthy !== undefined && api !== undefined && victim !== undefined);
    for (const name of names) {
      const outcome = await api.put({ key: bytes(name), value: bytes(`value of ${name}.`), w: 3 });
      assert.equal(outcome.kind, 'stored');
    }
    await story({ world, healthy, victim });
  };
  return inMacrotask(() => {
    runWorld({ seed: 3 }, body);
  });
}

/** Flips a bit in the stored value of each key; true if all of them were in sealed segments. */
function flipBits(node: SimNode, keys: readonly string[]): boolean {
  const segments = node.disk.paths().filter((path) => path.endsWith('.seg'));
  const last = segments.toSorted().at(-1);
  return keys.every((name) => {
    const pattern = Buffer.from(`value of ${name}.`);
    for (const path of segments) {
      const at = Buffer.from(node.disk.readNow(path) ?? []).indexOf(pattern);
      if (at < 0) continue;
      node.disk.corrupt(path, at + 2, 0x10);
      return path !== last;
    }
    return false;
  });
}

async function rawRecord(node: SimNode, name: string): Promise<Buffer> {
  const key = bytes(name);
  return Buffer.from((await node.store?.get(key, murmurHash(key)))?.bytes ?? []);
}

describe('a record that is corrupt on one disk', () => {
  const corruptKeys = ['key-3', 'key-17', 'key-40'];

  test('is found by a scrub, quarantined, and repaired from the other replicas byte for byte [slow]', () =>
    withFixture({}, async ({ world, healthy, victim }) => {
      assert.equal(flipBits(victim, corruptKeys), true);
      const progress: number[] = [];
      const report = await victim.api?.operator.scrub(({ records }) => void progress.push(records));
      assert.equal(report?.corrupt, corruptKeys.length);
      assert.equal(report.records, names.length);
      assert.ok(progress.length > 0);
      assert.equal(victim.store?.status().quarantined.length, corruptKeys.length);
      await world.sleep(5 * second);
      for (const name of names) {
        assert.deepEqual(await rawRecord(victim, name), await rawRecord(healthy, name), name);
      }
      const why = await victim.api?.operator.traceKey(bytes('key-17'));
      assert.equal(why?.isInSync, true);
      const own = why.nodes.find(({ id }) => id === victim.id)?.reply?.copy?.arrival;
      assert.equal(own?.path, 'anti-entropy');
      const again = await victim.api?.operator.scrub();
      assert.equal(again?.corrupt, 0);
      const clean = await healthy.api?.operator.scrub();
      assert.equal(clean?.corrupt, 0);
    }));

  test('is found and repaired automatically after the scrub period [slow]', () =>
    withFixture({ scrubMs: 20_000 }, async ({ world, healthy, victim }) => {
      assert.equal(flipBits(victim, corruptKeys), true);
      await world.sleep(45 * second);
      const { completedCount } = victim.api?.operator.scrubStatus() ?? {};
      assert.ok(completedCount === 1 || completedCount === 2, String(completedCount));
      assert.equal(victim.api?.counters()['scrub.corrupt'], corruptKeys.length);
      for (const name of corruptKeys) {
        assert.deepEqual(await rawRecord(victim, name), await rawRecord(healthy, name), name);
      }
    }));

  test('stays as it is without scrubs and reads', () =>
    withFixture({ scrubMs: 0 }, async ({ world, victim }) => {
      assert.equal(flipBits(victim, corruptKeys), true);
      await world.sleep(45 * second);
      assert.equal(victim.api?.counters()['scrub.corrupt'], undefined);
      assert.equal(victim.store?.status().quarantined.length, 0);
    }));
});
