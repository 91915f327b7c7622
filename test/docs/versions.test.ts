/** A version names a release: `package.json`, the changelog and the table of compatibility levels agree. Git tags are not consulted. */

import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { test } from 'node:test';

import lock from '../../package-lock.json' with { type: 'json' };
import manifest from '../../package.json' with { type: 'json' };
import { latestLevel } from '../../src/core/cluster/cluster-level.ts';

const read = (name: string): string => readFileSync(new URL(`../../${name}`, import.meta.url), 'utf8');
const compareVersions = new Intl.Collator('en', { numeric: true }).compare;

/** The first version that supports each compatibility level. */
const firstVersions = new Map(
  Array.from(
    read('docs/operations/upgrades.md').matchAll(/^\| (\d+) \| (\d+\.\d+\.\d+)/gm),
    ([, level, version = '']) => [Number(level), version],
  ),
);

test('the compatibility level does not rise without the version', () => {
  const since = firstVersions.get(latestLevel);
  const before = firstVersions.get(latestLevel - 1) ?? '';
  assert.ok(
    since !== undefined,
    `add level ${latestLevel} to docs/operations/upgrades.md, with a new version`,
  );
  assert.ok(compareVersions(since, before) > 0, `level ${latestLevel} needs a version after ${before}`);
  assert.ok(compareVersions(manifest.version, since) >= 0, `set the version in package.json to ${since}`);
});

test('the newest section of the changelog is that of the version in package.json', () => {
  assert.equal(/^## (\S+)/m.exec(read('CHANGELOG.md'))?.[1], manifest.version);
  assert.equal(lock.version, manifest.version);
});

test('the changelog, which every installation contains, has the notices of data loss of every release', () => {
  assert.ok(manifest.files.includes('CHANGELOG.md'));
  const changelog = read('CHANGELOG.md');
  const headings = changelog.match(/^(?:## \d|### Fixed in ).*/gm)?.join(' ') ?? '';
  const minor = Number(manifest.version.split('.')[1]);
  for (let each = 1; each <= minor; each++) assert.ok(headings.includes(` 0.${each}.0`), `0.${each}.0`);
  for (const page of [changelog, read('docs/operations/upgrades.md')]) assert.doesNotMatch(page, /git show/);
});
