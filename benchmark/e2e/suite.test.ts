/**
 * The benchmark suite on a handful of keys: every workload of every server that is there is answered right, and the results can be read.
 * Nothing is timed. Without one of the servers the rest is checked, and the test counts as skipped.
 */

import assert from 'node:assert/strict';
import { spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { test, type TestContext } from 'node:test';

import { missing } from '../../test/support/skips.ts';
import { missingReason } from '../suite/contestants.ts';
import { isOverload } from '../suite/fill.ts';
import { findExternalReferences } from '../suite/html/write-report.ts';
import { readResults } from '../suite/results-file.ts';
import { sectionNames, type Results } from '../suite/results.ts';
import { browserProgram, withoutBrowser } from '../../test/e2e/browser.ts';

const script = join(import.meta.dirname, '..', 'suite', 'main.ts');
const boundMs = 600_000;
const domBytesMax = 64 * 1024 * 1024;

interface Ran {
  readonly output: string;
  readonly results: Results;
  readonly report: string;
  readonly html: string;
}

async function bench(
  context: TestContext,
  words: readonly string[],
  environment: NodeJS.ProcessEnv = process.env,
): Promise<Ran> {
  const folder = await mkdtemp(join(tmpdir(), 'mini-dynamo-bench-'));
  context.after(() => rm(folder, { recursive: true, force: true }));
  const child = spawn(process.execPath, [script, '--quick', '--out', folder, ...words], {
    stdio: ['ignore', 'pipe', 'pipe'],
    env: environment,
    timeout: boundMs,
  });
  const closed = once(child, 'close');
  const [output, errors] = await Promise.all([text(child.stdout), text(child.stderr)]);
  await closed;
  assert.equal(child.exitCode, 0, `${output}\n${errors}`);
  const results = readResults(join(folder, 'results.json'));
  assert.ok(results !== undefined);
  const report = join(folder, 'index.html');
  return { output, results, report, html: readFileSync(report, 'utf8') };
}

/** The report as a browser parses it: invalid markup shows as missing or moved elements. */
function renderedBy(browser: string, path: string): string {
  const words = ['--headless', '--no-sandbox', '--disable-gpu', '--dump-dom', `file://${path}`];
  return spawnSync(browser, words, { encoding: 'utf8', timeout: boundMs, maxBuffer: domBytesMax }).stdout;
}

function countOf(text: string, pattern: RegExp): number {
  return text.match(pattern)?.length ?? 0;
}

/** A server of NATS may be asked for a key before it has heard of it. */
function isLateRead(server: string, problem: string): boolean {
  return server === 'nats' && problem === 'not found';
}

/** Runs with no correct reply, or with a wrong one. An overload refusal counts as correct. */
function badRuns(results: Results): string[] {
  return Object.entries(results.sections).flatMap(([section, { points }]) =>
    points.flatMap(({ server, operation, at, runs }) =>
      runs
        .filter(
          (run) =>
            run.operations === 0 ||
            Object.keys(run.problems).some((problem) => !isOverload(problem) && !isLateRead(server, problem)),
        )
        .map((run) => `${section}, ${operation} at ${at} of ${server}: ${JSON.stringify(run)}`),
    ),
  );
}

test('every installed server answers every workload correctly, and appears in the report', async (context) => {
  const { results, report, html } = await bench(context, []);
  assert.deepEqual(Object.keys(results.sections), [...sectionNames]);
  assert.deepEqual(badRuns(results), []);
  const measured = new Set(results.sections.workloads?.points.map(({ server }) => server));
  assert.ok(measured.has('store-http') && measured.has('store-redis'));
  assert.ok(results.sections.headline?.points.some(({ server }) => server === 'store-sloppy'));
  assert.equal(measured.has('etcd'), missingReason('etcd') === undefined);
  assert.equal(measured.has('nats'), missingReason('nats') === undefined);
  assert.equal(measured.has('redis-plain'), missingReason('redis') === undefined);
  assert.equal(measured.has('kvrocks'), missingReason('kvrocks') === undefined);
  const absent = (['etcd', 'nats', 'redis'] as const).filter((name) => missingReason(name) !== undefined);
  if (absent.length > 0) context.skip(missing(absent.join(', ')));
  assert.deepEqual(findExternalReferences(html), []);
  for (const { name } of results.servers) assert.ok(html.includes(name), name);
  const noBrowser = withoutBrowser();
  if (noBrowser !== false) return context.skip(noBrowser);
  const rendered = renderedBy(browserProgram, report);
  for (const element of [/<section\b/g, /<svg\b/g, /<polyline\b/g, /<title>/g, /<td\b/g]) {
    assert.equal(countOf(rendered, element), countOf(html, element), String(element));
  }
});

test('servers that are not installed are skipped with a notice, and the rest is measured', async (context) => {
  // No redis-server, no etcd, no nats-server, and none of the tools by which costs are counted.
  const environment = { ...process.env, PATH: import.meta.dirname };
  const { output, results, html } = await bench(context, ['--only', 'distribution'], environment);
  assert.match(output, /SKIPPED: Redis.*: redis is not installed/);
  assert.match(output, /SKIPPED: etcd.*: etcd is not installed/);
  assert.match(output, /SKIPPED: Kvrocks.*: kvrocks is not installed/);
  assert.match(html, /<b>not measured:<\/b> etcd is not installed/);
  assert.deepEqual(badRuns(results), []);
  const measured = results.sections.distribution?.points.map(({ server }) => server);
  assert.deepEqual([...new Set(measured)], ['store-http', 'store-redis']);
});
