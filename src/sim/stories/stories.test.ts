/**
 * Golden stories: each script in this folder runs in the simulator and must give the recorded text. `npm
 * run stories:update` records them again; review the difference like code.
 */

import assert from 'node:assert/strict';
import { readdirSync, readFileSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { test } from 'node:test';
import { inMacrotask } from '../kernel/drain.ts';
import { runStory } from './play-story.ts';

const folder = import.meta.dirname;
const isUpdate = process.argv.includes('--update');
const stories = readdirSync(folder)
  .filter((name) => name.endsWith('.story'))
  .sort();

for (const name of stories) {
  const file = path.join(folder, name);
  const text = readFileSync(file, 'utf8');
  const title = text.slice(2, text.indexOf('\n'));
  test(title, async () => {
    const { text: actual } = await inMacrotask(() => runStory(text));
    if (isUpdate) writeFileSync(file, actual);
    else assert.equal(actual, text, `${name} tells something else now; npm run stories:update shows what`);
  });
}

test('a story fails if it has an unknown command, or if its recorded output differs', async () => {
  await assert.rejects(
    inMacrotask(() => runStory('cluster 3 n=3 r=2 w=2\nfly n1\n')),
    /"fly n1": there is no such command/,
  );
  const wrong = 'cluster 3 n=3 r=2 w=2\nput n1 a b w=3\n    lost\nheld a\n';
  assert.equal(
    (await inMacrotask(() => runStory(wrong))).text,
    'cluster 3 n=3 r=2 w=2\nput n1 a b w=3\n    stored\nheld a\n    n1: b\n    n2: b\n    n3: b\n',
  );
});
