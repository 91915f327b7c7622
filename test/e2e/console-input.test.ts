/** The console stores what was typed, and overwrites another client's write only on a new, deliberate input. In a real browser. */

import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import type { Redis } from 'ioredis';
import type { Locator } from 'playwright-core';
import type { TestCluster } from '../../src/testing/test-cluster.ts';
import { withoutBrowser } from './browser.ts';
import type { ConsoleSteps } from './console-steps.ts';
import { visitConsole } from './console-visits.ts';

describe('input in the console', { skip: withoutBrowser() }, () => {
  let cluster: TestCluster;
  let redis: Redis;
  let user: ConsoleSteps;
  visitConsole((visit) => ({ cluster, redis, user } = visit));

  const text = (): Locator => user.page.locator('#value');

  async function edit(name: string): Promise<void> {
    await redis.set(name, 'old');
    await user.open(name);
    await user.shows(text(), 'old');
    await text().fill('mine');
  }

  /** Presses a key, and presses it again once the page shows `result` and its guard against double clicks has ended. */
  async function pressTwice(key: string, result: string): Promise<void> {
    await user.page.keyboard.press(key);
    await user.says('article', result);
    await user.pause();
    await user.page.keyboard.press(key);
    await user.pause();
  }

  test('no repeated key goes through a conflict', async () => {
    for (const key of ['Control+s', 'Enter']) {
      await edit(key);
      await redis.set(key, 'theirs');
      if (key === 'Enter') await user.page.locator('#write').focus();
      await pressTwice(key, 'Another client saved a different value');
      assert.equal(await redis.get(key), 'theirs');
      await user.button('Save yours').press('Enter');
      await user.says('#outcome', 'Saved.');
      assert.equal(await redis.get(key), 'mine');
    }

    await user.field('Expires').fill('5 min');
    await redis.expire('Enter', 9_000);
    await pressTwice('Enter', 'Another client has changed the expiry');
    await pressTwice('Control+s', 'Save yours');
    assert.ok((await redis.ttl('Enter')) > 8_000);
    await user.button('Set yours').click();
    await user.says('.expiry .faint', /\d/);
    assert.ok((await redis.ttl('Enter')) <= 300);
  });

  test('a repeated Ctrl+S merges no siblings that the first has created', async () => {
    await edit('notes/both');
    await redis.set('notes/both', 'theirs');
    await pressTwice('Control+s', 'Clients wrote these siblings concurrently');
    assert.equal((await fetch(`${cluster.url('n1')}/kv/notes/both`)).status, 300);
  });

  test('a held key, or one that is pressed twice at once, acts once', async () => {
    await redis.hset('bull:held:meta', 'version', 'bullmq:6.7.12');
    await user.open('bull:held');
    await user.button('Pause queue').focus();
    const { keyboard } = user.page;
    await keyboard.down('Enter');
    await user.says('#outcome', 'Queue paused');
    await user.pause();
    await keyboard.down('Enter');
    await keyboard.up('Enter');
    await user.pause();
    assert.equal(await redis.hget('bull:held:meta', 'paused'), '1');

    await user.holdGuard();
    await keyboard.press('Enter');
    await user.says('#outcome', 'Queue resumed');
    await keyboard.press('Enter');
    await user.type('PING');
    await user.says('.answers', 'PONG');
    assert.equal(await redis.hget('bull:held:meta', 'paused'), null);
  });

  test('a held key never meets the question that it has raised', async () => {
    const { keyboard } = user.page;
    user.isAgreeing = false;
    const hold = async (target: Locator, question: string): Promise<void> => {
      await target.focus();
      // The page repeats the key itself, so that a slow machine leaves no gap between the repetitions.
      await user.page.evaluate(`{
        const repeat = () => dispatchEvent(new KeyboardEvent('keydown', { key: 'Enter', repeat: true }));
        const timer = setInterval(repeat, 30);
        addEventListener('keyup', () => clearInterval(timer), { once: true });
      }`);
      await keyboard.down('Enter');
      await user.page.waitForTimeout(1_000);
      assert.deepEqual(user.questions, []);
      await Promise.all([user.page.waitForEvent('dialog'), keyboard.up('Enter')]);
      assert.deepEqual(user.questions.splice(0), [question]);
      await user.pause();
    };
    await edit('asked');
    await hold(user.page.locator('#delete'), 'Delete asked, and your unsaved changes?');
    await user.page.locator('#key').fill('other');
    await hold(user.page.locator('#key'), 'Leave without saving?');
    await user.page.locator('#tab-commands').click();
    await user.page.locator('#command').fill('FLUSHALL');
    await hold(user.page.locator('#command'), 'Delete all keys in the cluster?');
    assert.equal(await text().inputValue(), 'mine');
  });

  test('a slow request shows binary data as the command line takes it', async (t) => {
    await redis.config('SET', 'slowlog-log-slower-than', 0);
    t.after(() => redis.config('SET', 'slowlog-log-slower-than', 100_000));
    await redis.get(Buffer.from('a"\0\xfe', 'latin1'));
    await user.page.locator('#tab-slow').click();
    await user.page.locator('#panel .pattern button', { hasText: 'GET *' }).click();
    await user.says('#panel', String.raw`"a\"\x00\xfe"`);
  });

  test('text that looks like an encoding is stored as typed, in a key, a cell and an entry', async () => {
    const [laravel, escaped] = ['base64:aGVsbG8=', String.raw`\xfe`];
    await user.open(laravel);
    await user.page.getByLabel('New key type').selectOption('hash');
    await user.button('Add field').click();
    await user.page.keyboard.type(escaped);
    await user.field(`Value of ${escaped}`).fill(laravel);
    await user.save();
    assert.deepEqual(await redis.hgetall(laravel), { [escaped]: laravel });
    await user.shows(user.field(`Value of ${escaped}`), laravel);

    await user.open('entries');
    await user.page.getByLabel('New key type').selectOption('stream');
    await user.page.locator('.entry textarea').fill(`key=${laravel}\nindented= x`);
    await user.button('Add').click();
    await user.says('#outcome', 'Done.');
    assert.deepEqual((await redis.xrange('entries', '-', '+'))[0]?.[1], ['key', laravel, 'indented', ' x']);
  });

  test('a blank new row gets the focus and is not saved, and typing during a save adds nothing twice', async () => {
    await redis.rpush('jobs', ...Array.from({ length: 400 }, (_, at) => at));
    await user.open('jobs');
    await user.button('Next 200').click();
    await user.field('Item at position 399').click();
    for (let count = 0; count < 2; count++) await user.button('Add item').click();
    assert.ok(await user.page.locator('#write').isDisabled());
    assert.equal(await user.page.evaluate(`document.querySelector('.body').scrollTop < 100`), true);
    await user.page.keyboard.type('job');

    const { promise: mayReply, resolve: reply } = Promise.withResolvers<void>();
    await user.page.route('**/commands', (route) => mayReply.then(() => route.continue()));
    await user.page.keyboard.press('Control+s');
    await user.says('#outcome', 'Saving…');
    await user.page.keyboard.type('1');
    assert.equal(await user.page.locator('tr.added input').last().inputValue(), 'job');
    reply();
    await user.says('#outcome', 'Saved.');
    assert.ok(await user.page.locator('#write').isDisabled());
    assert.deepEqual(await redis.lrange('jobs', 399, -1), ['399', 'job']);
  });
});
