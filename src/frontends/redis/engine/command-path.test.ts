import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import path from 'node:path';
import { test } from 'node:test';

/**
 * Limits on the code path of a command: how many frontend files it runs through, and how often it moves between files. `node
 * --expose-internals test/support/redis/trace-requests.ts INCR` prints the path. It includes the sampling of hot keys, which a busy node
 * skips for most commands.
 */
const most = {
  GET: { files: 21, steps: 71 },
  INCR: { files: 34, steps: 111 },
  EVAL: { files: 43, steps: 159 },
};

test('a command has a short code path through the frontends', () => {
  const follower = path.join(import.meta.dirname, '../../../../test/support/redis/trace-requests.ts');
  const { stdout, stderr } = spawnSync(process.execPath, ['--expose-internals', '--no-warnings', follower], {
    encoding: 'utf8',
  });
  assert.equal(stderr, '');
  const counts = JSON.parse(stdout) as typeof most;
  for (const [name, { files, steps }] of Object.entries(most)) {
    const found = counts[name as keyof typeof most];
    assert.ok(found.files <= files && found.steps <= steps, `${name}: ${JSON.stringify(found)}`);
  }
});
