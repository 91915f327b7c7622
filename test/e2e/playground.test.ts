/**
 * The playground in a real browser: served by a node, and as a site below a path of another server.
 * `PLAYGROUND_PICTURE=1` updates docs/images/playground.png.
 */

import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { mkdtempSync, readdirSync, readFileSync, rmSync } from 'node:fs';
import { createServer, type Server } from 'node:http';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { after, before, describe, test } from 'node:test';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { gzipSync } from 'node:zlib';
import type { Browser, Page } from 'playwright-core';
import { startCluster, type TestCluster } from '../../src/testing/test-cluster.ts';
import { accessibilityFaults, withoutBrowser, openPage, startBrowser } from './browser.ts';
import { runCommand } from './run-command.ts';

const picture = fileURLToPath(new URL('../../docs/images/playground.png', import.meta.url));
/** A generous ceiling, which only a dependency that is bundled by mistake would reach. */
const gzipBytesMax = 1_000_000;
const types: Readonly<Record<string, string>> = {
  html: 'text/html; charset=utf-8',
  js: 'text/javascript',
  css: 'text/css',
  svg: 'image/svg+xml',
  txt: 'text/plain',
};

/** What `npm run build:site` writes, in a checkout whose remote is public. */
async function buildSite(): Promise<Map<string, Uint8Array>> {
  const site = mkdtempSync(path.join(tmpdir(), 'mini-dynamo-site-'));
  const remote = {
    GIT_CONFIG_COUNT: '1',
    GIT_CONFIG_KEY_0: 'remote.origin.url',
    GIT_CONFIG_VALUE_0: 'git@example.org:some/store.git',
  };
  try {
    await promisify(execFile)('npm', ['run', 'build:site', '--', site], {
      env: { ...process.env, ...remote },
    });
    return new Map(readdirSync(site).map((name) => [name, readFileSync(path.join(site, name))]));
  } finally {
    rmSync(site, { recursive: true });
  }
}

describe('the playground', { skip: withoutBrowser() }, () => {
  let cluster: TestCluster;
  let browser: Browser;
  let page: Page;
  let files: Map<string, Uint8Array>;
  let server: Server;
  /** The folder below a path of another server. */
  let folder = '';
  const requested = new Set<string>();
  const complaints: string[] = [];

  before(async () => {
    server = createServer((request, response) => {
      const name = /^\/some\/where\/([\w.]*)$/.exec(request.url ?? '')?.[1];
      const file = files.get(name === '' ? 'index.html' : (name ?? ''));
      const type = types[name?.split('.').at(-1) ?? ''] ?? types['html'] ?? '';
      response.writeHead(file === undefined ? 404 : 200, { 'Content-Type': type }).end(file);
    });
    await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
    folder = `http://127.0.0.1:${(server.address() as AddressInfo).port}/some/where/`;
    // One after the other, so that `after` stops the earlier ones if a later one fails.
    files = await buildSite();
    cluster = await startCluster({ nodes: 1 });
    browser = await startBrowser();
    page = await openPage(browser, { viewport: { width: 1000, height: 900 } });
    page.on('request', (request) => requested.add(new URL(request.url()).origin));
    page.on('pageerror', (error) => complaints.push(String(error)));
    page.on('console', (message) => message.type() === 'error' && complaints.push(message.text()));
  });
  after(async () => {
    await browser?.close();
    await cluster?.close();
    server?.close();
  });

  const says = (text: string | RegExp): Promise<void> =>
    page.locator('#remarks', { hasText: text }).waitFor();
  const press = (name: string): Promise<void> => page.getByRole('button', { name, exact: true }).click();
  const stepsTaken = (): Promise<string[]> => page.locator('#steps li:not(.later) code').allTextContents();
  const hash = async (): Promise<string> => (await page.locator('#hash').textContent()) ?? '';
  /** The hash that a terminal gets. */
  const terminalHash = async (link: string): Promise<string> => {
    const { stdout, stderr } = await runCommand(['simulate', '--story', link]);
    return /^Trace hash: ([0-9a-f]{16})$/m.exec(stdout)?.[1] ?? stderr;
  };
  const begin = async (fragment: string): Promise<void> => {
    await page.goto('about:blank');
    await page.goto(`${cluster.url('n1')}/ui/playground${fragment}`);
    await page.locator('#steps li').first().waitFor();
    await page.locator('#nodes tr').or(page.locator('#remarks.alarm')).first().waitFor();
    await page.locator('#speed').selectOption('at once');
  };
  const isSplit = (): Promise<void> => page.locator('#ring .cut').nth(1).waitFor({ state: 'attached' });
  /** Goes by keyboard to the element with this name. */
  const tabTo = async (name: string, on = page): Promise<void> => {
    for (let presses = 0; presses < 40; presses++) {
      await on.keyboard.press('Tab');
      const focused = 'document.activeElement.ariaLabel ?? document.activeElement.textContent';
      if ((await on.evaluate<string>(focused)).trim() === name) return;
    }
    assert.fail(`no way to ${name} by keyboard`);
  };

  test('a lesson is played to its end, and a terminal gets the same trace hash', async () => {
    await page.goto(`${cluster.url('n1')}/ui`);
    await page.getByRole('link', { name: 'Playground' }).click();
    await page.getByRole('link', { name: 'Console of this node' }).click();
    await page.locator('.nodes').waitFor();

    await begin('#seed=7&story=partition');
    if (process.env['PLAYGROUND_PICTURE'] !== undefined) {
      for (let step = 1; step <= 9; step++) {
        await press('Step');
        await page
          .locator('#steps li:not(.later)')
          .nth(step + 1)
          .waitFor();
      }
      await page.screenshot({ path: picture, clip: { x: 0, y: 0, width: 1000, height: 870 } });
    }
    await press('Play');
    await says('That was the lesson.');
    const story = readFileSync(new URL('../../src/sim/stories/partition.story', import.meta.url), 'utf8');
    const commands = story.split('\n').filter((line) => /^\w/.test(line));
    assert.deepEqual(await stepsTaken(), commands);
    assert.equal(await page.locator('#steps .answer').last().textContent(), 'none');
    const command = "npx mini-dynamo simulate --story '#seed=7&story=partition'";
    assert.equal(await page.locator('#terminal').textContent(), command);
    assert.equal(await hash(), await terminalHash('#seed=7&story=partition'));
  });

  test('the lesson on sloppy quorums promises no read, and shows one that misses a write', async () => {
    await begin('#seed=7&story=sloppy-quorum');
    await press('Play');
    await says('That was the lesson.');
    const steps = await page.locator('#steps').innerText();
    assert.match(
      steps,
      /put n1 cart\/1 pears\s+stored[^\n]*\s+[^\n]*may miss the write.*?get n3 cart\/1\s+apples/s,
    );
    assert.doesNotMatch(steps, /rely on/);
  });

  test('a lesson teaches read repair, and a link never outlasts its run', async () => {
    await begin('#seed=7&steps=cluster+3+n=3+r=2+w=2;put+n1+a+b&hash=0123456789abcdef');
    await page.locator('#seed').fill('8');
    await page.locator('#seed').blur();
    await page.waitForURL(/playground\/$/);
    await press('Play');
    await says('That was the lesson.');
    await page.locator('#lesson').selectOption('read-repair');
    await page.waitForURL(/#seed=8&story=read-repair$/);
    await page.locator('#title', { hasText: 'Read repair' }).waitFor();
  });

  test('nodes are killed and the network is split by mouse', async () => {
    await begin('#story=three-nodes');
    await page.getByRole('button', { name: 'Kill n3' }).waitFor();
    const ring = await page.locator('#ring').boundingBox();
    assert.ok(ring !== null);
    // Between n1 at the top and the other two.
    const y = ring.y + ring.height / 2;
    await page.mouse.move(ring.x + 30, y);
    await page.mouse.down();
    await page.mouse.move(ring.x + ring.width - 30, y, { steps: 3 });
    await page.mouse.up();
    await isSplit();
    // Nodes are drawn again while time passes, so the click goes to the place of n3 and not to one of its drawings.
    const {
      x,
      y: top,
      width,
      height,
    } = await page.evaluate<Record<'x' | 'y' | 'width' | 'height', number>>(
      `document.querySelector('#ring [data-node=n3] circle').getBoundingClientRect().toJSON()`,
    );
    await page.mouse.click(x + width / 2, top + height / 2);
    await page.getByRole('button', { name: 'Start n3' }).waitFor();
    const steps = (await stepsTaken()).filter((step) => !step.startsWith('sleep'));
    assert.deepEqual(steps, ['cluster 3 n=3 r=2 w=2 strict', 'partition n1 | n2 n3', 'kill n3']);
  });

  test('the same works by keyboard, and a shared link reproduces the run', async () => {
    await begin('#story=three-nodes&seed=11');
    await page.getByRole('button', { name: 'Kill n3' }).waitFor();
    await tabTo('Split off n2');
    await page.keyboard.press('Space');
    await tabTo('Split the network');
    await page.keyboard.press('Enter');
    await isSplit();
    await page.locator('#value').fill('<b>two</b> "apples" & it\'s');
    await page.locator('#value').press('Enter');
    await page.locator('.answer', { hasText: 'stored' }).waitFor();
    await page.locator('#lesson').focus();
    await tabTo('Kill n3');
    await page.keyboard.press('Enter');
    await page.getByRole('button', { name: 'Start n3' }).waitFor();
    await press('Heal the network');
    await press('Copy the link');
    await page.locator('#shared', { hasText: 'link' }).waitFor();
    const { hash: link } = new URL(page.url());
    const shared = link.slice(-16);
    assert.equal(await terminalHash(link), shared);

    await page.goto(folder + link);
    await page.getByRole('heading', { name: 'A shared run' }).waitFor();
    await page.locator('#speed').selectOption('at once');
    await press('Play');
    await says('Its trace hash is the same');
    assert.equal(await hash(), shared);
    assert.equal(await page.locator('main b').count(), 0);
    assert.ok(!(await page.getByRole('link', { name: 'Console' }).isVisible()));
  });

  test('the lesson "Hinted handoff" works on a phone, from a static site and by keyboard, and its summary stays visible', async () => {
    const phone = await openPage(browser, { viewport: { width: 390, height: 800 } });
    phone.on('pageerror', (error) => complaints.push(String(error)));
    await phone.goto(folder);
    assert.match(await phone.title(), /^mini-dynamo playground: /);
    assert.match(
      (await phone.locator('meta[name=description]').getAttribute('content')) ?? '',
      /hinted handoff/,
    );
    const readme = phone.getByRole('link', { name: 'README' });
    assert.equal(await readme.getAttribute('href'), 'https://example.org/some/store#readme');

    const idea =
      'While an owner is down, another node keeps its writes as hints, and delivers them once it is back.';
    /** The sentence is there, and nothing covers it. */
    const assertInSight = async (): Promise<void> => {
      assert.equal(await phone.locator('#idea').textContent(), idea);
      const corners = `(() => {
        const idea = document.getElementById('idea');
        const { left, top, bottom } = idea.getBoundingClientRect();
        return [top + 3, bottom - 3].every((y) => document.elementFromPoint(left + 3, y) === idea);
      })()`;
      assert.ok(await phone.evaluate<boolean>(corners));
    };
    await phone.locator('#steps li').first().waitFor();
    await phone.keyboard.press('Tab');
    await phone.keyboard.press('Tab');
    await phone.keyboard.type('2');
    await phone.getByRole('heading', { name: 'Hinted handoff' }).waitFor();
    await tabTo('Step', phone);
    for (const said of ['Two of three owners', 'n3 dies', '1 second passes', 'A client asks n1']) {
      await phone.locator('#remarks', { hasText: said }).waitFor();
      await assertInSight();
      await phone.keyboard.press('Enter');
    }
    await tabTo('Speed', phone);
    await phone.keyboard.type('a');
    await phone.keyboard.press('Shift+Tab');
    await phone.keyboard.press('Shift+Tab');
    await phone.keyboard.press('Shift+Tab');
    await phone.keyboard.press('Enter');
    await phone.locator('#remarks', { hasText: 'That was the lesson.' }).waitFor();
    await tabTo('Copy the link', phone);
    await assertInSight();
    assert.equal(await phone.evaluate('document.documentElement.scrollWidth'), 390);
    assert.deepEqual(await accessibilityFaults(phone), []);
    await phone.close();
  });

  test('two buyers want one apple, the votes of its replicas are drawn, and an unknown word is refused', async () => {
    await begin('#story=two-buyers');
    await page.getByRole('heading', { name: 'Two buyers, one apple' }).waitFor();
    // A vote shows for a moment only, so the page notes that it was there.
    await page.evaluate(`new MutationObserver(() => {
      if (document.querySelector('#ring .ballot.vote')) document.body.dataset.voted = '';
    }).observe(document.getElementById('ring'), { childList: true })`);
    await page.locator('#command').fill('add n1 stock/pears 1');
    await page.locator('#speed').selectOption('fast');
    await page.locator('#command').press('Enter');
    await page.locator('body[data-voted]').waitFor();
    await page.locator('#speed').selectOption('at once');
    await page.locator('#steps .answer').first().waitFor();
    await page.locator('#command').fill('put n1 stock 1 ifabsent');
    await page.locator('#command').press('Enter');
    await says('This step is not possible.');

    await begin('#story=two-buyers');
    await press('Play');
    await says('That was the lesson.');
    await page.locator('#steps .answer', { hasText: /refused: (ada|linus) holds the lock/ }).waitFor();
  });

  test('a corrupt link is refused with its reason, and the page continues', async () => {
    await begin('#seed=7&steps=cluster+3+n=3;put');
    await says('This link is invalid: it is truncated.');
    await begin('#seed=7&steps=cluster+1000000+n=3+r=2+w=2;put+n1+a+b&hash=0123456789abcdef');
    await says('the number of nodes must be an integer from 1 to 9');
    await page.locator('#lesson').selectOption('write-and-read');
    await page.getByRole('heading', { name: 'Quorums' }).waitFor();
    await press('Play');
    await says('That was the lesson.');
  });

  test('the page is accessible, in the light and in the dark, and fits a phone', async () => {
    await page.goto(`${cluster.url('n1')}/ui/playground/#story=owner-down`);
    await page.locator('#nodes tr').first().waitFor();
    for (const [colorScheme, width] of [
      ['light', 1000],
      ['dark', 390],
    ] as const) {
      await page.emulateMedia({ colorScheme });
      await page.setViewportSize({ width, height: 800 });
      assert.equal(await page.evaluate('document.documentElement.scrollWidth'), width);
      assert.deepEqual(await accessibilityFaults(page), [], colorScheme);
    }
  });

  test('the page contacts only its server, breaks no policy, and is small', () => {
    assert.deepEqual([...requested].sort(), [cluster.url('n1'), new URL(folder).origin].sort());
    assert.deepEqual(complaints, []);
    const bytes = [...files.values()].reduce((sum, file) => sum + gzipSync(file).length, 0);
    assert.ok(bytes < gzipBytesMax, `${bytes} bytes`);
  });
});
