import assert from 'node:assert/strict';
import { test } from 'node:test';
import { gzipSync } from 'node:zlib';
import { startHarness } from '../../../test/support/frontends/test-harness.ts';

const folder = new URL('../../../console/', import.meta.url);
const browser = { Accept: 'text/html,application/xhtml+xml,*/*;q=0.8', 'Accept-Language': 'en' };

test('a browser is redirected to the console, and other clients are not', async (t) => {
  const { request } = await startHarness(t);
  const sent = await request('GET', '/', { headers: browser });
  assert.deepEqual([sent.status, sent.headers['location']], [302, 'ui']);
  assert.equal((await request('GET', '/ui/', { headers: browser })).headers['location'], '../ui');
  for (const headers of [{}, { Accept: '*/*' }]) {
    const reply = await request('GET', '/', { headers });
    assert.deepEqual([reply.status, String(reply.body)], [404, 'not found; keys are under /kv/\n']);
  }
});

test('the console is served whole, within 85 KB, and allows no code but its own', async (t) => {
  const { request } = await startHarness(t, { hostNames: [] });
  // A link on another page leads here too.
  const headers = { ...browser, 'Sec-Fetch-Site': 'cross-site' };
  const page = await request('GET', '/ui', { headers });
  assert.equal(page.headers['content-type'], 'text/html; charset=utf-8');
  assert.match(page.headers['content-security-policy'] ?? '', /default-src 'none'.*frame-ancestors 'none'/);
  assert.doesNotMatch(String(page.body), /<script>|<style|style=| on\w+=/);
  let bytes = gzipSync(page.body).length;
  const parts = Array.from(String(page.body).matchAll(/"ui\/([\w.]+)"/g), ([, name = '']) => name);
  for (const name of parts) {
    const reply = await request('GET', `/ui/${name}`, { headers });
    assert.equal(reply.status, 200, name);
    bytes += gzipSync(reply.body).length;
  }
  assert.ok(parts.length === 3 && bytes < 85_000, `${bytes} bytes`);
  assert.equal((await request('GET', '/ui/console.tsx')).status, 404);
});

test('the playground is served beside the console, under the same policy [slow]', async (t) => {
  const { request } = await startHarness(t, { hostNames: [] });
  const sent = await request('GET', '/ui/playground', { headers: browser });
  assert.deepEqual([sent.status, sent.headers['location']], [302, 'playground/']);
  const page = await request('GET', '/ui/playground/', { headers: browser });
  const parts = Array.from(String(page.body).matchAll(/(?:href|src)="(\w+\.\w+)"/g), ([, name = '']) => name);
  // The README is there too, but a checkout with a public remote links to the remote.
  assert.deepEqual(parts.slice(0, 3), ['icon.svg', 'playground.css', 'playground.js']);
  for (const name of ['', ...parts, 'worker.js', 'README.txt']) {
    const { status, headers } = await request('GET', `/ui/playground/${name}`);
    assert.equal(status, 200, name);
    assert.match(headers['content-security-policy'] ?? '', /default-src 'none'.*frame-ancestors 'none'/);
  }
});

test('the name of each key leads to its path', async () => {
  const { toName, toKeyPath } = (await import(String(new URL('key-names.ts', folder)))) as {
    readonly toName: (entry: { readonly key?: string; readonly key_base64?: string }) => string;
    readonly toKeyPath: (name: string) => string;
  };
  for (const key of ['cart/1', 'a\nb', 'a\r', 'ab', ' ü ', 'base64:YQ=='])
    assert.equal(decodeURIComponent(toKeyPath(toName({ key }))), `kv/${key}`);
  assert.equal(toKeyPath(toName({ key_base64: '/w==' })), 'kv/%ff');
});
