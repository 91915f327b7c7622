/**
 * The figures in the README, the manual and the report are those of the results files in benchmark/report.
 * `npm run figures:update` writes them again.
 */

import assert from 'node:assert/strict';
import { readFileSync, statSync, writeFileSync } from 'node:fs';
import { test } from 'node:test';
import { fileURLToPath } from 'node:url';

import {
  formatTable,
  readTable,
  tableNames,
  type TableName,
} from '../../test/support/figures/published-table.ts';
import { formatNumber } from '../suite/html/number-text.ts';
import { findExternalReferences, reportHtml } from '../suite/html/write-report.ts';
import { readResults } from '../suite/results-file.ts';
import { publishedSections, type Point } from '../suite/results.ts';
import { cpuMsPer1000, findFigure, kvrocksMarkdown, perSecond, summaryMarkdown } from '../suite/summary.ts';

const folder = new URL('../report/', import.meta.url);
const report = new URL('index.html', folder);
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

test('every table names one commit, without uncommitted changes', () => {
  for (const { commit, conditions } of tableNames.map(readTable)) {
    assert.match(commit, /^[\da-f]+$/);
    assert.ok(conditions.includes(commit), conditions);
  }
});

test('the tables show no write that mini-dynamo has lost, and no result that differs from Redis', () => {
  assert.match(formatTable(readTable('failover')), /^\| mini-dynamo[^|]*(?:\| 0 lost[^|]*){3}\|$/m);
  for (const name of ['clients', 'one-url'] as const)
    assert.deepEqual(new Set(listCells(name, /^lost/)), new Set(['0']));
  assert.deepEqual(new Set(listCells('applications', /^same result/)), new Set(['yes']));
});

/** The cells under the matching titles, except in rows that only vary the row above. */
function listCells(name: TableName, title: RegExp): string[] {
  const { columns, rows } = readTable(name);
  const cells = rows
    .filter(([first]) => first !== '')
    .flatMap((row) => row.filter((cell, index) => cell !== '–' && title.test(columns[index] ?? '')));
  assert.notEqual(cells.length, 0, `${name}.json has no column ${title.source}`);
  return cells;
}

function formatSlowdown(title: RegExp): string {
  const ratios = listCells('applications', title).map(Number);
  return `${formatNumber(Math.min(...ratios))} to ${formatNumber(Math.max(...ratios))}`;
}

/** A generated part of a page: the pattern matches exactly that part. */
type Passage = readonly [pattern: RegExp, expected: string];

function markedPassage(name: string, expected: string): Passage {
  return [new RegExp(`(?<=<!-- figures:${name}.json -->\n\n)[^]*?(?=\n\n<!-- /figures -->)`), expected];
}

function tablePassage(name: TableName): Passage {
  const table = readTable(name);
  return markedPassage(name, `${formatTable(table)}\n\n${table.conditions}`);
}

const formatRate = (operation: string): string => formatNumber(medianOf(operation, perSecond));
const formatCpuMs = (operation: string): string => formatNumber(medianOf(operation, cpuMsPer1000));
const pauses = [
  ...listCells('clients', /^(commands|subscriber):/),
  ...listCells('one-url', /redis|rueidis|subscriber/),
];

/** Without the rows that the performance page has. */
const kvrocksTable = kvrocksMarkdown(results).replaceAll(/^\| `(?:SET|GET|INCR)` .*\n/gm, '');

const passages: Readonly<Record<string, readonly Passage[]>> = {
  'README.md': [
    [/^\| server \| killed .*(?:\n\|.*)+/m, formatTable(readTable('failover'))],
    [/[\d,]+(?= durable writes)/, formatRate('PUT')],
    [/[\d,]+(?= reads per second)/, formatRate('GET')],
    [/[\d,]+(?= atomic updates \()/, formatRate('INCR')],
    [/[\d.]+ to [\d.]+(?= times as long as on one Redis)/, formatSlowdown(/Sentinel/)],
    [/(?<=spread over all nodes, they take )[\d.]+ to [\d.]+/, formatSlowdown(/all nodes/)],
    [/(?<=pauses a client for up to )\d+/, String(Math.ceil(Math.max(...pauses.map(Number))))],
  ],
  'docs/guides/comparison.md': [[/^\| operation \| mini-dynamo, .*\n(?:\|.*\n)+/m, kvrocksTable]],
  'docs/guides/compatible-packages.md': [tablePassage('applications')],
  'examples/failover/README.md': [tablePassage('clients'), tablePassage('one-url')],
  'docs/operations/production.md': [
    [/(?<=writes cost the cluster about )[\d.]+/, formatCpuMs('PUT')],
    [/(?<=1,000 reads )[\d.]+/, formatCpuMs('GET')],
  ],
  'docs/reference/performance.md': [
    markedPassage('results', summaryMarkdown(results).trimEnd()),
    markedPassage('failover', readTable('failover').conditions),
  ],
};

for (const [page, generated] of Object.entries(passages)) {
  test(`${page} has the figures of the results files`, () => {
    const url = new URL(`../../${page}`, import.meta.url);
    for (const [pattern, expected] of generated) {
      if (isUpdate)
        writeFileSync(
          url,
          readFileSync(url, 'utf8').replace(pattern, () => expected),
        );
      const [found] =
        pattern.exec(readFileSync(url, 'utf8')) ?? assert.fail(`nothing matches ${pattern.source}`);
      assert.equal(found, expected, 'npm run figures:update writes them');
    }
  });
}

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
