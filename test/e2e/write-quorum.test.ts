/** Every way to pass `w`, for keys whose writes run as Paxos rounds. */

import assert from 'node:assert/strict';
import { test } from 'node:test';

import { StoreError } from '../../src/client/client.ts';
import { startCluster } from '../../src/testing/test-cluster.ts';
import { runCommand } from './run-command.ts';
import { moderateTiming, waitTimeoutMs } from './wait-timeout.ts';

function toOutcome(error: unknown): string {
  return error instanceof StoreError ? String(error.outcome) : String(error);
}

test('w = 3 succeeds on three nodes, and ends as unknown on two', async (t) => {
  const cluster = await startCluster({ settings: { groups: ['{}'], timing: moderateTiming } });
  t.after(() => cluster.close());
  const db = cluster.client('n1', { timeoutMs: waitTimeoutMs });
  const run = async (...words: string[]): Promise<string> => {
    const { code, stderr } = await runCommand([...words, '--w', '3', '--addr', cluster.url('n1')]);
    return code === 0 ? 'stored' : stderr.replace(/.*2 of the required 3.*/s, 'unknown');
  };
  const writeEveryWay = async (key: string): Promise<string[]> => [
    await db.put(key, 'v', { w: 3 }).then(() => 'stored', toOutcome),
    await db.put(key, 'v'.repeat(200_000), { w: 3 }).then(() => 'stored', toOutcome),
    await db.delete(key, { w: 3 }).then(() => 'stored', toOutcome),
    ...(
      await db.putMany(
        [
          [key, 'v'],
          ['{other}key', 'v'],
        ],
        { w: 3 },
      )
    ).map(({ error }) => (error === undefined ? 'stored' : toOutcome(error))),
    await run('put', key, 'v'),
    await run('delete', key),
  ];
  await db.add('updated', 1);
  for (const expected of ['stored', 'unknown']) {
    if (expected === 'unknown') await cluster.stop('n3');
    for (const key of ['updated', '{group}key'])
      assert.deepEqual(new Set(await writeEveryWay(key)), new Set([expected]), key);
  }
});
