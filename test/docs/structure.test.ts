/** The manual has a short reading path, an index that labels every other page, and one page for the exceptions to the guarantees. */

import assert from 'node:assert/strict';
import { globSync, readFileSync } from 'node:fs';
import { posix } from 'node:path';
import { test } from 'node:test';

const repository = new URL('../../', import.meta.url);
const index = 'docs/README.md';
const pathPagesMax = 8;
const pathWordsMax = 12_000;
const manualWordsMax = 68_000;

function readPage(page: string): string {
  return readFileSync(new URL(page, repository), 'utf8');
}

function countWords(pages: readonly string[]): number {
  return pages.flatMap((page) => readPage(page).trim().split(/\s+/)).length;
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
  const wordCount = countWords(readingPath);
  assert.ok(wordCount <= pathWordsMax, `the path has ${wordCount} words: move details to a page for look-up`);
});

test('docs/ and the README have under 68,000 words, including their code and tables', () => {
  const wordCount = countWords(['README.md', ...globSync('docs/**/*.md', { cwd: repository })]);
  assert.ok(
    wordCount < manualWordsMax,
    `the manual has ${wordCount} words: drop a topic or a repetition, but do not compress sentences`,
  );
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

test('every guarantee names its own exceptions, by links to the known gaps', () => {
  const [, ...guarantees] = readSection('docs/reference/guarantees.md', 'Guarantees').split(/^\d+\. /m);
  assert.ok(guarantees.length > 10);
  assert.deepEqual(
    guarantees.filter((text) => !/^ +Exceptions\b.*\(known-gaps\.md#/m.test(text)),
    [],
  );
});

/** The subsections of one of the two lists of known gaps. */
function listGaps(heading: string): readonly string[] {
  const [, ...gaps] = readSection('docs/reference/known-gaps.md', heading).split(/^### /m);
  assert.notEqual(gaps.length, 0, heading);
  return gaps;
}

test('every wrong result under the default settings has a remedy, a reason and a comparison with other stores', () => {
  for (const gap of listGaps('Wrong results under the default settings')) {
    const labels = Array.from(gap.matchAll(/^- \*\*(.+?):\*\* \S/gm), ([, label]) => label);
    assert.deepEqual(labels, ['Remedy', 'Why it stays', 'Other stores'], gap);
  }
});

test('every other known gap has a condition, a consequence and a remedy', () => {
  for (const section of listGaps('Limits that need an option, or end in an error')) {
    const [header, , ...rows] = section.split('\n').filter((line) => line.startsWith('|'));
    assert.equal(header, '| condition | consequence | remedy |', section);
    assert.notEqual(rows.length, 0, section);
    for (const row of rows) assert.match(row, /^(?:\| \S[^|]*\. ){3}\|$/);
  }
});
