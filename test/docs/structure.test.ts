/** The manual has a short reading path, an index that labels every other page, and one page for the exceptions to the guarantees. */

import assert from 'node:assert/strict';
import { globSync, readFileSync } from 'node:fs';
import { posix } from 'node:path';
import { test } from 'node:test';

const repository = new URL('../../', import.meta.url);
const index = 'docs/README.md';
const pathPagesMax = 8;
const pathWordsMax = 12_000;

function readPage(page: string): string {
  return readFileSync(new URL(page, repository), 'utf8');
}

/** The text below a second-level heading, with its subsections. */
function readSection(page: string, heading: string): string {
  const sections = readPage(page).split(/^## /m);
  return (
    sections.find((text) => text.startsWith(`${heading}\n`)) ?? assert.fail(`${page} lacks "${heading}"`)
  );
}

/** The pages whose links start the items of a section's numbered list, or the rows of its tables. */
function listPages(page: string, heading: string): readonly string[] {
  const entries = readSection(page, heading).matchAll(/^(?:\d+\.|\|) \[[^\]]+\]\(([^)#]+)\)/gm);
  return Array.from(entries, ([, link = '']) => posix.join(page, '..', link));
}

const readingPath = listPages(index, 'Reading path');

test('the reading path leads from the README to production in at most eight pages', () => {
  assert.equal(readingPath[0], 'README.md');
  assert.ok(readingPath.includes('docs/operations/production.md'));
  assert.ok(readingPath.length <= pathPagesMax, `the path has ${readingPath.length} pages`);
});

test('the reading path has at most 12,000 words, including its code and tables', () => {
  const wordCount = readingPath.flatMap((page) => readPage(page).trim().split(/\s+/)).length;
  assert.ok(wordCount <= pathWordsMax, `the path has ${wordCount} words: move details to a page for look-up`);
});

test('every page is listed once: on the reading path, for look-up, or for contributors', () => {
  const listed = [
    ...readingPath,
    ...listPages(index, 'Look-up'),
    ...listPages('CONTRIBUTING.md', 'Internals and decisions'),
  ];
  const pages = globSync('docs/{guides,operations,reference,internals}/*.md', { cwd: repository }).map(
    (page) => page.replaceAll('\\', '/'),
  );
  assert.deepEqual(
    pages.filter((page) => listed.filter((entry) => entry === page).length !== 1),
    [],
  );
});

test('every guarantee names its exceptions, by links to the known gaps or to those of the first guarantee', () => {
  const [, ...guarantees] = readSection('docs/reference/guarantees.md', 'Guarantees').split(/^\d+\. /m);
  assert.ok(guarantees.length > 10);
  const exceptions = /^ +Exceptions\b[^]*?(?:\(known-gaps\.md#|those of the first guarantee)/m;
  assert.deepEqual(
    guarantees.filter((text) => !exceptions.test(text)),
    [],
  );
});

test('every known gap has a condition, a consequence and a remedy', () => {
  const [, ...sections] = readPage('docs/reference/known-gaps.md').split(/^##+ /m);
  assert.ok(sections.length > 10);
  for (const section of sections) {
    const [header, , ...rows] = section.split('\n').filter((line) => line.startsWith('|'));
    assert.equal(header, '| condition | consequence | remedy |', section);
    assert.notEqual(rows.length, 0, section);
    for (const row of rows) assert.match(row, /^(?:\| \S[^|]*\. ){3}\|$/);
  }
});
