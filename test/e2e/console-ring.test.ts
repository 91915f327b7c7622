/** The console's ring in a real browser, on five nodes with workers, key groups and Redis hash slots. */

import assert from 'node:assert/strict';
import { after, before, describe, test } from 'node:test';
import type { Browser, Page } from 'playwright-core';

import { slotCount, slotOf } from '../../src/core/ring/partitioner.ts';
import { callRoute } from '../../src/program/api-client/typed-request.ts';
import { findFreePortRange, findFreePorts } from '../../src/server/local-cluster/free-ports.ts';
import { TemporaryCluster } from '../../src/testing/temporary-cluster.ts';
import { accessibilityFaults, openPage, startBrowser, withoutBrowser } from './browser.ts';
import { moderateTiming } from './wait-timeout.ts';

const partitions = 64;
const toNodeId = (memberId: string): string => memberId.replace(/-2$/, '');

describe("the console's ring", { skip: withoutBrowser() }, () => {
  let cluster: TemporaryCluster;
  let browser: Browser;
  let page: Page;
  let url: string;

  before(async () => {
    const firstPeerPort = await findFreePortRange(2);
    const ports = await findFreePorts(5);
    const nodes = ports.map((port, at) => ({
      id: `n${at + 1}`,
      addr: `127.0.0.1:${port}`,
      ...(at === 1 && { peerAddr: `127.0.0.1:${firstPeerPort}`, workers: 2 }),
    }));
    const settings = {
      nodes,
      partitions,
      partitioner: 'redis-slots',
      groups: ['{}'],
      timing: moderateTiming,
    };
    cluster = await TemporaryCluster.create({ nodes: 5, settings });
    await cluster.start();
    url = `http://127.0.0.1:${ports[0]}`;
    browser = await startBrowser();
    page = await openPage(browser, { viewport: { width: 390, height: 844 } });
  });
  after(async () => {
    await browser?.close();
    await cluster?.remove();
  });

  const readRows = async (): Promise<string[][]> =>
    (await page.locator('.ring tbody tr').allInnerTexts()).map((row) => row.trim().split('\t'));

  /** The member whose arc is drawn at the centre of each partition. */
  const readArcs = (): Promise<string[]> =>
    page.evaluate(`Array.from({ length: ${partitions} }, (_, partition) => {
      const angle = 2 * Math.PI * (partition + 0.5) / ${partitions};
      const point = new DOMPoint(80 * Math.sin(angle), -80 * Math.cos(angle));
      return [...document.querySelectorAll('.ring path')].filter((path) => path.isPointInStroke(point))
        .map((path) => path.textContent).join();
    })`);

  test('the overview shows the first replica of each partition, and the share of each node', async () => {
    await page.goto(`${url}/ui`);
    await page.locator('.ring', { hasText: '64 partitions' }).waitFor();
    const ring = (await (await fetch(`${url}/debug/ring`)).json()) as { first_owners: string[] };
    assert.deepEqual(await readArcs(), ring.first_owners);
    const { replicas } = await callRoute({ name: 'n1', address: cluster.node('n1').address }, 'GET /ring');
    const shares = [0, 1, 2, 3, 4].map((at) => [
      `n${at + 1}`,
      `${Math.round((100 * replicas.filter((indexes) => indexes.includes(at)).length) / partitions)} %`,
    ]);
    assert.deepEqual(await readRows(), shares);
    assert.equal(await page.locator('.ring path.node-1').count(), 2, "n2's workers have one colour");
    assert.deepEqual(await accessibilityFaults(page), []);
  });

  test('a key is marked at its hash slot or that of its group, with the nodes that hold it', async () => {
    for (const key of ['cart/1', 'cart/2', '{ada}cart', '{ada}wishes']) {
      assert.equal((await fetch(`${url}/kv/${key}`, { method: 'PUT', body: 'x' })).status, 204);
      await page.goto(`${url}/ui#key=${encodeURIComponent(key)}`);
      await page.locator('.head h2', { hasText: key }).waitFor({ state: 'attached' });
      await page.getByRole('button', { name: 'Details', exact: true }).click();
      await page.locator('#verdict', { hasText: 'All replicas hold the newest version.' }).waitFor();
      const partition = Math.floor((slotOf(Buffer.from(key)) * partitions) / slotCount);
      await page.locator('.ring', { hasText: `Partition ${partition} of 64` }).waitFor();
      const mark = page.locator('.ring .position');
      const angle = Math.atan2(Number(await mark.getAttribute('cx')), -Number(await mark.getAttribute('cy')));
      assert.equal(Math.floor(((angle / (2 * Math.PI) + 1) % 1) * partitions), partition);

      const dots = await page.locator('.spoke circle').allTextContents();
      const holders = await page.locator('#copies tr:has-text("newest") th').allTextContents();
      assert.deepEqual(dots.toSorted(), holders.toSorted());
      assert.equal(dots[0], (await readArcs())[partition]);
      const ranked = (await readRows()).filter(([, , rank]) => rank !== '–');
      assert.deepEqual(
        ranked.map(([id, , rank]) => `${id} ${rank}`),
        dots.map((id, at) => `${toNodeId(id)} ${at + 1}`).sort(),
      );
    }
    assert.equal(await page.evaluate('document.documentElement.scrollWidth'), 390);
    assert.deepEqual(await accessibilityFaults(page), []);
  });

  test('the arcs of a node that is down turn grey', async () => {
    await cluster.kill('n5');
    await page.locator('.ring path.down', { hasText: 'n5, down' }).waitFor();
    assert.equal(await page.locator('.ring path.down').count(), 1);
  });
});
