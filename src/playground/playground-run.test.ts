import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { test } from 'node:test';
import { setImmediate as turn } from 'node:timers/promises';
import { inMacrotask } from '../sim/kernel/drain.ts';
import { runStory } from '../sim/stories/play-story.ts';
import type { RunReport } from './run-report.ts';
import { PlaygroundRun } from './playground-run.ts';

/**
 * Runs the steps. Returns the reports by their steps, the last one for repeated steps, and the report of the last step as ''.
 */
async function watch(story: string, seed = 7): Promise<Map<string, RunReport>> {
  const run = new PlaygroundRun({ seed, nextMacrotask: turn });
  const reports = new Map<string, RunReport>();
  for (const step of story.split('\n').filter((line) => /^\w/.test(line))) {
    const report = await run.step(step);
    reports.set(step, report).set('', report);
  }
  return reports;
}

function captionsOf(report: RunReport | undefined): string {
  return report?.scenes.map(({ caption }) => caption).join(' ') ?? '';
}

test('watching a run does not change it, and shows hints, handoff and tombstones [slow]', async () => {
  const story = readFileSync(new URL('../sim/stories/delete.story', import.meta.url), 'utf8');
  const reports = await watch(story);
  const { traceHash } = await inMacrotask(() => runStory(story));
  assert.equal(reports.get('')?.traceHash, traceHash);

  const deleted = reports.get('delete n1 cart/1');
  assert.match(
    captionsOf(deleted),
    /^n1 asks n2 for .*n1 sends the write to n2\. .*n1 keeps a hint for n3\./,
  );
  assert.deepEqual(
    deleted?.nodes.map(({ state, copies, hints }) => [state, copies[0]?.value, copies[0]?.isNewest, hints]),
    [
      ['up', undefined, true, [{ target: 'n3', count: 1 }]],
      ['up', undefined, true, []],
      ['down', 'apples', false, []],
    ],
  );
  assert.match(
    captionsOf(reports.get('start n3')),
    /Hinted handoff: n1 delivers the stored write to n2 and n3\./,
  );
});

test('a partition, read repair and anti-entropy are shown', async () => {
  const story = readFileSync(new URL('../sim/stories/write-back.story', import.meta.url), 'utf8');
  const reports = await watch(story);
  assert.deepEqual(reports.get('partition n1 | n4 n5')?.brokenLinks, [
    ['n1', 'n4'],
    ['n1', 'n5'],
  ]);
  assert.match(captionsOf(reports.get('sleep 50ms')), /Messages from n1 to n4 and n5 are lost\./);
  assert.match(captionsOf(reports.get('get n3 cart/1')), /Read repair: n3 sends the newer version to n5\./);
  assert.match(
    captionsOf(reports.get('sleep 1s')),
    /Anti-entropy: n4 finds a difference and fetches versions from n5/,
  );
});

test('one of two buyers gets the last apple, by the votes of the replicas', async () => {
  const story = readFileSync(new URL('../sim/stories/two-buyers.story', import.meta.url), 'utf8');
  const reports = await watch(story);
  const flights = (step: string): readonly string[] =>
    reports.get(step)?.scenes.flatMap((scene) => scene.messages.map(({ purpose }) => purpose)) ?? [];
  const bought = reports.get('both cas n1 stock/apples 1 0 | cas n3 stock/apples 1 0');
  assert.equal(bought?.output.filter((line) => line.endsWith(': stored')).length, 1);
  assert.match(captionsOf(bought), /n3 asks n1 and n2 to vote for its update\..* votes for n3\./);
  assert.ok(!flights('both put n1 stock/apples 0 | put n3 stock/apples 0').includes('vote'));
});

test('a replica that holds an intent shows it by name, and not by its bytes', async () => {
  const steps = ['cluster 4 n=3 r=2 w=2 strict', 'intercept', 'transfer n1 alice bob 30', 'stabilize'];
  const { nodes = [] } = (await watch(steps.join('\n'))).get('') ?? {};
  assert.equal(nodes[0]?.copies.find(({ key }) => key === 'alice')?.value, 'intent');
});

test('a region has its own ring, and the link to it shows the replication lag [slow]', async () => {
  const steps = ['cluster 3 n=3 r=2 w=2', 'put n1 a 1', 'region us', 'partition n1 n2 n3 | us1 us2 us3'];
  const reports = await watch([...steps, 'put n1 a 2', 'sleep 3s', 'heal', 'sleep 10s'].join('\n'));
  assert.deepEqual(
    reports.get('region us')?.rings.map(({ region, nodes }) => [region, nodes.join()]),
    [
      ['eu', 'n1,n2,n3'],
      ['us', 'us1,us2,us3'],
    ],
  );
  const behindMs = (step: string): number =>
    Math.round((reports.get(step)?.remoteRegion?.lagMs ?? NaN) / 1_000);
  assert.deepEqual(['region us', 'sleep 3s', 'sleep 10s'].map(behindMs), [0, 3, 0]);
});

test('a client times out on a stalled node, which does not execute the requests later', async () => {
  const asked = ['put n2 a b', 'get n2 a', 'delete n2 a', 'held a', 'begin-put n2 a b'];
  const reports = await watch(
    `cluster 3 n=3 r=2 w=2\npause n2\n${asked.join('\n')}\nresume n2\nsleep 1s\nget n3 a`,
  );
  const answers = asked.map((step) => reports.get(step)?.output.find((line) => line.includes('n2')) ?? '');
  const none = 'no answer: n2 is paused';
  assert.deepEqual(answers, [none, none, none, 'n2: (paused)', '']);
  assert.deepEqual(reports.get('')?.output, ['nothing']);
});

test('an invalid request is refused with the reason', async () => {
  const reports = await watch('cluster 3 n=3 r=2 w=2\nput n1 a b w=9\nget n1 a r=9');
  assert.match(reports.get('put n1 a b w=9')?.output[0] ?? '', /^refused, BAD_REQUEST: .*1 to 3/);
  assert.match(reports.get('get n1 a r=9')?.output[0] ?? '', /^unavailable, BAD_REQUEST: .*1 to 3/);
});

test('a step that is not possible says why and changes nothing', async () => {
  const start = 'cluster 3 n=3 r=2 w=2\nkill n3\n';
  const wrong = {
    'put n3 a b': /n3 is down/,
    'put n9 a b': /there is no node n9/,
    'cluster 5 n=3 r=2 w=2': /there is a cluster already/,
    'sleep long': /long is not a duration like/,
    'fly n1': /there is no such command/,
    'put n1 a': /example: put n1 cart\/1 apples/,
    'partition n1 n2': /example: partition n1 \| n2/,
    kill: /example: kill n1$/,
    'put n1 a b ifabsent': /does not accept the argument ifabsent; usage: put n1 cart\/1 apples \[w=1\]/,
    'get n1 a w=1': /does not accept the argument w=1/,
    'get n1 a r=1 r=2': /does not accept the argument r=2/,
    'sleep 1s 2s': /does not accept the argument 2s/,
    'heal n1': /does not accept the argument n1/,
  };
  const reports = await watch(`${start}${Object.keys(wrong).join('\n')}\nput n1 a "two words"`);
  for (const [step, problem] of Object.entries(wrong)) assert.match(reports.get(step)?.error ?? '', problem);
  const last = reports.get('');
  assert.equal(last?.nodes[0]?.copies[0]?.value, 'two words');
  const without = await watch(`${start}put n1 a "two words"`);
  assert.equal(last.traceHash, without.get('')?.traceHash);

  for (const cluster of ['cluster 10 n=3 r=2 w=2', 'cluster 2 n=3 r=2 w=2', 'cluster 3 n=3 r=2']) {
    assert.match((await watch(cluster)).get(cluster)?.error ?? '', /must be an integer from 1 to/);
  }
});
