/** Transaction operations, blocking commands and ordered listings of the client library, on real nodes and beside an earlier release. */

import assert from 'node:assert/strict';
import { rm } from 'node:fs/promises';
import { test } from 'node:test';

import { connect, type Transaction } from '../../src/client/client.ts';
import { formatUrl } from '../../src/program/address.ts';
import { startCluster } from '../../src/testing/test-cluster.ts';
import { connectObserved, collect } from '../support/frontends/client-harness.ts';
import { extractPreviousProgram, withoutRelease } from '../support/releases/previous-release.ts';
import { until } from '../support/wait.ts';
import { runCommand } from './run-command.ts';
import { linkRegions, startRegion } from './small-region.ts';
import { waitTimeoutMs } from './wait-timeout.ts';

const patient = { timeoutMs: waitTimeoutMs };

test('on five nodes', async (t) => {
  await using cluster = await startCluster({ nodes: 5, settings: { groups: ['{}'] } });
  const db = cluster.client(undefined, patient);

  await t.test('200 concurrent checkouts with one counter and one queue all take effect once', async () => {
    const clients = cluster.nodes.map((node) => cluster.client(node, { ...patient, routeToReplicas: false }));
    const checkouts = Array.from({ length: 200 }, async (_, id) => {
      await clients[id % 5]?.once(`{${id}}once`, [`{${id}}order`], (tx) => {
        tx.set(`{${id}}order`, 'apples');
        tx.add('sold', 1);
        tx.command('XADD', 'mails', '*', 'order', id);
      });
    });
    await Promise.all(checkouts);
    assert.deepEqual([(await db.get('sold'))?.value, await db.command('XLEN', 'mails')], [200, 200]);
  });

  await t.test('waiting workers survive a crash and a shutdown, and each gets one element', async () => {
    let waitCount = 0;
    const urls = cluster.nodes.map((node) => cluster.url(node));
    const worker = connectObserved(
      urls,
      (request) => request === 'POST /commands/wait' && waitCount++,
      patient,
    );
    const elements = Array.from({ length: 50 }, (_, index) => String(index));
    const replies = Promise.all(
      elements.map(() => worker.command<string[]>('BLPOP', 'jobs', 0, { block: true })),
    );
    await until(() => waitCount >= 50);
    await cluster.kill('n1');
    await cluster.start('n1');
    await cluster.stop('n2');
    await cluster.client('n3', { ...patient, routeToReplicas: false }).command('RPUSH', 'jobs', ...elements);
    assert.deepEqual(new Set((await replies).map(([, element]) => element)), new Set(elements));
  });
});

/** The last release without operations, ordered listings and waits. */
const release = { commit: '1eae66eb', level: 6 };

test(
  'an earlier release refuses what it cannot do, also as the home region',
  { skip: withoutRelease(release) },
  async (t) => {
    const { main, folder } = await extractPreviousProgram(release);
    const [eu, us] = [await startRegion('e1'), await startRegion('u1')];
    t.after(async () => {
      await Promise.all([eu.remove(), us.remove()]);
      await rm(folder, { recursive: true, force: true });
    });
    await Promise.all([
      runCommand(['up', '--config', eu.local.configPath, '--data-dir', eu.local.dataRoot], { main }),
      us.start(),
    ]);
    await linkRegions(eu, us);
    const home = connect(formatUrl(eu.node('e1').address), patient);
    const requests: string[] = [];
    const follower = connectObserved(
      formatUrl(us.node('u1').address),
      (request) => requests.push(request),
      patient,
    );
    const checkOut = (tx: Transaction): void => (
      tx.set('order', 1),
      tx.add('sold'),
      tx.command('RPUSH', 'mails', 1)
    );
    for (const db of [home, follower]) {
      await assert.rejects(db.transact(['order'], checkOut), {
        code: 'BAD_REQUEST',
        outcome: 'not-applied',
        message: /operations/,
      });
      await db.transact(['cart'], (tx) => tx.set('cart', 1));
    }
    assert.deepEqual(await collect(home.keys()), ['cart']);
    await assert.rejects(home.list({ prefix: '{a}' }), { code: 'BAD_REQUEST', message: /order=asc/ });
    await assert.rejects(home.command('BLPOP', 'jobs', 0, { block: true }), { code: 'NOT_SUPPORTED' });
    const job = follower.command('BLPOP', 'jobs', 0, { block: true });
    await until(() => requests.includes('POST /commands/wait'));
    await home.command('RPUSH', 'jobs', 'a');
    assert.deepEqual(await job, ['jobs', 'a']);

    await eu.stop('e1');
    await eu.start();
    await follower.once('once/1', ['order'], checkOut);
    assert.deepEqual([(await home.get('sold'))?.value, await home.command('LLEN', 'mails')], [1, 1]);
  },
);
