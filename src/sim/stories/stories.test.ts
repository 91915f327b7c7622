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
  if (isUpdate || !text.includes('\nintercept\n')) continue;
  test(`${name} records the same messages with other seeds [slow]`, async () => {
    for (let seed = 100; seed < 108; seed++)
      assert.equal((await inMacrotask(() => runStory(text, seed))).text, text, `with seed ${seed}`);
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

test('only a message that waits can be delivered or dropped', async () => {
  const play = (...commands: string[]): Promise<unknown> =>
    inMacrotask(() => runStory(['cluster 3 n=3 r=2 w=2', ...commands].join('\n')));
  await assert.rejects(play('deliver n1 n2'), /run intercept first/);
  await assert.rejects(
    play('intercept', 'put n1 a b', 'drop n1 n2', 'deliver n1 n2'),
    /"deliver n1 n2": no message from n1 to n2 waits/,
  );
  await assert.rejects(play('intercept', 'put n1 a b', 'kill n1', 'drop n1 n2'), /no message from n1 to n2/);
});

test('a replica that has missed a message stays stale until the interception ends, and no reply is lost', async () => {
  const story = `cluster 3 n=3 r=2 w=2
intercept
put n1 a b
    n1 → n2: write a = b at t1
    n1 → n3: write a = b at t1
drop n1 n3
sleep 1500ms
held a
    n1: b
    n2: -
    n3: -
release
    n1 → client: stored
sleep 5s
held a
    n1: b
    n2: b
    n3: b
`;
  assert.equal((await inMacrotask(() => runStory(story))).text, story);
});
