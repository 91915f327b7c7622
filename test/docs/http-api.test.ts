import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { test } from 'node:test';
import { startHarness } from '../support/frontends/test-harness.ts';

test('docs/reference/http-api.md names every route but the files of the console', async (context) => {
  const page = readFileSync(new URL('../../docs/reference/http-api.md', import.meta.url), 'utf8');
  const { frontend } = await startHarness(context);
  const paths = new Set(frontend.routes.map(({ name }) => name.replace(/^\w+ /, '')));
  const unnamed = [...paths].filter((path) => !path.startsWith('/ui/') && !page.includes(`${path}\``));
  assert.deepEqual(
    unnamed.filter((path) => !page.includes(`${path}?`)),
    [],
  );
});
