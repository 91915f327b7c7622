/** Pages of other origins in a real browser: one that the node does not know, and one that `allowedOrigins` names. */

import assert from 'node:assert/strict';
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { test } from 'node:test';
import { build } from 'esbuild';
import { chromium } from 'playwright-core';

import { startCluster } from '../../src/testing/test-cluster.ts';
import { browserProgram, openPage, withoutBrowser } from './browser.ts';
import { waitTimeoutMs } from './wait-timeout.ts';

test(
  'a cross-origin page changes no key, and a page of an allowed origin can use REST and the client library',
  { skip: withoutBrowser() },
  async (t) => {
    const pages = createServer((_, response) =>
      response.setHeader('Content-Type', 'text/html').end('<!doctype html>'),
    );
    await once(pages.listen(0, '127.0.0.1'), 'listening');
    t.after(() => void pages.close());
    const { port } = pages.address() as AddressInfo;
    const settings = { allowedOrigins: [`http://App.test:${port}/`], timing: { requestTimeoutMs: 60_000 } };
    await using cluster = await startCluster({ nodes: 1, settings });
    const url = cluster.url('n1');
    const args = ['--host-resolver-rules=MAP *.test 127.0.0.1, MAP * ~NOTFOUND, EXCLUDE 127.0.0.1'];
    await using browser = await chromium.launch({
      executablePath: browserProgram,
      timeout: waitTimeoutMs,
      args,
    });
    const page = await openPage(browser);

    await page.goto(`http://evil.test:${port}/`);
    // Under a name that is not the loopback's, a browser sends no `Sec-Fetch-Site` over plain HTTP.
    for (const node of [url, url.replace('127.0.0.1', 'node.test')]) {
      await page.evaluate(`(async () => {
      const target = '${node}/redis/set/planted/1?_token=any';
      await new Promise((resolve) => Object.assign(new Image(), { onerror: resolve, src: target }));
      for (const method of ['GET', 'HEAD', 'POST']) await fetch(target, { method, mode: 'no-cors' }).catch(() => {});
      await fetch(target, { headers: { Authorization: 'Bearer any' } }).catch(() => {});
      const body = JSON.stringify({ method: 'PUT', requests: [{ path: '/kv/planted', value: '1' }] });
      await fetch('${node}/keys/batch', { method: 'POST', mode: 'no-cors', body }).catch(() => {});
    })()`);
    }
    // A prefetch looks like a typed address.
    assert.equal((await page.goto(`${url}/redis/set/planted/1`))?.status(), 403);
    assert.equal(await cluster.client().get('planted'), undefined);

    await page.goto(`http://app.test:${port}/`);
    const headers = { Authorization: 'Bearer any', 'Content-Type': 'application/json' };
    const request = JSON.stringify({ method: 'POST', headers, body: '["INCR","visits"]' });
    const answer = await page.evaluate(
      `fetch('${url}/redis', ${request}).then(async (answer) => [await answer.json(), answer.headers.has('Upstash-Sync-Token')])`,
    );
    assert.deepEqual(answer, [{ result: 1 }, true]);

    const entryPoints = [`${import.meta.dirname}/../../src/client/client.ts`];
    const { outputFiles } = await build({ entryPoints, bundle: true, globalName: 'library', write: false });
    await page.addScriptTag({ content: outputFiles[0]?.text ?? '' });
    const batch = page.waitForResponse((response) => response.url() === `${url}/keys/batch` && response.ok());
    const values = await page.evaluate(`(async () => {
      const db = library.connect('${url}', { timeoutMs: ${waitTimeoutMs} });
      const keys = Array.from({ length: 80 }, (_, index) => 'k' + index);
      await Promise.all(keys.slice(0, 70).map((key) => db.put(key, 'a')));
      await db.putMany(keys.slice(70).map((key) => [key, 'b']));
      return (await db.getMany(keys)).map(({ result }) => result.value).join('');
    })()`);
    assert.equal(values, 'a'.repeat(70) + 'b'.repeat(10));
    await batch;
  },
);
