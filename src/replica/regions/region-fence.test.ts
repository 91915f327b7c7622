import assert from 'node:assert/strict';
import { test } from 'node:test';

import { keyOf, kill } from '../../../test/support/replica/sim-harness.ts';
import { first, second, withTwoRegions, writeAll } from '../../../test/support/sim/two-regions.ts';

for (const [here, name] of [
  ['eu', 'us'],
  ['us', 'eu'],
] as const) {
  test(`${here} serves no reads while it awaits a rebuild, even after a restart, until it removes ${name} [slow]`, () =>
    withTwoRegions({ partitions: 4 }, async (regions) => {
      const cluster = regions[here];
      const read = async (): Promise<string> => (await first(cluster).get({ key: keyOf(0) })).kind;
      await writeAll(first(regions.eu));
      await regions.join();
      regions.partition();
      const other = { name, ...first(regions[name]).members.regions.offer() };
      await first(cluster).members.regions.connect({ here, home: 'eu', other, isEmpty: true, rebuild: true });
      await regions.world.sleep(second);
      assert.equal(await read(), 'unavailable');

      for (const node of cluster.nodes) kill(node);
      assert.ok(await cluster.startAll(10 * second));
      await regions.world.sleep(10 * second);
      assert.equal(await read(), 'unavailable');

      await first(cluster).members.regions.remove({ name, acceptLoss: true });
      await regions.world.sleep(5 * second);
      assert.equal(await read(), 'found');
    }));
}
