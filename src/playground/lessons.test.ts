import assert from 'node:assert/strict';
import { readdirSync, readFileSync } from 'node:fs';
import { test } from 'node:test';
import { explainOutput, explainStep } from './explain-step.ts';
import { lessons } from './lessons.ts';

const folder = new URL('../sim/stories/', import.meta.url);

test('every golden story is a lesson', () => {
  const stories = readdirSync(folder).filter((name) => name.endsWith('.story'));
  assert.deepEqual([...lessons.keys()].map((name) => `${name}.story`).toSorted(), stories.toSorted());
});

test('every step of every lesson is explained in a sentence', () => {
  for (const name of lessons.keys()) {
    const story = readFileSync(new URL(`${name}.story`, folder), 'utf8');
    for (const step of story.split('\n').filter((line) => /^\w/.test(line))) {
      const sentence = explainStep(step);
      assert.match(sentence, /^[\w “].*[.?]$/u);
      assert.doesNotMatch(sentence, /undefined|NaN/, step);
      assert.notEqual(sentence, step);
    }
  }
});

test('an explanation says what the answer means for the client', () => {
  assert.equal(
    explainStep('put n1 cart/1 "two apples" w=1'),
    'A client asks n1 to write “two apples” under “cart/1”, and waits for 1 copy on disk.',
  );
  assert.match(explainStep('cluster 5 n=3 r=2 w=2 strict'), /are strict/);
  assert.match(explainStep('cluster 5 n=3 r=2 w=2'), /are sloppy/);
  assert.match(
    explainOutput('put n1 a b', ['unknown, QUORUM_NOT_MET: 1 of 2 acknowledged'], []),
    /Only 1 of 2 nodes confirmed the write/,
  );
  assert.equal(explainOutput('get n1 a', ['no answer: n1 died'], []), '');
  assert.equal(explainOutput('get n1 a', [], []), '');
  assert.equal(explainOutput('get n1 a', ['n1 → n2: which version?'], []), '');
});

test('a write can be relied on only if no later read may miss it', () => {
  const explain = (put: string, ...earlier: readonly string[]): string =>
    explainOutput(put, ['stored'], earlier);
  const strict = 'cluster 3 n=3 r=2 w=2 strict';
  assert.match(explain('put n1 a w=1', strict), /can rely on it/);
  for (const explanation of [
    explain('put n1 a b w=1', strict),
    explain('put n1 a b w=3', 'cluster 5 n=3 r=2 w=2 sloppy'),
    explain('delete n1 a', 'cluster 5 n=3 r=2 w=2'),
    explain('put n1 a b', 'cluster 3 n=3 r=1 w=2 strict'),
    explain('put n1 a b', strict, 'region us'),
  ])
    assert.match(explanation, /^(?!.*rely).*may miss the write/);
});

test('an incomplete step has no explanation', () => {
  for (const step of ['constructor n1', 'put n1 a', 'kill', 'partition n1 n2 n3', 'partition n1 n2 |'])
    assert.equal(explainStep(step), step);
});
