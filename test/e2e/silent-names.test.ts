import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { test } from 'node:test';

import { unsupported, withoutLinux, withoutProgram } from '../support/skips.ts';
import { skippedExitCode } from './faults/network-namespace.ts';

const skip = withoutLinux || withoutProgram('ip', 'nft', 'nsenter', 'unshare');

test(
  'two silent names do not keep a node that restarts at a new address from its quorum',
  { skip },
  async (t) => {
    const child = spawn(process.execPath, [join(import.meta.dirname, 'silent-names.ts')]);
    const [stdout, stderr] = await Promise.all([
      text(child.stdout),
      text(child.stderr),
      once(child, 'close'),
    ]);
    if (child.exitCode === skippedExitCode) t.skip(unsupported(stdout));
    else assert.equal(child.exitCode, 0, stderr);
  },
);
