/** The console on real nodes as they are deployed: in two regions, and behind TLS and the proxy. In a real browser. */

import assert from 'node:assert/strict';
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, before, describe, test, type TestContext } from 'node:test';
import type { Browser } from 'playwright-core';
import { connect } from '../../src/client/node-entry.ts';
import { formatAddress } from '../../src/program/address.ts';
import { findFreePorts } from '../../src/server/local-cluster/free-ports.ts';
import { withoutLinux, withoutProgram } from '../support/skips.ts';
import { eventually, until } from '../support/wait.ts';
import { openPage, startBrowser, withoutBrowser } from './browser.ts';
import { ConsoleSteps } from './console-steps.ts';
import { Haproxy } from './failover/init-proxy.ts';
import { runCommand } from './run-command.ts';
import { ServeProcess } from './serve-process.ts';
import { linkRegions, runCli, startRegion } from './small-region.ts';

describe('the console in a deployment', { skip: withoutBrowser() }, () => {
  let browser: Browser;
  before(async () => (browser = await startBrowser()));
  after(() => browser?.close());

  async function visit(t: TestContext, url: string): Promise<ConsoleSteps> {
    // The browser does not have the cluster's CA.
    const user = new ConsoleSteps(
      await openPage(browser, { viewport: { width: 1280, height: 900 }, ignoreHTTPSErrors: true }),
    );
    t.after(() => user.page.close());
    await user.page.goto(url);
    return user;
  }

  /** Edits a key whose value is `old`, while `writeTheirs` writes it too. */
  async function editWithConflict(
    user: ConsoleSteps,
    writeTheirs: () => Promise<unknown>,
    read: () => Promise<unknown>,
  ): Promise<void> {
    await user.shows(user.page.locator('#value'), 'old');
    await user.page.locator('#value').fill('mine');
    await writeTheirs();
    for (let count = 0; count < 2; count++) {
      await user.page.keyboard.press('Control+s');
      await user.says('.save', 'Another client saved a different value');
      await user.pause();
    }
    assert.equal(await read(), 'theirs');
    await user.save();
    assert.equal(await read(), 'mine');
  }

  test("an active-active key is compared with the other region's write, keeps its expiry, and holds no collection", async (t) => {
    const [eu, us] = [await startRegion('e1'), await startRegion('u1')];
    t.after(() => Promise.all([eu.remove(), us.remove()]));
    await Promise.all([eu.start(), us.start()]);
    await linkRegions(eu, us);
    await until(
      async () => !(await runCli(eu, 'settings', '--home', 'session:=any')).startsWith('exit code'),
    );
    const [euUrl, usUrl] = [eu.node('e1'), us.node('u1')].map(
      ({ address }) => `http://${formatAddress(address)}`,
    );
    const get = (url = usUrl): Promise<Response> => fetch(`${url}/kv/session:1`);
    const read = async (): Promise<string> => await (await get()).text();
    const writeInEu = async (body: string): Promise<void> => {
      await until(async () => (await fetch(`${euUrl}/kv/session:1`, { method: 'PUT', body })).ok);
      await until(async () => (await read()) === body);
    };
    await writeInEu('old');
    const user = await visit(t, `${usUrl}/ui#key=session:1`);
    await editWithConflict(user, () => writeInEu('theirs'), read);

    await user.field('Expires').fill('1 h');
    await user.button('Set').click();
    await user.says('.expiry .faint', /\d/);
    const expiry = (await get()).headers.get('x-expires-at');
    await user.page.locator('#value').fill('later');
    await user.save();
    await until(async () => (await (await get(euUrl)).text()) === 'later');
    assert.equal((await get(euUrl)).headers.get('x-expires-at'), expiry ?? 'an expiry');

    await user.open('session:set');
    await user.page.getByLabel('New key type').selectOption('set');
    await user.button('Add member').click();
    await user.page.keyboard.type('a');
    await user.save(/active-active/);
    assert.doesNotMatch(await user.page.locator('.save').innerText(), /NO_HOME/);
  });

  test(
    'behind TLS and the proxy, a user logs in, edits, and is told of a gap in the messages',
    { skip: withoutLinux || withoutProgram('haproxy') },
    async (t) => {
      const folder = mkdtempSync(join(tmpdir(), 'console-'));
      const readText = (path: string): string => readFileSync(join(folder, path), 'utf8').trim();
      const [proxyPort = 0, ...ports] = await findFreePorts(4);
      const init = await runCommand([
        'init',
        folder,
        ...ports.map((port, at) => `n${at + 1}=127.0.0.1:${port}`),
      ]);
      assert.equal(init.code, 0, init.stderr);
      const nodes = new Map<string, ServeProcess>();
      for (const id of ['n1', 'n2', 'n3']) {
        nodes.set(
          id,
          new ServeProcess(['serve', '--id', id, '--config', 'nodes.json'], { cwd: join(folder, id) }),
        );
      }
      const proxy = new Haproxy({ clusterFolder: folder, caPath: join(folder, 'ca.crt'), port: proxyPort });
      t.after(async () => {
        await Promise.all([proxy.program.end(), ...nodes.values().map((node) => node.end('SIGKILL'))]);
        rmSync(folder, { recursive: true, force: true });
      });
      await proxy.waitForMaster();
      const token = readText('app.token');
      const db = connect(`https://127.0.0.1:${ports[2]}`, {
        ca: readText('ca.crt'),
        user: 'app',
        password: token,
        routeToReplicas: false,
      });
      const read = async (): Promise<unknown> => (await db.get('cart'))?.value;

      const [direct, proxied] = [
        await visit(t, `https://127.0.0.1:${ports[0]}/ui#key=cart`),
        await visit(t, `http://127.0.0.1:${proxyPort}/ui#key=cart`),
      ];
      for (const user of [direct, proxied]) {
        await eventually(() => db.put('cart', 'old'));
        await user.field('Password or token').fill(token);
        await user.page.keyboard.press('Enter');
        await editWithConflict(user, () => db.put('cart', 'theirs'), read);
        await user.page.locator('#tab-messages').click();
        await user.says('#panel [role=status]', /^Listening to \*\. $/);
        await db.publish('news', 'first');
        await user.says('#panel td', 'first');
      }

      nodes.get('n1')?.child.kill('SIGSTOP');
      await direct.says('#panel [role=status]', /^Not listening to \*: the node is silent/);
      nodes.get('n1')?.child.kill('SIGCONT');
      await direct.says('#panel [role=status]', /^Listening to \*\. Messages before .* may be missing/);

      await proxied.button('Log out').click();
      await proxied.says('.login', 'Log in');
      assert.doesNotMatch(proxied.page.url(), /cart/);
    },
  );
});
