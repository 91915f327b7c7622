/**
 * Takes the screenshots of docs/guides/console.md and the README: `node test/e2e/console-pictures.ts`. They show a sample shop's data on a
 * healthy cluster, the overview while a key is hot, and the console while a node is down.
 *
 * The pictures ship in the package, so shrink them afterwards: `pngquant --force --ext .png docs/images/console*.png`.
 */

import { fileURLToPath } from 'node:url';
import { setTimeout as sleep } from 'node:timers/promises';
import type { Browser, Page } from 'playwright-core';
import { startCluster, type TestCluster } from '../../src/testing/test-cluster.ts';
import { forgetDrills, startDrill } from '../support/drills.ts';
import { openPage, startBrowser } from './browser.ts';

const players =
  'ada linus grace alan barbara edsger margaret ken radia dennis frances tim katherine donald hedy';
const invoice = {
  customer: 'ada',
  lines: [{ item: 'apples', count: 12, price: 0.4 }],
  total: 4.8,
  currency: 'EUR',
  due: '2027-01-06',
};

const [cluster, browser] = await Promise.all([
  startCluster({ settings: { siblings: ['notes/'] } }),
  startBrowser(),
]);
try {
  await fillShop(cluster);
  await picture('console', 'board:weekly', async (page) => {
    for (const name of ['bull:', 'notes/']) await page.getByRole('treeitem', { name }).first().click();
    await page.getByLabel('Score at position 3').fill('15310');
    await page.locator('#command').fill('HGETALL user:1042');
    await page.locator('#command').press('Enter');
  });
  await picture('console-overview', '', async () => {
    for (const name of ['healthy', 'hot key'] as const) {
      const drill = await startDrill(cluster, name, 'redis');
      await sleep(45_000);
      await drill.stop();
    }
  });
  await forgetDrills(cluster);
  await cluster.kill('n3');
  await keepFailing(12);
  await picture('console-failure', 'invoice/2026-1101', async (page) => {
    await keepFailing(3);
    await page.locator('.hurt', { hasText: 'still failing' }).waitFor();
  });
} finally {
  await browser.close();
  await cluster.close();
}

async function run(...commands: readonly (readonly (string | number)[])[]): Promise<void> {
  await fetch(`${cluster.url('n1')}/commands`, { method: 'POST', body: JSON.stringify({ commands }) });
}

async function fillShop(shop: TestCluster): Promise<void> {
  const board = players.split(' ').flatMap((name, at) => [18_240 - 1_010 * at - (at % 3) * 45, name]);
  const nowMs = Date.now();
  await run(
    ['ZADD', 'board:weekly', ...board],
    ['PEXPIRE', 'board:weekly', 380_000_000],
    ['ZADD', 'board:daily', 12, 'ada'],
    ['PEXPIRE', 'board:daily', 36_000_000],
    ['ZADD', 'board:all-time', 120, 'ada'],
    ['HSET', 'user:1042', 'name', 'Ada', 'mail', 'ada@example.org'],
    ['SET', 'visits', 90_210],
    ['XADD', 'orders', '*', 'buyer', 'ada', 'item', 'apples'],
    ['HSET', 'bull:mails:meta', 'opts.maxLenEvents', 10, 'version', 'bullmq:6.7.12'],
    [
      'HSET',
      'bull:mails:7',
      'name',
      'invoice-mail',
      'failedReason',
      '550 mailbox unavailable',
      'finishedOn',
      nowMs,
    ],
    ['ZADD', 'bull:mails:failed', nowMs, 7],
    ['SLOWLOG', 'RESET'],
  );
  const db = shop.client('n1');
  for (let id = 1; id <= 40; id++) {
    await db.put(`invoice/2026-${1_100 + id}`, invoice);
    await db.put(`cart/${id}`, { apples: id });
  }
  await Promise.all(['tea', 'milk'].map((item) => db.put('notes/ada', { items: [item] })));
}

/** Sends writes with w=3 every second. They fail, because one of the three nodes is down. */
async function keepFailing(seconds: number): Promise<void> {
  const write = async (key: string, client: string): Promise<void> => {
    const headers = { 'User-Agent': client, 'Content-Type': 'application/json' };
    const body = JSON.stringify(invoice);
    await fetch(`${cluster.url('n1')}/kv/${key}?w=3&timeout=300`, { method: 'PUT', headers, body });
  };
  for (let second = 0; second < seconds; second++) {
    await write(`invoice/2026-${1_101 + (second % 40)}`, 'billing');
    if (seconds > 3 && second < 4) await write(`cart/${second + 1}`, 'checkout');
    await sleep(1_000);
  }
}

async function picture(name: string, key: string, act: (page: Page) => Promise<void>): Promise<void> {
  const page = await openPage(browser satisfies Browser, { viewport: { width: 1280, height: 800 } });
  await page.goto(`${cluster.url('n1')}/ui#key=${encodeURIComponent(key)}`);
  await page.locator('#copies, .overview').waitFor();
  await act(page);
  await page.mouse.move(0, 0);
  await sleep(1_000);
  await page.screenshot({ path: fileURLToPath(new URL(`../../docs/images/${name}.png`, import.meta.url)) });
  await page.close();
}
