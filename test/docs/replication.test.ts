/** On each page that explains replication by an example, the commands form one story, and print what the page shows. */

import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { test } from 'node:test';

import { inMacrotask } from '../../src/sim/kernel/drain.ts';
import { runStory } from '../../src/sim/stories/play-story.ts';

async function assertStoryPlays(name: string): Promise<void> {
  const page = readFileSync(new URL(`../../docs/internals/${name}`, import.meta.url), 'utf8');
  const story = Array.from(page.matchAll(/^```text\n([^]*?)^```/gm), ([, block]) => block).join('');
  assert.match(story, /^cluster /);
  assert.equal((await inMacrotask(() => runStory(story))).text, story);
}

test('the key of the replication page is written, hinted and repaired as the page shows', () =>
  assertStoryPlays('replication.md'));

test('a replica on an old disk drops a deleted key as the page on rebuilds shows [slow]', () =>
  assertStoryPlays('clocks-and-rebuilds.md'));
