/** The cross-origin guard against pages in real browsers that imitate the `fetch` of Node and Deno (`run-browsers.ts`). */

import assert from 'node:assert/strict';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';

import { findProgram, firefoxes } from '../../../scripts/test/environment.mjs';
import { missing } from '../../support/skips.ts';
import { browserProgram, withoutBrowser } from '../browser.ts';
import { runProgram, withoutPrivateNetwork } from './private-network.ts';
import type { BrowserReport } from './run-browsers.ts';

const firefox = firefoxes.map(findProgram).find((path) => path !== undefined) ?? '';
const skip = withoutPrivateNetwork() || withoutBrowser() || (firefox === '' && missing('firefox-esr'));

const browsers = [
  { name: 'Firefox', command: [firefox, '--headless', '--no-remote', '--profile', '.'], setsUserAgent: true },
  {
    name: 'Chromium',
    // Without a debugging port, a headless Chromium exits once the page has loaded.
    command: [browserProgram, '--headless', '--no-sandbox', '--user-data-dir=.', '--remote-debugging-port=0'],
    setsUserAgent: false,
  },
];

test('a page cannot pass for a program', { skip }, async (t) => {
  const folder = await mkdtemp(join(tmpdir(), 'mini-dynamo-browsers-'));
  t.after(() => rm(folder, { recursive: true, force: true }));
  const reports = await runProgram<readonly BrowserReport[]>(
    join(import.meta.dirname, 'run-browsers.ts'),
    folder,
    browsers.map(({ command }) => command),
  );

  for (const [index, { name, setsUserAgent }] of browsers.entries()) {
    const report = reports[index];
    assert.ok(report !== undefined);
    const { statuses, reboundRequests, foreignRequests, plantedStatuses } = report;

    await t.test(`in ${name}, a loopback-only node refuses every request after DNS rebinding`, () => {
      assert.deepEqual(
        statuses,
        Array.from({ length: 30 }, () => 403),
      );
      const looksLikeNode = (request: string): boolean =>
        request.includes('user-agent: node\r\n') &&
        request.includes('accept-language: *\r\n') &&
        !/^(?:origin|referer|sec-[\w-]+):/m.test(request);
      if (setsUserAgent) assert.ok(reboundRequests.some(looksLikeNode), reboundRequests.join(''));
    });
    await t.test(`in ${name}, no page writes a key`, () => {
      assert.ok(foreignRequests.some((request) => request.startsWith('get /redis/set/planted/1 ')));
      assert.deepEqual(plantedStatuses, [404, 404], foreignRequests.join(''));
    });
  }
});
