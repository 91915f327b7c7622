/** `npm run release` in a small repository of its own. */

import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { test } from 'node:test';

const script = path.join(import.meta.dirname, '../../scripts/build/release.mjs');

test('a release produces a changelog section, a tag and a tarball, or is refused with the reason', (t) => {
  const folder = mkdtempSync(path.join(tmpdir(), 'mini-dynamo-release-'));
  t.after(() => rmSync(folder, { recursive: true, force: true }));
  const write = (name: string, text: string): void => writeFileSync(path.join(folder, name), text);
  const run = (program: string, ...words: readonly string[]): string => {
    const { stdout, stderr } = spawnSync(program, words, { cwd: folder, encoding: 'utf8' });
    return stdout + stderr;
  };
  const release = (version: string): string => run(process.execPath, script, version);
  write(
    'package.json',
    '{ "name": "shop", "version": "0.1.0", "scripts": { "package": "npm pack --silent" } }\n',
  );
  write('.gitignore', '*.tgz\n');
  write('CHANGELOG.md', '# Changelog\n\n## 0.2.0 (unreleased)\n\n## 0.1.0 (2026-01-01)\n\n- The first.\n');
  run('git', 'init', '--quiet');
  run('git', 'config', 'user.name', 'test');
  run('git', 'config', 'user.email', 'test@example.invalid');
  run('git', 'config', 'commit.gpgsign', 'false');
  run('git', 'config', 'tag.gpgsign', 'false');
  run('git', 'add', '.');
  run('git', 'commit', '--quiet', '--message=all');

  assert.match(release('next'), /name the version/);
  assert.match(release('0.2.0'), /nothing under "## 0\.2\.0 \(unreleased\)"/);
  write(
    'CHANGELOG.md',
    '# Changelog\n\n## 0.2.0 (unreleased)\n\n### Fixed\n\n- A $& fault.\n\n## 0.1.0 (2026-01-01)\n\n- The first.\n',
  );
  assert.match(release('0.2.0'), /commit or stash/);
  run('git', 'commit', '--all', '--quiet', '--message=fix');
  assert.match(release('0.2.0'), /^v0\.2\.0 is tagged, and shop-0\.2\.0\.tgz made/);
  assert.match(
    readFileSync(path.join(folder, 'CHANGELOG.md'), 'utf8'),
    /^# Changelog\n\n## 0\.2\.0 \(\d{4}-\d\d-\d\d\)\n\n### Fixed\n\n- A \$& fault\.\n\n## 0\.1\.0/,
  );
  assert.ok(existsSync(path.join(folder, 'shop-0.2.0.tgz')));
  assert.equal(run('git', 'tag', '--list'), 'v0.2.0\n');
  assert.match(run('git', 'show', 'v0.2.0:package.json'), /"version": ?"0\.2\.0"/);
  assert.match(release('0.2.0'), /v0\.2\.0 is there already/);
});
