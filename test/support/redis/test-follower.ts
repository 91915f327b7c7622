/** Runs a follower from a fake primary into a single node. */

import { tmpdir } from 'node:os';
import type { TestContext } from 'node:test';

import { LongTask } from '../../../src/tools/long-task.ts';
import { compareStores, type Comparison } from '../../../src/tools/redis-migration/compare-stores.ts';
import { DatabaseClients } from '../../../src/tools/redis-migration/database-clients.ts';
import { follow, type FollowResult } from '../../../src/tools/redis-migration/follower.ts';
import { KeyScope } from '../../../src/tools/redis-migration/key-scope.ts';
import { NodeClients } from '../../../src/tools/redis-migration/node-clients.ts';
import { startHarness, until, type Harness } from '../frontends/test-harness.ts';
import { FakePrimary } from './fake-primary.ts';
import { startRedisHarness } from './test-harness.ts';
import { afterTest } from '../after-test.ts';

export interface FollowerHandle {
  /** The progress that the follower shows. */
  readonly shown: () => string;
  readonly result: Promise<FollowResult>;
  readonly stop: () => Promise<FollowResult>;
}

/** Follows a server until `stop` is called. */
export function startFollower(
  t: TestContext,
  { port }: FakePrimary,
  cluster: Harness,
  deleteExtra = true,
  acceptLoss = false,
  scope = KeyScope.whole,
): FollowerHandle {
  const task = new LongTask();
  let shown = '';
  task.show = (text) => void (shown = text());
  task.progress = () => undefined;
  const result = follow({
    server: { address: { host: '127.0.0.1', port } },
    findNode: () => Promise.resolve({ address: { host: '127.0.0.1', port: cluster.port } }),
    task,
    folder: tmpdir(),
    ...{ deleteExtra, acceptLoss, scope },
  });
  // A test may have failed before it waits for it.
  result.catch(() => undefined);
  afterTest(t, () => void (task.isInterrupted = true));
  return {
    shown: () => shown,
    result,
    stop: async () => {
      task.isInterrupted = true;
      return await result;
    },
  };
}

/** Runs the comparison of `follow --check`, without pauses. */
export async function compare(
  source: FakePrimary,
  { port }: Harness,
  { skips = false, scope = KeyScope.whole } = {},
): Promise<Comparison> {
  using server = new DatabaseClients(
    { address: { host: '127.0.0.1', port: source.port }, isSource: true },
    scope,
  );
  using cluster = await NodeClients.open({
    findNode: () => Promise.resolve({ address: { host: '127.0.0.1', port } }),
  });
  return await compareStores({
    server,
    cluster,
    task: new LongTask(),
    onDifference: () => undefined,
    skips,
    pausesMs: [0, 0],
  });
}

/** A node that speaks both protocols on one port. */
export async function startCluster(t: TestContext, valueBytesMax = 1 << 20): Promise<Harness> {
  const { frontend, node } = await startRedisHarness(t);
  const cluster = await startHarness(t, { valueBytesMax, node });
  cluster.acceptRedis = (socket) => frontend.accept(socket);
  return cluster;
}

/** A server to follow, and the cluster that follows it. */
export async function bothSides(t: TestContext): Promise<readonly [FakePrimary, Harness]> {
  return [await FakePrimary.start(t), await startCluster(t)];
}

export function valueIn({ node }: Harness, key: string): string | undefined {
  const { version } = node.records.get(key) ?? {};
  return version === undefined || version.tombstone ? undefined : Buffer.from(version.value).toString();
}

/** Stops a follower once it has synced, so that one which should have refused fails the test instead of running on. */
export async function syncOnce({ shown, result, stop }: FollowerHandle): Promise<FollowResult> {
  let hasFailed = false;
  result.catch(() => (hasFailed = true));
  await until(() => hasFailed || shown() !== '');
  return await stop();
}
