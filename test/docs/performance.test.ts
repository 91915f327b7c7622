/**
 * The figures in the README, the manual and the report are those of the results files in benchmark/report.
 * `node test/docs/performance.test.ts --update` writes them again.
 */

import assert from 'node:assert/strict';
import { readFileSync, statSync, writeFileSync } from 'node:fs';
import { test } from 'node:test';
import { fileURLToPath } from 'node:url';

import { collectionResultsSchema, collectionsMarkdown } from '../../benchmark/collection-results.ts';
import { findExternalReferences, reportHtml } from '../../benchmark/suite/html/write-report.ts';
import { readResults } from '../../benchmark/suite/results-file.ts';
import { summaryMarkdown } from '../../benchmark/suite/summary.ts';

const page = new URL('../../docs/reference/performance.md', import.meta.url);
const readme = new URL('../../README.md', import.meta.url);
const goingLive = new URL('../../docs/operations/production.md', import.meta.url);
const highAvailability = new URL('../../docs/operations/high-availability.md', import.meta.url);
const benchmarks = new URL('../../benchmark/README.md', import.meta.url);
const folder = new URL('../../benchmark/report/', import.meta.url);
const report = new URL('index.html', folder);
const tables = /(<!-- summary: .* -->\n\n)([^]*?)(\n<!-- end of summary -->)/;
const collectionsTable = /\| command \| per second, .*\n(?:\|.*\n)+/;
const reportBytesMax = 1024 * 1024;

const results = readResults(fileURLToPath(new URL('results.json', folder)));
assert.ok(results !== undefined);
const isUpdate = process.argv.includes('--update');

test('docs/reference/performance.md has the figures of the results file', () => {
  const text = readFileSync(page, 'utf8');
  const expected = summaryMarkdown(results);
  if (isUpdate) {
    writeFileSync(
      page,
      text.replace(tables, (_, before: string, __, after: string) => before + expected + after),
    );
    return;
  }
  assert.equal(tables.exec(text)?.[2], expected, 'node test/docs/performance.test.ts --update writes them');
});

test('benchmark/README.md has the figures of collections as they were measured', () => {
  const text = readFileSync(benchmarks, 'utf8');
  const measured: unknown = JSON.parse(readFileSync(new URL('collections.json', folder), 'utf8'));
  const expected = collectionsMarkdown(collectionResultsSchema.parse(measured));
  if (isUpdate)
    writeFileSync(
      benchmarks,
      text.replace(collectionsTable, () => expected),
    );
  else assert.equal(collectionsTable.exec(text)?.[0], expected);
});

test('the README has the newest figures', () => {
  const [, writes, reads] =
    /^\| mini-dynamo, HTTP \| ([\d,]+).*?\| ([\d,]+)/m.exec(summaryMarkdown(results)) ?? [];
  const [, updates] =
    /^\| atomic updates .*\n.*\n\| mini-dynamo.*?\|.*?\| ([\d,]+)/m.exec(summaryMarkdown(results)) ?? [];
  const figures = /(\*\*Speed\*\*: )[\d,]+( durable writes or )[\d,]+( reads .*, and )[\d,]+/;
  const text = readFileSync(readme, 'utf8');
  const expected = text.replace(figures, `$1${writes}$2${reads}$3${updates}`);
  if (isUpdate) writeFileSync(readme, expected);
  else assert.equal(text, expected);
  assert.match(text, figures);
});

test("the README's failover table is the manual's, and shows no lost write", () => {
  const table = /^\| server \| killed .*\n(?:\|.*\n)+/m;
  const [expected = ''] = table.exec(readFileSync(highAvailability, 'utf8')) ?? [];
  assert.match(expected, /^\| mini-dynamo[^|]*(?:\| 0 lost[^|]*){3}\|$/m);
  const text = readFileSync(readme, 'utf8');
  if (isUpdate)
    writeFileSync(
      readme,
      text.replace(table, () => expected),
    );
  else assert.equal(table.exec(text)?.[0], expected);
});

test('docs/operations/production.md states the throughput of one core', () => {
  const [, ...costs] =
    /^\| mini-dynamo, HTTP \|.*?\|.*?\| ([\d.]+).*?\| ([\d.]+)/m.exec(summaryMarkdown(results)) ?? [];
  // Milliseconds of CPU time for a thousand requests.
  const [writes, reads] = costs.map((cost) => `${Math.floor(1_000 / Number(cost))},000`);
  const figures = /(For each CPU core that it uses, the cluster handles about )[\d,]+( writes or )[\d,]+/;
  const text = readFileSync(goingLive, 'utf8');
  const expected = text.replace(figures, `$1${writes}$2${reads}`);
  if (isUpdate) writeFileSync(goingLive, expected);
  else assert.equal(text, expected);
  assert.match(text, figures);
});

test('the report matches the results file, and is self-contained and small', () => {
  const expected = reportHtml(results);
  if (isUpdate) writeFileSync(report, expected);
  assert.ok(readFileSync(report, 'utf8') === expected, 'regenerate it: npm run bench -- --report-only');
  assert.deepEqual(findExternalReferences(expected), []);
  assert.ok(statSync(report).size + statSync(new URL('results.json', folder)).size < reportBytesMax);
});

test('no section was measured with the quick profile, whose results are unreliable', () => {
  for (const { profile } of Object.values(results.sections))
    assert.notEqual(profile, 'quick', 'measure again without --quick');
});
