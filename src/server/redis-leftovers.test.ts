import assert from 'node:assert/strict';
import { mkdir, mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test, type TestContext } from 'node:test';
import { setImmediate as nextTick } from 'node:timers/promises';

import { RecordingObserver } from '../../test/support/platform/transport-contract-members.ts';
import { ManualClock } from '../../test/support/sim/manual-clock.ts';
import type { KeyEntry, ScanOutcome } from '../node/requests/api/request-outcomes.ts';
import { findRedisFiles, RedisLeftovers } from './redis-leftovers.ts';
import { TaskList } from '../node/base/background-task.ts';

/** What the cluster's scans return: the keys of each page, or no quorum. */
interface Cluster {
  pages: readonly (readonly string[])[] | 'unavailable';
  scanCount: number;
}

function watch(context: TestContext, paths: readonly string[], pages: Cluster['pages']) {
  const cluster: Cluster = { pages, scanCount: 0 };
  const [clock, observer] = [new ManualClock(), new RecordingObserver()];
  const scanPage = (index: number): ScanOutcome => {
    cluster.scanCount++;
    if (cluster.pages === 'unavailable') return { kind: 'unavailable' } as ScanOutcome;
    const entries = (cluster.pages[index] ?? []).map(
      (key) => ({ key: new TextEncoder().encode(key) }) as KeyEntry,
    );
    return {
      kind: 'page',
      entries,
      next: index + 1 < cluster.pages.length ? { high: index + 1, low: 0 } : undefined,
    };
  };
  const leftovers = new RedisLeftovers({
    node: {
      readiness: () => ({ ready: true, read: true, write: true, message: '' }),
      scan: ({ from }) => Promise.resolve(scanPage(from.high)),
    },
    paths,
    tasks: new TaskList(),
    formatImport: (path) => `import ${path}`,
    clock,
    observer,
  });
  leftovers.start();
  context.after(() => leftovers.stop());
  /** Lets a few checks run, and returns the whole log. */
  const readLog = async (): Promise<readonly string[]> => {
    for (let second = 0; second < 3; second++) {
      await nextTick();
      clock.advance(1_000);
    }
    await nextTick();
    return observer.lines.map(({ level, event, message }) => `${level} ${event} ${message}`);
  };
  return { cluster, leftovers, readLog };
}

test("Redis's files are found by their default names, the AOF first", async (context) => {
  const folder = await mkdtemp(join(tmpdir(), 'mini-dynamo-leftovers-'));
  context.after(() => rm(folder, { recursive: true, force: true }));
  await mkdir(join(folder, 'log'));
  assert.deepEqual(await findRedisFiles(folder), []);
  await writeFile(join(folder, 'dump.rdb'), '');
  await mkdir(join(folder, 'appendonlydir'));
  assert.deepEqual(await findRedisFiles(folder), [join(folder, 'appendonlydir'), join(folder, 'dump.rdb')]);
});

test('import is advised once a quorum shows that the cluster has only internal keys, and is logged once', async (context) => {
  const paths = ['/data/appendonlydir', '/data/dump.rdb'];
  const { cluster, leftovers, readLog } = watch(context, paths, 'unavailable');
  assert.deepEqual([await readLog(), await leftovers.listUnimported()], [[], []]);
  cluster.pages = [[], ['@db0/scripts'], []];
  assert.match(
    (await readLog()).join('\n'),
    /^warn redis.files-ignored the cluster has no keys.* \/data\/dump.rdb .*"appendonly no": import \/data\/appendonlydir$/,
  );
  assert.deepEqual(await leftovers.listUnimported(), paths);
  cluster.pages = [['@db1/cart']];
  assert.deepEqual(await leftovers.listUnimported(), []);
});

test('import is never advised to a cluster that has a key on any page, and the scans stop', async (context) => {
  const { cluster, leftovers, readLog } = watch(context, ['/data/dump.rdb'], [[], [], ['cart'], []]);
  assert.deepEqual(await readLog(), []);
  cluster.pages = [];
  assert.deepEqual([await readLog(), await leftovers.listUnimported(), cluster.scanCount], [[], [], 3]);
});

test("a node without Redis's files does not scan", async (context) => {
  const { cluster, leftovers, readLog } = watch(context, [], []);
  assert.deepEqual([await readLog(), await leftovers.listUnimported(), cluster.scanCount], [[], [], 0]);
});
