import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';

import { HeapTrimmer, trimHeapAfterBursts } from './heap-trimmer.ts';

const mebibyte = 2 ** 20;

test('the heap is trimmed once after each burst, when the node is quiet', () => {
  let residentMebibytes = 128;
  let collectedMebibytes: number | undefined;
  const trimmer = new HeapTrimmer({
    residentBytes: () => residentMebibytes * mebibyte,
    collect: () => {
      residentMebibytes = collectedMebibytes ?? 0;
    },
  });
  // The last column is what remains after a collection, if one is due.
  for (const [when, mebibytes, utilization, remaining] of [
    ['after everyday load', 260, 0],
    ['at the start of a burst', 512, 0.05],
    ['during the burst', 512, 0.9],
    ['after the burst', 512, 0, 180],
    ['during a burst that follows the collection at once', 512, 0.05],
    ['after that burst', 512, 0, 400],
    ['if the memory is in use', 400, 0],
    ['if it stays in use', 400, 0],
  ] as const) {
    [residentMebibytes, collectedMebibytes] = [mebibytes, remaining];
    trimmer.check(utilization);
    assert.equal(residentMebibytes, remaining ?? mebibytes, when);
  }
});

test('a process that is out of file descriptors skips the check, and repeats it later', (context) => {
  startTrimming(context);
  const rss = context.mock.method(process.memoryUsage, 'rss', () => {
    throw new Error('EMFILE: too many open files, uv_resident_set_memory');
  });
  context.mock.timers.tick(60_000);
  assert.equal(rss.mock.callCount(), 2);
});

test('a node starts even if it cannot read its resident memory', (context) => {
  const rss = context.mock.method(process.memoryUsage, 'rss', () => {
    throw new Error('ENOENT: no such file or directory, uv_resident_set_memory');
  });
  startTrimming(context);
  assert.equal(rss.mock.callCount(), 1);
});

function startTrimming(context: TestContext): void {
  context.mock.timers.enable({ apis: ['setInterval'] });
  process.execArgv.push('--no-memory-reducer');
  context.after(() => process.execArgv.pop());
  trimHeapAfterBursts();
}
