/** The workflows in `.github`, which run only at GitHub. */

import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { globSync, readFileSync } from 'node:fs';
import path from 'node:path';
import { test } from 'node:test';

import { withoutProgram } from '../support/skips.ts';

const repository = path.join(import.meta.dirname, '../..');

test('actionlint finds nothing in the workflows', { skip: withoutProgram('actionlint') }, () => {
  const workflows = globSync('.github/workflows/*.yml', { cwd: repository });
  assert.ok(workflows.some((file) => file.endsWith('release.yml')));
  // Without these two it gives the same verdict on every machine.
  const options = ['-shellcheck=', '-pyflakes='];
  const { status, stdout, stderr } = spawnSync('actionlint', [...options, ...workflows], {
    cwd: repository,
    encoding: 'utf8',
  });
  assert.equal(status, 0, stdout + stderr);
});

test('no job runs on a "latest" runner image', () => {
  for (const file of globSync('.github/workflows/*.yml', { cwd: repository })) {
    assert.doesNotMatch(
      readFileSync(path.join(repository, file), 'utf8'),
      /(?:ubuntu|macos|windows)-latest/,
      file,
    );
  }
});

test('a job in a bare Debian container first installs the library that Node needs', () => {
  const [, ...jobs] = readFileSync(path.join(repository, '.github/workflows/nightly.yml'), 'utf8').split(
    "'debian:",
  );
  assert.ok(jobs.length > 0);
  for (const job of jobs) assert.match(job.split('- uses:')[0] ?? '', /apt-get install .*\blibatomic1\b/);
});
