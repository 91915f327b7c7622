/** The commands in docs/internals/replication.md form one story, and print what the page shows. */

import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { test } from 'node:test';

import { inMacrotask } from '../../src/sim/kernel/drain.ts';
import { runStory } from '../../src/sim/stories/play-story.ts';

const page = readFileSync(new URL('../../docs/internals/replication.md', import.meta.url), 'utf8');
const story = Array.from(page.matchAll(/^```text\n([^]*?)^```/gm), ([, block]) => block).join('');

test('the key of the replication page is written, hinted and repaired as the page shows', async () => {
  assert.match(story, /^cluster /);
  assert.equal((await inMacrotask(() => runStory(story))).text, story);
});
