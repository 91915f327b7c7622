/**
 * The figures in the README, the manual and the report are those of the results files in benchmark/report.
 * `node test/docs/performance.test.ts --update` writes them again.
 */

import assert from 'node:assert/strict';
import { readFileSync, statSync, writeFileSync } from 'node:fs';
import { test } from 'node:test';
import { fileURLToPath } from 'node:url';

import { formatNumber } from '../suite/html/number-text.ts';
import { findExternalReferences, reportHtml } from '../suite/html/write-report.ts';
import { readResults } from '../suite/results-file.ts';
import { publishedSections, type Point } from '../suite/results.ts';
import { cpuMsPer1000, findFigure, kvrocksMarkdown, perSecond, summaryMarkdown } from '../suite/summary.ts';

const page = new URL('../../docs/reference/performance.md', import.meta.url);
const readme = new URL('../../README.md', import.meta.url);
const comparison = new URL('../../docs/guides/comparison.md', import.meta.url);
const goingLive = new URL('../../docs/operations/production.md', import.meta.url);
const highAvailability = new URL('../../docs/operations/high-availability.md', import.meta.url);
const folder = new URL('../../benchmark/report/', import.meta.url);
const report = new URL('index.html', folder);
const tables = /(<!-- summary: .* -->\n\n)([^]*?)(\n<!-- end of summary -->)/;
const reportBytesMax = 1024 * 1024;

const results = readResults(fileURLToPath(new URL('results.json', folder)));
assert.ok(results !== undefined);
const isUpdate = process.argv.includes('--update');

const medianOf = (operation: string, metric: typeof perSecond): number =>
  findFigure(results, { server: 'store-redis', operation }, metric)?.median ??
  assert.fail(`${operation} was not measured`);

test('all results come from one commit, without uncommitted changes', () => {
  const commits = new Set(Object.values(results.sections).map(({ commit }) => commit));
  assert.match([...commits].join(', '), /^[\da-f]+$/);
});

test('each published figure covers at least 30 s', () => {
  for (const name of publishedSections) {
    const points: readonly Point[] = results.sections[name]?.points ?? [];
    assert.notEqual(points.length, 0, `${name} was not measured`);
    for (const { server, operation, runs } of points) {
      const totalMs = runs.reduce((sum, { durationMs }) => sum + durationMs, 0);
      assert.ok(totalMs >= 30_000, `${operation} of ${server} ran for ${totalMs} ms`);
    }
  }
});

test('every node compacted its log during the sustained writes', () => {
  const counts = results.sections.compaction?.settings['compactions by node'] ?? '';
  assert.deepEqual(
    counts.split(', ').map((count) => Number(count) > 0),
    [true, true, true],
  );
});

test('the comparison with Kvrocks has the figures of the results file', () => {
  const table = /^\| operation \| mini-dynamo, .*\n(?:\|.*\n)+/m;
  const text = readFileSync(comparison, 'utf8');
  const expected = kvrocksMarkdown(results);
  if (isUpdate)
    writeFileSync(
      comparison,
      text.replace(table, () => expected),
    );
  else assert.equal(table.exec(text)?.[0], expected);
});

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

test('the README has the newest figures', () => {
  const [writes, reads, updates] = ['PUT', 'GET', 'INCR'].map((operation) =>
    formatNumber(medianOf(operation, perSecond)),
  );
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
  const [writes, reads] = ['PUT', 'GET'].map((operation) =>
    formatNumber(1e6 / medianOf(operation, cpuMsPer1000)),
  );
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
