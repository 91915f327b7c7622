/** The examples of the client library's pages run as they stand there, each behind the first statements of client-library.md. */

import assert from 'node:assert/strict';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { test } from 'node:test';
import { pathToFileURL } from 'node:url';

import { startHarness } from '../support/frontends/test-harness.ts';
import { startRedisHarness } from '../support/redis/test-harness.ts';

const root = path.join(import.meta.dirname, '../..');
const pages = ['guides/client-library', 'reference/client-api', 'guides/data-modelling']
  .map((name) => readFileSync(path.join(root, `docs/${name}.md`), 'utf8'))
  .join('');
const examples = Array.from(pages.matchAll(/```ts\n([\s\S]*?)```/g), ([, code = '']) => code);
const library = pathToFileURL(path.join(root, 'src/client/client.ts')).href;
/** They go on until somebody ends them, or start nodes, which test/e2e/test-cluster.test.ts does. */
const notRun = /db\.watch|mini-dynamo\/testing/;

test('every example of the client library runs unmodified', async (t) => {
  const siblings = [{ prefix: 'notes/', redis: 'newest' }] as const;
  const { node, frontend } = await startRedisHarness(t, { groups: ['{}'], siblings });
  const { port } = await startHarness(t, { node, redis: frontend.gateway });
  const folder = mkdtempSync(path.join(tmpdir(), 'mini-dynamo-examples-'));
  t.after(() => rmSync(folder, { recursive: true }));
  const beginning = examples[0]?.split('\n').slice(0, 3).join('\n') ?? '';
  const run = examples.filter((code) => !notRun.test(code));
  assert.ok(run.length >= 9);
  for (const [index, code] of run.entries()) {
    const whole = index === 0 ? code : `${beginning}\n${code}`;
    const file = path.join(folder, `${index}.mts`);
    const here = whole.replaceAll("'mini-dynamo'", `'${library}'`);
    writeFileSync(file, here.replaceAll(/127\.0\.0\.1:900\d/g, `127.0.0.1:${port}`));
    await assert.doesNotReject(import(pathToFileURL(file).href), code);
  }
});
