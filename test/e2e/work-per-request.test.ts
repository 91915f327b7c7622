/**
 * The function calls and allocated bytes of each kind of request, and of an idle second, stay as `costs/work-counts.txt` records them.
 *
 * Counts repeat on a busy machine, so they reveal a slowdown of a few percent, which timing cannot. They miss the kernel
 * (`cost-per-operation.test.ts`) and the quality of optimised code.
 */

import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import path from 'node:path';
import { before, describe, test } from 'node:test';
import { releaseNodeVersion } from '../../scripts/node-version.mjs';
import { unsupported, withoutLinux } from '../support/skips.ts';
import { countWork, idleTitle } from './costs/count-work.ts';
import { loads } from './costs/loads.ts';
import { describeChanges, formatTotal, parseWorkFile, sumByFolder, type Work } from './costs/work.ts';

/**
 * Over twenty runs on a busy machine (`npm run work:update -- --runs 20`), the calls of a write differed by 0.01 %, its bytes by up to 0.8 %,
 * and an idle second by 0.4 %. An idle second gets more room, since the length of the startup decides which rare tasks fall into it.
 */
const margins = { request: 0.015, idle: 0.03 };

const skip =
  withoutLinux ||
  (process.versions.node !== releaseNodeVersion &&
    unsupported(`the counts are those of Node ${releaseNodeVersion}`));
const advice =
  '`npm run work:compare` lists the functions. If the change is intended, run `npm run work:update`, and give the reason in the commit.';

describe('the work on three nodes', { skip }, () => {
  const recorded = parseWorkFile(
    readFileSync(path.join(import.meta.dirname, 'costs/work-counts.txt'), 'utf8'),
  );
  let counted: ReadonlyMap<string, Work>;
  before(async () => {
    counted = await countWork();
  });

  for (const title of [idleTitle, ...Object.values(loads).map((load) => load.title)]) {
    test(`${title} costs the recorded calls and bytes`, (context) => {
      const work = sumByFolder(counted.get(title) ?? assert.fail('it was not counted'));
      context.diagnostic(formatTotal(work));
      const margin = title === idleTitle ? margins.idle : margins.request;
      const changes = describeChanges({ recorded: recorded.get(title) ?? {}, counted: work, margin });
      assert.ok(changes.length === 0, [...changes, advice].join('\n'));
    });
  }
});
