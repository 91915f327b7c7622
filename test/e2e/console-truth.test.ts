/** The console's login, and what it says when it cannot know. In a real browser, with a real partition between the nodes. */

import assert from 'node:assert/strict';
import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { after, before, describe, test, type TestContext } from 'node:test';
import type { Browser } from 'playwright-core';
import { hashToken } from '../../src/serving/access/password-hash.ts';
import type { RequestsPage } from '../../src/api/console-schemas.ts';
import { startCluster, type TestCluster } from '../../src/testing/test-cluster.ts';
import { until } from '../support/wait.ts';
import { accessibilityFaults, openPage, startBrowser, withoutBrowser } from './browser.ts';
import { ConsoleSteps } from './console-steps.ts';

describe('users and outages in the console', { skip: withoutBrowser() }, () => {
  let cluster: TestCluster;
  let browser: Browser;
  const headers = { Authorization: 'Bearer root' };

  before(async () => {
    const users = {
      default: { admin: true },
      ops: { token: hashToken('root'), admin: true },
      temp: { token: hashToken('temp'), read: ['secret:'] },
    };
    cluster = await startCluster({ settings: { users } });
    browser = await startBrowser();
    // A test cluster needs an anonymous admin only to start.
    await setUser('default', { read: ['public:'] });
    await until(async () => (await fetch(`${cluster.url('n1')}/debug/load`)).status === 401);
    const commands = [
      ['MSET', 'public:news', 'hello', 'secret:plan', 'hidden'],
      ['HSET', 'bull:mails:meta', 'version', 'bullmq:6.7.12'],
    ];
    await fetch(`${cluster.url('n1')}/commands`, {
      method: 'POST',
      headers,
      body: JSON.stringify({ commands }),
    });
  });
  after(async () => {
    await browser?.close();
    await cluster?.close();
  });

  async function visit(t: TestContext, { login = '', hash = '' } = {}): Promise<ConsoleSteps> {
    const user = new ConsoleSteps(await openPage(browser, { viewport: { width: 1280, height: 900 } }));
    t.after(() => user.page.close());
    await user.page.goto(`${cluster.url('n1').replace('//', `//${login}`)}/ui${hash}`);
    return user;
  }

  async function logIn(user: ConsoleSteps, name: string, secret: string): Promise<void> {
    await user.field('Name, unless you have a token').fill(name);
    await user.field('Password or token').fill(secret);
    await user.page.locator('.login .main').click();
  }

  /** Replaces or removes a user. */
  async function setUser(name: string, user?: object): Promise<void> {
    for (const id of cluster.nodes) {
      const path = join(cluster.folder, `nodes-${id}.json`);
      const file = JSON.parse(await readFile(path, 'utf8')) as { users: object };
      await writeFile(path, JSON.stringify({ ...file, users: { ...file.users, [name]: user } }));
    }
  }

  test('beside a default user, one logs in, changes the user and logs out', async (t) => {
    const user = await visit(t, { hash: '#key=secret:plan' });
    await user.says('.person', 'default, read-only');
    await user.says('article', 'You may not read this key');
    await user.says('.about', 'Unknown: default may not read this key');
    await user.button('Log in').click();
    await logIn(user, 'ops', 'wrong');
    await user.says('.login', 'the name, password or token is wrong');
    assert.deepEqual(await accessibilityFaults(user.page), []);
    await logIn(user, 'ops', 'root');
    await user.shows(user.page.locator('#value'), 'hidden');
    await user.type('GET secret:plan');
    await user.page.reload();
    await user.says('.person', 'ops, admin');
    await user.page.locator('#tab-messages').click();
    await user.says('#panel', 'Listening to *');

    await user.button('Change user').click();
    await logIn(user, '', 'temp');
    await user.says('.person', 'temp, read-only');
    await user.button('Log out').click();
    await user.says('.person', 'default, read-only');
    await user.says('.tree', 'public:');
    assert.doesNotMatch(await user.page.locator('.keys, .activity').allInnerTexts().then(String), /secret/);
    assert.equal(await user.page.evaluate('sessionStorage.length'), 0);
  });

  test('a removed user sees no more data, and without a default user the page begins with the login', async (t) => {
    const user = await visit(t, { login: 'temp:temp@', hash: '#key=secret:plan' });
    await user.shows(user.page.locator('#value'), 'hidden');
    await setUser('temp');
    await user.says('.login', 'Your login is no longer valid.');
    assert.doesNotMatch(await user.page.content(), /secret:|hidden</);

    await setUser('default');
    const stranger = await visit(t);
    await stranger.says('.login', 'Log in to mini-dynamo');
    assert.equal(await stranger.button('Cancel').count(), 0);
    await logIn(stranger, 'ops', 'root');
    await stranger.says('.tree', 'secret:');
  });

  test('a page that the Back button revives keeps no login that has ended', async (t) => {
    const user = await visit(t, { login: 'ops:root@' });
    await user.says('.person', 'ops, admin');
    // A headless browser has no back/forward cache, so this is what a logout on a later page and the return leave behind.
    await user.page.evaluate(
      `sessionStorage.clear(); dispatchEvent(new PageTransitionEvent('pageshow', { persisted: true }))`,
    );
    await user.says('.login', 'Log in to mini-dynamo');
  });

  test('a login that fails says why: a password with a percent sign in the URL, or a node that does not respond', async (t) => {
    const user = await visit(t, { login: 'ops:100%@' });
    await user.says('.login', 'Your login is no longer valid.');
    await user.page.route('**/user', (route) => route.abort());
    await logIn(user, 'ops', 'root');
    await user.says('.login [role=status]', /^The node is not responding\.$/);
  });

  test('a page whose requests a proxy refuses stops saying that all is well', async (t) => {
    const user = await visit(t, { login: 'ops:root@' });
    await user.says('.health', 'All 3 nodes are up');
    await user.page.route('**/user', (route) => route.fulfill({ status: 404 }));
    await user.says('.alarm', 'not responding');
  });

  test('in a partition, what the page cannot learn is unknown, and its own requests are no failures', async (t) => {
    const user = await visit(t, { login: 'ops:root@' });
    await user.says('.health', 'no request failed since a node started');
    await user.page.locator('#tab-queues').click();
    await user.says('#panel', 'mails');
    const listener = await visit(t, { login: 'ops:root@' });
    await listener.page.locator('#tab-messages').click();
    await listener.says('#panel', /Listening to/);

    await cluster.partition(['n3']);
    await listener.says('#panel', 'Messages that are published through n3 may be missing.');
    await user.says('.alarm', /Clients of n3 may be failing.*Requests to n3 are unknown/);
    await cluster.partition(['n1']);
    await user.says('.alarm', /n1 reaches no other node.*Clients must expect reads and writes to fail/);
    await listener.says('#panel', 'Not listening to *');
    await user.says('#panel', 'The queues and their jobs are unknown');
    await user.page.mouse.move(5, 5);
    await user.says('.keys [role=status]', 'The current keys are unknown');
    await user.open('public:news');
    await user.says('article .trouble', /\w/);
    assert.doesNotMatch(
      await user.page.locator('body').innerText(),
      /does not exist|not affected|were found|NOQUORUM/,
    );
    await fetch(`${cluster.url('n1')}/kv/public:news`, { headers });
    const requests = (await (
      await fetch(`${cluster.url('n1')}/debug/requests`, { headers })
    ).json()) as RequestsPage;
    assert.deepEqual([requests.failed_last_minute, requests.unreported], [1, ['n2', 'n3']]);
    await user.says('.alarm', 'At least 1 request failed');

    await cluster.partition([], []);
    await user.says('#panel', 'mails');
    await user.shows(user.page.locator('#value'), 'hello');
    await listener.says('#panel', /Listening to \*\. Messages before .* may be missing/);
  });

  test('a command that is refused at the prompt raises no alarm', async (t) => {
    const user = await visit(t, { login: 'ops:root@' });
    await user.type('FLUSHDB');
    await user.says('.answers', '(error)');
    assert.doesNotMatch(
      await (await fetch(`${cluster.url('n1')}/debug/requests`, { headers })).text(),
      /FLUSH/i,
    );
  });
});
