/** The console changes only what its user has asked for, once, and drops or hides nothing without a word. In a real browser. */

import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import { FlowProducer, Queue, Worker } from 'bullmq';
import type { Redis } from 'ioredis';
import type { Locator } from 'playwright-core';
import type { TestCluster } from '../../src/testing/test-cluster.ts';
import { accessibilityFaults, withoutBrowser } from './browser.ts';
import type { ConsoleSteps } from './console-steps.ts';
import { visitConsole } from './console-visits.ts';

describe('edits in the console', { skip: withoutBrowser() }, () => {
  let cluster: TestCluster;
  let redis: Redis;
  let user: ConsoleSteps;
  visitConsole((visit) => ({ cluster, redis, user } = visit));

  const toUrl = (key: string): string => `${cluster.url('n1')}/kv/${key}`;
  const put = (key: string, body: string): Promise<Response> => fetch(toUrl(key), { method: 'PUT', body });
  const text = (): Locator => user.page.locator('#value');

  async function openText(name: string, shown: string): Promise<void> {
    await user.open(name);
    await user.shows(text(), shown);
  }

  /** Clicks twice at one place: the second time once the page has shown `result`, with its clock standing still in between. */
  async function clickTwice(button: Locator, result: () => Promise<void>): Promise<void> {
    // Waits until the guard of the previous click has ended.
    await button.click({ trial: true });
    await button.hover();
    const { page } = user;
    await user.holdGuard();
    await page.mouse.down();
    await page.mouse.up();
    await result();
    await page.mouse.down();
    await page.mouse.up();
    // The reply to this request follows that to any write of the second click.
    await user.type('PING');
    await user.says('.answers', 'PONG');
  }

  test('a save keeps the expiry that another client has given a field', async () => {
    await redis.hset('h', 'token', 'abc', 'x', 1);
    await user.open('h');
    await user.field('Value of token').fill('new');
    await redis.call('HEXPIRE', 'h', 3_600, 'FIELDS', 1, 'token');
    await user.save('Nothing was saved.*changed the expiry of token');
    await user.button('Keep my edit').click();
    await user.save();
    assert.equal(await redis.hget('h', 'token'), 'new');
    assert.ok(Number(await redis.call('HTTL', 'h', 'FIELDS', 1, 'token')) > 3_000);
  });

  test('an edit of a list that has shifted reaches no other item', async () => {
    await redis.rpush('l', 'job1', 'job2', 'job3');
    await user.open('l');
    await user.field('Item at position 1').fill('job2-fixed');
    await redis.lpop('l');
    await user.save('changed or shifted the list');
    assert.equal(await user.button('Keep my edit').count(), 0);
    await user.shows(user.field('Item at position 0'), 'job2');
    await user.shows(user.page.locator('tr.changed input'), 'job2-fixed');
    await user.button('Drop my edit').click();
    await user.field('Item at position 0').fill('job2-fixed');
    await user.save();
    assert.deepEqual(await redis.lrange('l', 0, -1), ['job2-fixed', 'job3']);
  });

  test('a score that the store would refuse blocks the whole save', async () => {
    await redis.zadd('z', 1, 'a', 2, 'b');
    await user.open('z');
    await user.field('Score at position 1').fill('20');
    await user.field('Score at position 2').fill('1e999');
    await user.says('.save', 'A score must be a number');
    assert.ok(await user.page.locator('#write').isDisabled());
  });

  test('the second half of a double click reaches no button that has moved under the pointer', async () => {
    await redis.sadd('rows', 'a');
    await user.open('rows');
    await user.field('Member of a').waitFor();
    await user.button('Add member').click();
    await user.page.locator('tr.added button').dblclick();
    await user.says('#outcome', 'No unsaved changes.');

    await user.page.locator('#delete').hover();
    await user.page.mouse.down({ clickCount: 2 });
    await user.page.mouse.up({ clickCount: 2 });
    await user.type('PING');
    await user.says('.answers', 'PONG');
    assert.deepEqual([user.questions, await redis.smembers('rows')], [[], ['a']]);
  });

  test('an expiry is compared with the one that was seen when its edit began', async () => {
    await redis.set('late', 'old');
    await openText('late', 'old');
    await user.field('Expires').fill('5 min');
    await redis.set('late', 'other', 'EX', 9_000);
    await user.shows(text(), 'other');
    await text().fill('mine');
    await user.save('Another client has changed the expiry');
    assert.equal(await redis.get('late'), 'other');
    await user.save();
    assert.deepEqual([await redis.get('late'), Math.ceil((await redis.ttl('late')) / 100)], ['mine', 3]);
  });

  test('a value and its expiry are saved together, or one after the other', async () => {
    await redis.set('t', 'old');
    await openText('t', 'old');
    await text().fill('first');
    await user.field('Expires').fill('1 h');
    await user.button('Set').click();
    await user.says('.expiry .faint', /\d/);
    assert.equal(await redis.get('t'), 'old');
    await user.save();
    assert.deepEqual([await redis.get('t'), (await redis.ttl('t')) > 3_000], ['first', true]);

    await text().fill('second');
    await user.field('Expires').fill('5 min');
    await redis.expire('t', 9_000);
    await user.save('Another client has changed the expiry');
    assert.equal(await redis.get('t'), 'first');
    await user.save();
    assert.deepEqual([await redis.get('t'), Math.ceil((await redis.ttl('t')) / 100)], ['second', 3]);

    await redis.sadd('s', 'a');
    await user.open('s');
    await user.field('Member of a').fill('b');
    await user.field('Expires').fill('5 min');
    await user.save();
    assert.deepEqual([await redis.smembers('s'), Math.ceil((await redis.ttl('s')) / 100)], [['b'], 3]);
  });

  test('the draft of a deleted key stays, and restores its type and expiry', async () => {
    await cluster.client().put('j', { a: 1 }, { ttlMs: 600_000 });
    await openText('j', '{\n  "a": 1\n}');
    await text().fill('{\n  "a": 2\n}');
    await redis.del('j');
    await user.says('article', 'This key has been deleted');
    await user.says('.facts', "Saving restores the key's expiry");
    await user.save();
    const stored = await fetch(toUrl('j'));
    assert.deepEqual(
      [await stored.text(), stored.headers.get('content-type'), stored.headers.has('x-expires-at')],
      ['{"a":2}', 'application/json', true],
    );

    await redis.hset('gone', 'a', 1, 'b', 2);
    await user.open('gone');
    await user.field('Value of a').fill('10');
    await user.field('Value of b').fill('20');
    await redis.del('gone');
    await user.says('article', 'This key has been deleted');
    await user.save('removed a');
    await user.button('Drop my edit').click();
    await user.save('removed b');
    await user.button('Keep my edit').click();
    await user.save();
    assert.deepEqual(await redis.hgetall('gone'), { b: '20' });
  });

  test('the page asks before it drops a draft, also for a link or a deletion', async () => {
    await redis.set('draft', 'old');
    await openText('draft', 'old');
    await text().fill('mine');
    user.isAgreeing = false;
    await user.page.evaluate(`location.hash = '#key=other'`);
    await user.page.waitForURL(/#key=draft$/);
    await user.page.locator('#delete').click();
    assert.deepEqual(user.questions, ['Leave without saving?', 'Delete draft, and your unsaved changes?']);
    assert.deepEqual([await text().inputValue(), await redis.get('draft')], ['mine', 'old']);
  });

  test('a stream shows every field, and refuses a line that is no field', async () => {
    await redis.xadd(
      'wide',
      '*',
      ...Array.from({ length: 12 }, (_, at) => [`f${at}`, `v${at}`]).flat(),
      'f0',
      'again',
    );
    await user.open('wide');
    await user.says('.body', /v7\s*f8=v8.*f11=v11\s*f0=again/s);
    await user.button('Add entry').click();
    await user.page.locator('.entry textarea').fill('a=1\nsecond');
    await user.says('.entry', '“second” is not of the form name=value');
    assert.ok(await user.button('Add').isDisabled());
    await user.page.locator('.entry textarea').fill('a=1\nb=2');
    await user.button('Add').dblclick();
    await user.says('#outcome', 'Done.');
    assert.deepEqual(
      (await redis.xrange('wide', '-', '+')).slice(1).map(([, fields]) => fields),
      [['a', '1', 'b', '2']],
    );
  });

  test('a merge keeps the lines of both siblings and their CRLF, and a double click keeps one sibling once', async () => {
    for (const body of ['milk\r\neggs', 'milk\r\ntea']) await put('notes/list', body);
    await openText('notes/list', 'milk\neggs\ntea');
    await text().fill('milk\neggs\ntea\nsalt');
    await put('notes/list', 'third');
    await user.says('.facts', /2 values.*The key has changed/);
    await user.button('Reset to proposal').click();
    await user.says('.facts', '3 values');
    await text().fill('eggs\ntea');
    await user.page.locator('#write').click();
    await user.says('.facts', /^Text, 9 bytes/);
    assert.equal(await (await fetch(toUrl('notes/list'))).text(), 'eggs\r\ntea');

    for (const body of ['a', 'b']) await put('notes/twice', body);
    await user.open('notes/twice');
    await user.button('Keep only this').dblclick();
    await user.says('.facts', /^Text, 1 byte/);
    assert.equal((await fetch(toUrl('notes/twice'))).status, 200);
  });

  test('a long reply and a long message can be read whole, and messages outlast a change of tabs', async () => {
    await redis.set('big', `${'x'.repeat(200_100)}END`);
    await user.type('GET big');
    await user.button('Show the remaining 105 characters').click();
    await user.says('.answers', /END"$/);

    await user.page.locator('#tab-messages').click();
    await user.page.getByLabel('Channels').fill('chat/*');
    await user.button('Listen').click();
    await user.says('#panel', 'Listening to chat/*');
    await user.button('Send').click();
    await user.says('#panel', 'Enter a channel.');
    await user.page.locator('#tab-commands').click();
    await redis.publish('chat/1', 'word '.repeat(100));
    await user.page.locator('#tab-messages').click();
    await user.says('#panel td', 'word word');
    assert.equal(await user.page.getByLabel('Channels').inputValue(), 'chat/*');
    const cell = `document.querySelector('#panel td.grow')`;
    assert.equal(await user.page.evaluate(`${cell}.scrollWidth - ${cell}.clientWidth`), 0);
  });

  test('searches take brackets and question marks literally, and a binary name can be copied into the prompt', async () => {
    const binary = Buffer.from('bin/\xff\xfe', 'latin1');
    for (const key of ['arr[0]', 'arr0', 'page:/a?x', 'page:/abx', 'dir/', 'dir/a', binary])
      await redis.set(key, 'found it');
    await user.page.reload();
    await user.page.getByRole('treeitem', { name: 'bin/' }).click();
    await user.page.getByRole('treeitem', { name: String.raw`\xff\xfe` }).click();
    await user.says('.head h2', String.raw`"bin/\xff\xfe"`);
    assert.equal(await user.page.locator('.row.branch', { hasText: 'dir/' }).count(), 1);
    assert.equal(await user.page.locator('.row.key', { hasText: 'dir/' }).count(), 1);
    await user.type(`GET ${await user.page.locator('.head h2').textContent()}`);
    await user.says('.answers', '"found it"');
    await user.type('KEYS bin/*');
    await user.says('.answers', String.raw`1) "bin/\xff\xfe"`);
    for (const search of ['arr[0]', 'page:/a?x', String.raw`bin/\xff`]) {
      await user.page.locator('#key').fill(search);
      await user.says('.tree .row:only-child', search);
      await user.says('.keys [role=status]', /^1 found$/);
    }
    await redis.rpush('items', ...Array.from({ length: 4_000 }, (_, at) => `item-${at}`));
    await user.open('items');
    await user.field('Find item').fill('3999');
    await user.page.keyboard.press('Enter');
    await user.shows(user.field('Item at position 3,999'), 'item-3999');
  });

  test('every job of a queue can be reached and removed, and a double click retries one job', async (t) => {
    const options = { connection: { port: Number(new URL(cluster.url('n1')).port) } };
    const [queue, flows] = [new Queue('mails', options), new FlowProducer(options)];
    const worker = new Worker('mails', null, { ...options, autorun: false });
    t.after(() => Promise.all([queue.close(), flows.close(), worker.close(true)]));
    for (let number = 1; number <= 23; number++) {
      await queue.add('mail', {}, { jobId: `f${number}` });
      await (
        await worker.getNextJob('token', { block: false })
      )?.moveToFailed(new Error('no mailbox'), 'token', false);
    }
    await queue.add('mail', {}, { jobId: 'later', delay: 3_600_000 });
    await queue.add('mail', {}, { jobId: 'urgent', priority: 2 });
    await flows.add({
      name: 'report',
      queueName: 'mails',
      opts: { jobId: 'parent' },
      children: [{ name: 'part', queueName: 'parts' }],
    });

    const scheduled = await queue.upsertJobScheduler('daily', { pattern: '0 0 1 1 *' });
    for (const id of ['later', scheduled.id]) {
      await user.open(`bull:mails:${id}`);
      await user.page.locator('#delete').click();
      await user.says('article', 'Open bull:mails, and remove the job there.');
    }
    await queue.removeJobScheduler('daily');
    await user.open('bull:mails');
    await user.says(
      '.jobs',
      /Failed 23.*Prioritized 1.*urgent.*Delayed 1.*later.*Waiting for children 1.*parent/,
    );
    await user.says('.facts', 'The oldest job has waited for');
    assert.deepEqual(await accessibilityFaults(user.page), []);
    await user.button('Next page of Failed').click();
    await user.button('Remove job f1').click();
    await user.says('#outcome', 'Job f1 removed.');
    await user.field('Find job by id').fill('later');
    await user.says('.jobs', /^Delayed 1/);
    await user.button('Remove job later').click();
    await user.says('.body', 'No job has the id later.');
    assert.deepEqual(await queue.getJobCounts('failed', 'delayed'), { failed: 22, delayed: 0 });

    await user.field('Find job by id').fill('');
    await user.button('Previous page of Failed').click();
    await clickTwice(user.button('Retry job f22'), () => user.says('#outcome', '1 job moved'));
    assert.equal(await queue.getFailedCount(), 21);
  });
});
