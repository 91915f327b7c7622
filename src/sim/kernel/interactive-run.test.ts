import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { test } from 'node:test';
import { setImmediate as turn } from 'node:timers/promises';
import { runStory } from '../stories/play-story.ts';
import { StoryCluster } from '../stories/story-cluster.ts';
import { executeCommand } from '../stories/story-commands.ts';
import { parseStory, renderStory } from '../stories/story-script.ts';
import { inMacrotask } from './drain.ts';
import { InteractiveRun } from './interactive-run.ts';
import { runWorld } from './simulation.ts';
import { TraceLog } from './trace-log.ts';
import type { World } from './world.ts';

async function runPaced(text: string, seed: number): Promise<{ text: string; traceHash: string }> {
  const run = new InteractiveRun({ seed, nextMacrotask: turn, traceLog: new TraceLog(() => undefined) });
  const cluster = new StoryCluster(run.world);
  const lines = parseStory(text);
  const outputs: (readonly string[])[] = [];
  for (const { kind, text: command } of lines) {
    if (kind === 'command') outputs.push(await run.runScenario(() => executeCommand(cluster, command)));
    await turn();
  }
  return { text: renderStory(lines, outputs), traceHash: run.world.scheduler.trace.toString() };
}

for (const name of ['partition', 'power-loss', 'write-back']) {
  test(`${name}.story has the same history with a viewer as without`, async () => {
    const text = readFileSync(new URL(`../stories/${name}.story`, import.meta.url), 'utf8');
    assert.deepEqual(await runPaced(text, 7), await inMacrotask(() => runStory(text, 7)));
  });
}

test('one long sleep and several short sleeps give the same history', async () => {
  const cluster = 'cluster 3 n=3 r=2 w=2\nkill n2\n';
  const { traceHash } = await runPaced(`${cluster}sleep 100ms\nsleep 100ms\nsleep 300ms\nput n1 a b\n`, 1);
  assert.equal((await runPaced(`${cluster}sleep 500ms\nput n1 a b\n`, 1)).traceHash, traceHash);
});

test("the next step starts after all effects of the previous step's last event, with or without a viewer", async () => {
  const stepsIn = ({ scheduler }: World, order: string[]): (() => Promise<void>)[] => [
    () =>
      new Promise((resolve) => {
        scheduler.after(1, () => {
          resolve();
          void (async () => {
            for (let turns = 0; turns < 20; turns++) await undefined;
            order.push('the event');
          })();
        });
      }),
    async () => void order.push('the next step'),
  ];
  const run = new InteractiveRun({ seed: 1, nextMacrotask: turn });
  const watched: string[] = [];
  for (const step of stepsIn(run.world, watched)) await run.runScenario(step);
  const { result: alone } = await inMacrotask(() =>
    runWorld({ seed: 1 }, async (world) => {
      const order: string[] = [];
      for (const step of stepsIn(world, order)) {
        await world.waitForEventEnd();
        await step();
      }
      return order;
    }),
  );
  assert.deepEqual(alone, ['the event', 'the next step']);
  assert.deepEqual(watched, alone);
});

test('a flow that can never finish fails with an error instead of hanging', async () => {
  const run = new InteractiveRun({ seed: 1, nextMacrotask: turn });
  const never = (): Promise<never> => new Promise(() => undefined);
  await assert.rejects(run.runScenario(never), /no events are left/);
  run.world.scheduler.after(7_200_000_000, () => undefined);
  await assert.rejects(run.runScenario(never), /limit of one hour of virtual time/);
});
