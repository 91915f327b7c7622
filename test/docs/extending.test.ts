/** What docs/internals/extending.md adds is documented, permitted and served, in a copy of the sources. */

import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { promisify } from 'node:util';
import { MutatedTree, repository } from '../mutations/mutated-tree.ts';

const run = promisify(execFile);
/** `In [name](file), below `text`:`, and a block of code. */
const addition = /^In \[[^\]]+\]\(([^)]+)\), below `([^`\n]*)`:\n\n```\w+\n([^]*?)```$/gm;

/** Adds a block below the first line that has this text. */
function addBelow(file: string, line: string, block: string): void {
  const lines = readFileSync(file, 'utf8').split('\n');
  const index = lines.findIndex((text) => text.includes(line));
  assert.ok(index >= 0, `${file} has no line with ${line}`);
  writeFileSync(file, lines.toSpliced(index + 1, 0, block.trimEnd()).join('\n'));
}

test('a command and a route that are added as the page says are documented, permitted and served [slow]', async (context) => {
  const tree = new MutatedTree();
  context.after(() => tree.remove());
  const page = readFileSync(join(repository, 'docs/internals/extending.md'), 'utf8');
  const additions = [...page.matchAll(addition)];
  assert.equal(additions.length, page.split('\nIn [').length - 1, 'a block has another form');
  for (const [, file = '', line = '', block = ''] of additions) {
    addBelow(join(tree.root, 'docs/internals', file), line, block);
  }
  // A test that runs in another one would report to that.
  const { NODE_TEST_CONTEXT: _, ...env } = process.env;
  const node = (...words: readonly string[]): Promise<unknown> =>
    run(process.execPath, words, { cwd: tree.root, env });
  for (const [, file = ''] of page.matchAll(/^node (\S+) --update$/gm)) await node(file, '--update');
  // One process for all, since most of the time is to load what they test.
  const files = ['added-examples.ts', 'redis.test.ts'].map((file) => `test/docs/${file}`);
  await node('--test', '--test-isolation=none', ...files, 'src/http/openapi/openapi.test.ts');
});
