/** What the console shows of binary data, expiries, jobs and streams, and what it says about a save. In a real browser. */

import assert from 'node:assert/strict';
import { describe, test, type TestContext } from 'node:test';
import { FlowProducer, Queue, Worker } from 'bullmq';
import type { Redis } from 'ioredis';
import type { Locator } from 'playwright-core';
import type { TestCluster } from '../../src/testing/test-cluster.ts';
import { accessibilityFaults, withoutBrowser } from './browser.ts';
import type { ConsoleSteps } from './console-steps.ts';
import { visitConsole } from './console-visits.ts';

describe('the views of the console', { skip: withoutBrowser() }, () => {
  let cluster: TestCluster;
  let redis: Redis;
  let user: ConsoleSteps;
  visitConsole((visit) => ({ cluster, redis, user } = visit));

  const toUrl = (key: string): string => `${cluster.url('n1')}/kv/${key}`;
  const text = (): Locator => user.page.locator('#value');

  /** The node runs the next write, but its reply is lost. */
  async function loseReply(): Promise<void> {
    let isLost = false;
    await user.page.route(/\/kv\/|\/commands$/, async (route) => {
      const request = route.request();
      if (isLost || !(request.method() === 'PUT' || request.postData()?.includes('EVAL')))
        return await route.fallback();
      isLost = true;
      await route.fetch();
      await route.abort();
    });
  }

  function openQueue(t: TestContext, name: string, db = 0) {
    const options = { connection: { port: Number(new URL(cluster.url('n1')).port), db } };
    const [queue, flows] = [new Queue(name, options), new FlowProducer(options)];
    const worker = new Worker(name, null, { ...options, autorun: false });
    t.after(() => Promise.all([queue.close(), flows.close(), worker.close(true)]));
    const start = () => worker.getNextJob('token', { block: false });
    const fail = async () => (await start()).moveToFailed(new Error('no mailbox'), 'token', false);
    return { queue, flows, start, fail };
  }

  test('binary data has one notation, by which it is also found, and a save keeps its bytes', async () => {
    const [bytes, shown] = [Buffer.from([0x61, 0xfe, 0x0a]), String.raw`a\xfe\x0a`];
    await redis.zadd(bytes, 1, bytes, 2, 'plain');
    await user.page.goto(`${cluster.url('n1')}/ui#key=%61%fe%0a`);
    await user.says('.head h2', shown);
    await user.says('.tree', shown);
    await user.field('Find member').fill(String.raw`\xfe`);
    await user.page.keyboard.press('Enter');
    await user.says('.cells tr:only-child .cell', `${shown} (read-only, binary)`);
    await user.page.locator('.cells input').fill('7');
    await user.says('.save', `ZADD "${shown}" 7 "${shown}"`);
    await user.save();
    assert.deepEqual([await redis.zscore(bytes, bytes), await redis.zcard(bytes)], ['7', 2]);

    await redis.zadd(bytes, 8, bytes.subarray(0, 2));
    await user.says('.log', String.raw`8 "a\xfe"`);

    await redis.set('blob', bytes);
    await user.open('blob');
    await user.shows(text(), shown);
    await redis.xadd('blobs', '*', 'f', bytes);
    await user.open('blobs');
    await user.says('.body', shown);
    for (const body of [bytes, 'text'])
      await fetch(toUrl('notes/blob'), { method: 'PUT', body, headers: { 'Content-Type': 'image/png' } });
    await user.open('notes/blob');
    await user.says('.sides section', `Binary data, 3 bytes, image/pngKeep only this${shown}`);
    await user.page.locator('#tab-messages').click();
    await user.says('#panel', /^(?!.*Not listening).*Listening to/);
    await redis.publish(bytes, bytes);
    await user.says('#panel tbody', `"${shown}"${shown}`);
    assert.doesNotMatch(await user.page.locator('body').innerText(), /base64/);
  });

  test("a field's expiry is not the key's, and the countdown stands still under the cursor", async () => {
    await redis.call('HSETEX', 'fields', 'EX', 600, 'FIELDS', 1, 'f', 'v');
    await user.open('fields');
    await user.field('Value of f').waitFor();
    assert.equal(await user.field('Expires').inputValue(), 'never');
    await user.field('Expires').fill('20 min');
    await user.save();
    assert.ok((await redis.ttl('fields')) > 1_000);

    await user.field('Expires').focus();
    const shown = await user.field('Expires').inputValue();
    await user.page.clock.setSystemTime(Date.now() + 300_000);
    await redis.call('HSETEX', 'fields', 'EX', 600, 'FIELDS', 1, 'g', 'v');
    await user.field('Value of g').waitFor();
    assert.equal(await user.field('Expires').inputValue(), shown);
    await user.field('Expires').blur();
    await user.says('.facts', '2 fields');
    assert.match(await user.field('Expires').inputValue(), /^in 1[45] min/);
  });

  test("the user's own write is not blamed on another client", async () => {
    await fetch(toUrl('own'), { method: 'PUT', body: 'old' });
    await user.open('own');
    await user.shows(text(), 'old');
    await text().fill('mine');
    await loseReply();
    await user.save('The write may still have been applied');
    await user.save();

    await redis.hset('own-hash', 'f', 'old');
    await user.open('own-hash');
    await user.field('Value of f').fill('mine');
    await loseReply();
    await user.save('The write may still have been applied');
    await user.save('Your unconfirmed save, or another client, changed f to mine');
  });

  test('siblings that are resolved during an edit are not called another type', async () => {
    for (const body of ['a', 'b']) await fetch(toUrl('notes/resolved'), { method: 'PUT', body });
    await user.open('notes/resolved');
    await user.shows(text(), 'a\nb');
    await text().fill('mine');
    const context = (await fetch(toUrl('notes/resolved'))).headers.get('x-causal-context') ?? '';
    await fetch(toUrl('notes/resolved'), {
      method: 'PUT',
      body: 'c',
      headers: { 'X-Causal-Context': context },
    });
    await user.says('article', 'This key now has only one value.');
  });

  test('a new key can be saved empty, and its text stays after its first save', async () => {
    await user.open('empty');
    await user.button('Save empty').click();
    await user.says('#outcome', 'Saved.');
    assert.equal(await redis.get('empty'), '');

    await user.open('first');
    await text().fill('kept');
    await user.page.route(
      '**/keys/about',
      (route) => void setTimeout(() => void route.continue().catch(() => undefined), 300),
    );
    await user.page.evaluate(`{
      window.seen = new Set();
      setInterval(() => seen.add(document.querySelector('#value').value), 5);
    }`);
    await user.save();
    await user.says('.head', 'Delete key');
    assert.deepEqual(await user.page.evaluate('[...seen]'), ['kept']);
  });

  test('an idle page says how old its key list is', async () => {
    await user.says('.keys [role=status]', /^\d+ keys?$/);
    await user.page.clock.setSystemTime(Date.now() + 60_000);
    await user.says('.keys [role=status]', /^As of .*\d\d:\d\d:\d\d: \d+ keys?$/);
  });

  test('removing a flow in database 2 leaves database 0 alone, and a job that is gone is not called removed', async (t) => {
    const [other, own] = [openQueue(t, 'orders'), openQueue(t, 'orders', 2)];
    const children = [{ name: 'pack', queueName: 'orders', opts: { jobId: 'pack-1' } }];
    for (const { flows } of [other, own])
      await flows.add({ name: 'order', queueName: 'orders', opts: { jobId: 'order-1' }, children });
    await user.open('@db2/bull:orders');
    await user.button('Remove job order-1').click();
    await user.says('#outcome', 'Job order-1 removed.');
    const counts = [other, own].map(({ queue }) => queue.getJobCounts('wait', 'waiting-children'));
    assert.deepEqual((await Promise.all(counts)).map(Object.values), [
      [1, 1],
      [0, 0],
    ]);

    await own.queue.add('mail', {}, { jobId: 'gone' });
    await user.page.route('**/commands', async (route) => {
      if (route.request().postData()?.includes('EVAL') === true) await own.queue.remove('gone');
      await route.continue();
    });
    await user.button('Remove job gone').click();
    await user.says('#outcome', 'Job gone was gone already.');
  });

  test('a job shows its attempt, when it is due and what it returned, and its buttons fit a phone', async (t) => {
    const { queue, start, fail } = openQueue(t, 'mails');
    await queue.add('mail', {}, { jobId: 'done' });
    await (await start()).moveToCompleted({ sent: 3 }, 'token', false);
    const longId = 'a-long-id-'.repeat(10);
    for (const jobId of ['oldest', ...Array.from({ length: 19 }, (_, at) => `f${at}`), longId]) {
      await queue.add('mail', {}, { jobId });
      await fail();
    }
    await queue.add(
      'mail',
      {},
      { jobId: 'later', delay: new Date(2100, 5, 7, 8, 9, 10, 500).getTime() - Date.now() },
    );
    await user.open('bull:mails');
    await user.says('.jobs', /due at.*later.*7 Jun 2100, 08:09:10.*result.*done.*\{"sent":3\}/);
    await user.button('Next page of Failed').click();
    await user.button('Retry job oldest').click();
    await user.says('.jobs', /^Failed 20.*a-long-id/);
    await fail();
    await user.says('.summary', /^oldestmail[\d:]{8}2no mailbox/);

    for (const width of [1280, 375]) {
      await user.page.setViewportSize({ width, height: 800 });
      assert.equal(
        await user.page.evaluate(
          `(({ scrollWidth, clientWidth }) => scrollWidth - clientWidth)(document.querySelector('.body'))`,
        ),
        0,
      );
    }
    assert.deepEqual(await accessibilityFaults(user.page), []);
    await redis.call('HSETEX', 'phone', 'EX', 86_000, 'FIELDS', 1, 'f', 'v');
    await user.page.evaluate(`location.hash = '#key=phone'`);
    await user.field('Expires of f').waitFor();
    assert.equal(
      await user.page.evaluate(
        `(({ scrollWidth, clientWidth }) => scrollWidth - clientWidth)(document.querySelector('.expires input'))`,
      ),
      0,
    );
  });

  test('a stream opens at its oldest entry, or at an id', async () => {
    const firstMs = new Date(2020, 1, 3, 4, 5, 6).getTime();
    await Promise.all(
      Array.from({ length: 250 }, (_, at) => redis.xadd('log', `${firstMs + at}-0`, 'n', `#${at}#`)),
    );
    const startsAt = (entry: string | RegExp): Promise<void> =>
      user.says('.body tbody tr:first-child', entry);
    await user.open('log');
    await startsAt('#249#');
    await user.button('Oldest').click();
    await startsAt(/3 Feb 2020, 04:05:06.*#0#/);
    await user.button('Newer entries').click();
    await startsAt('#100#');
    await user.field('Go to id').fill(`${firstMs + 42}-0`);
    await user.page.keyboard.press('Enter');
    await startsAt('#42#');
    assert.deepEqual(await accessibilityFaults(user.page), []);
    await user.button('Newest').click();
    await startsAt('#249#');
    await user.button('Older entries').click();
    await startsAt('#149#');
  });

  test('the command line explains SELECT and a blocking command', async () => {
    await user.type('SELECT 3');
    await user.says('.answers', '@db3/');
    await user.type('BLPOP nothing 5');
    await user.says('.answers', 'a blocking command does not wait');
  });
});
