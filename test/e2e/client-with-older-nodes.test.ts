/** The present client library with a node of each supported release. */

import assert from 'node:assert/strict';
import { rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { test } from 'node:test';

import { connect } from '../../src/client/client.ts';
import { findFreePorts } from '../../src/server/local-cluster/free-ports.ts';
import { assertAppliedOnce, assertSizeLimit, startRedirector } from '../support/frontends/resent-writes.ts';
import { extractPreviousProgram, withoutRelease } from '../support/releases/previous-release.ts';
import { supportedReleases } from '../support/releases/release-list.ts';
import { until } from '../support/wait.ts';
import { Program } from './failover/client-port-clients.ts';
import { waitTimeoutMs } from './wait-timeout.ts';

const valueBytesMax = 1024 * 1024;
/** The releases before 0.7.0, which lack `most` in `add` and `ttlMs` in `tx.add`. */
const commitsWithoutOptions = new Set(['4a021705', 'c19ced35', '3243355c']);

for (const release of supportedReleases) {
  const hasOptions = !commitsWithoutOptions.has(release.commit);
  test(
    `conditional writes apply once, bulk calls work, and the options of counters ${hasOptions ? 'work' : 'are refused'}, on ${release.commit}`,
    { skip: withoutRelease(release) },
    async (t) => {
      const { main, folder } = await extractPreviousProgram(release);
      const addr = `127.0.0.1:${String(await findFreePorts(1))}`;
      const config = join(folder, 'nodes.json');
      const settings = { n: 1, r: 1, w: 1, valueBytesMax, timing: { requestTimeoutMs: 10_000 } };
      await writeFile(config, JSON.stringify({ ...settings, nodes: [{ id: 'n1', addr }] }));
      const options = ['--id', 'n1', '--config', config, '--data-dir', join(folder, 'data')];
      const node = new Program('n1', [process.execPath, main, 'serve', ...options]);
      t.after(() => node.end().then(() => rm(folder, { recursive: true })));
      const isReady = (): Promise<boolean> => {
        node.assertRunning();
        return fetch(`http://${addr}/ready`).then(
          ({ ok }) => ok,
          () => false,
        );
      };
      await until(isReady, () => node.output);
      await assertAppliedOnce(addr);
      await assertAppliedOnce(await startRedirector(t, `http://${addr}`, 301));
      await assertSizeLimit(addr, valueBytesMax);
      const db = connect(`http://${addr}`, { timeoutMs: waitTimeoutMs });
      const entries = new Map(Array.from({ length: 10 }, (_, index) => [`bulk/${index}`, index]));
      await db.putMany(entries);
      assert.deepEqual(
        (await db.getMany(entries.keys())).map(({ result }) => result?.value),
        [...entries.values()],
      );
      if (hasOptions) {
        await db.transact([], (tx) => tx.add('counter', 1, { ttlMs: 600_000 }));
        assert.equal((await db.add('counter', 1, { most: 5 })).value, 2);
        return;
      }
      const refused = { code: 'NOT_SUPPORTED', outcome: 'not-applied', message: /upgrade all nodes/ };
      await assert.rejects(db.add('counter', 1, { most: 5 }), refused);
      await assert.rejects(
        db.transact([], (tx) => tx.add('counter', 1, { ttlMs: 60_000 })),
        refused,
      );
      assert.equal(await db.has('counter'), false);
    },
  );
}
