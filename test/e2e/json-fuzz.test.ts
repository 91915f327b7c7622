/** No request exhausts the heap of a node. `json-fuzz.ts` runs other seeds. */

import assert from 'node:assert/strict';
import { test } from 'node:test';

import { fuzzJsonRoutes, withSmallHeap } from './json-fuzz.ts';

test('a node with a small heap survives fuzzed JSON, huge replies and many watches', () =>
  withSmallHeap(async (url) => {
    const statuses = await fuzzJsonRoutes(url, 1, 6);
    assert.deepEqual(
      [200, 400, 413].filter((status) => !statuses.has(status)),
      [],
    );

    const post = (path: string, body: string | Uint8Array): Promise<Response> =>
      fetch(url + path, { method: 'POST', body });
    const pings = await post('/redis/pipeline', `[${'["PING"],'.repeat(49_999)}["PING"]]`);
    assert.equal(((await pings.json()) as unknown[]).length, 50_000);
    const many = Array.from({ length: 100_000 }, (_, at) => at);
    assert.match(
      await (await post('/redis', JSON.stringify(['SUNION', ...many]))).text(),
      /at most 10000 keys/,
    );
    const helps = JSON.stringify(Array.from({ length: 5_000 }, () => ['COMMAND']));
    assert.match(await (await post('/redis/multi-exec', helps)).text(), /at most 64 server-wide commands/);
    // JSON takes six characters for each of these bytes.
    const echo = await post('/redis/echo', Buffer.alloc(24 << 20, 1));
    let bytes = 0;
    for await (const chunk of echo.body ?? []) bytes += (chunk as Uint8Array).length;
    assert.equal(bytes, 6 * (24 << 20) + '{"result":""}'.length);

    const watches: Response[] = [];
    while (watches.at(-1)?.ok !== false) {
      const keys = Array.from({ length: 1_000 }, (_, at) => ({ key: `${watches.length}/${at}` }));
      watches.push(await post('/keys/watch', JSON.stringify({ keys })));
    }
    assert.equal(watches.at(-1)?.status, 503);
    await Promise.all(watches.map(async ({ body }) => await body?.cancel()));
  }));
