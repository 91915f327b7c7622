/** The failure stories that `mini-dynamo demo` tells, and one without hints. */

import assert from 'node:assert/strict';
import { test } from 'node:test';

import { runCommand } from './run-command.ts';

test('demo runs its seven stories without a failed step', async () => {
  const { code, stdout, stderr } = await runCommand(['demo']);
  assert.equal(code, 0, `${stdout}${stderr}`);
  assert.equal(stdout.match(/^\d\. /gm)?.length, 7);
  assert.doesNotMatch(stdout, /✘/);
  assert.match(stdout, /All \d+ steps passed\.\n$/);
});
