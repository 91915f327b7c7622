/** The make targets that control nodes choose between containers and local processes. A script stands in for `docker`. */

import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { mkdirSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { test } from 'node:test';

import { temporaryFolder } from '../support/frontends/stored-node.ts';
import { withoutPosix, withoutProgram } from '../support/skips.ts';

const makefile = path.join(import.meta.dirname, '../../Makefile');

test(
  'make acts on the cluster that is running',
  { skip: withoutPosix || withoutProgram('make') },
  async (t) => {
    const cwd = await temporaryFolder(t);
    const dryRun = (docker: string, target: string): string => {
      writeFileSync(path.join(cwd, 'docker'), `#!/bin/sh\n${docker}\n`, { mode: 0o755 });
      const env = { PATH: `${cwd}:${process.env['PATH']}` };
      return execFileSync('make', ['-n', '-o', 'setup', '-f', makefile, target], {
        cwd,
        env,
        encoding: 'utf8',
      });
    };
    for (const target of ['kill-n2', 'start-n2', 'ps', 'logs', 'down']) {
      const command = target.replace('-', ' ');
      assert.match(dryRun('echo 4f2a', target), new RegExp(`^docker compose .*${command}`));
      assert.equal(dryRun('exit 1', target), `npm run --silent ${command}\n`);
    }
    const allStopped = 'case "$*" in *--all*) echo 4f2a;; esac';
    assert.match(dryRun(allStopped, 'start-n2'), /^docker/);
    mkdirSync(path.join(cwd, 'data/n1'), { recursive: true });
    writeFileSync(path.join(cwd, 'data/n1/node.pid'), '');
    assert.match(dryRun(allStopped, 'start-n2'), /^npm/);
  },
);
