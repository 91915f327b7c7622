/**
 * `make test`: runs the checks, and the tests that need only Node, and prints one summary. `--system` runs the other tests instead
 * (`suites.mjs`), `--all` runs both kinds, and `--quick` runs the fixed subset of `make test-quick`.
 *
 * Each check is an npm script and can be run alone. All of them run even if one fails, so that a formatting error cannot hide a broken
 * test. A test stage fails if it runs no tests. In CI, a skipped test also counts as a failure, unless the platform cannot support that
 * test (`test/support/skips.ts`). Arguments select stages: `npm test -- fmtcheck lint`.
 *
 * The output of a stage is shown only if the stage fails. `--verbose` shows all output as it arrives.
 */

import { spawn } from 'node:child_process';
import { constants, setPriority } from 'node:os';
import { parseArgs, stripVTControlCharacters } from 'node:util';
import { isSupported, npmCommand, tooOldMessage } from '../../bin/runtime.mjs';
import { deferredReason, isInContinuousIntegration, unsupportedPrefix } from './environment.mjs';

const flag = /** @type {const} */ ({ type: 'boolean', default: false });
const { values, positionals: requestedStages } = parseArgs({
  options: { quick: flag, system: flag, all: flag, verbose: flag },
  allowPositionals: true,
});
const scope = (values.all && 'all') || (values.system && 'system') || 'node';
/** The stages to run. Rows run in sequence, and the stages within a row run concurrently. */
const rows = (values.quick && [['fmtcheck', 'typecheck', 'test:store']]) ||
  (scope === 'system' && [['test:unit', 'test:e2e']]) || [
    ['fmtcheck', 'lint', 'typecheck'],
    ['test:unit', 'test:sim', 'test:e2e'],
  ];
const stages = rows.flat();
/** Stages that run at low CPU priority, so that they do not starve the end-to-end tests, whose nodes use real timeouts. */
const background = ['test:unit', 'test:sim'];
if (!isSupported(process.versions.node)) {
  console.error(tooOldMessage(process.versions.node));
  process.exit(1);
}

const unknown = requestedStages.filter((name) => !stages.includes(name));
if (unknown.length > 0) {
  console.error(`no such check: ${unknown.join(', ')}; there are ${stages.join(', ')}`);
  process.exit(1);
}

process.env['MINI_DYNAMO_TESTS'] = scope;
const selectedStages = requestedStages.length > 0 ? requestedStages : stages;
/** @type {Awaited<ReturnType<typeof run>>[]} */
const results = [];
// Build the bundle once up front, so that concurrent stages do not race to write it.
if (selectedStages.some((stage) => stage.startsWith('test:'))) {
  const { bundleCli } = await import('../build/bundle-cli.mjs');
  process.env['NODE_OPTIONS'] = await bundleCli();
}
for (const row of rows) {
  const started = row.filter((stage) => selectedStages.includes(stage));
  if (started.length > 0) console.log(`running ${started.join(', ')}`);
  results.push(...(await Promise.all(started.map(run))));
}

// CI logs are often truncated to their last lines, so repeat the failures at the end.
for (const failure of results.flatMap(({ failures }) => failures)) console.log(`\n${failure}`);
console.log('');
for (const { stage, ok, seconds } of results) {
  console.log(`${ok ? '✔' : '✘'} ${stage.padEnd(10)} ${seconds.toFixed(1).padStart(6)} s`);
}
for (const line of results.flatMap(({ notes }) => notes)) console.log(line);
/** @param {'passed' | 'failed' | 'skipped' | 'deferred'} field */
const sum = (field) => results.reduce((total, result) => total + result[field], 0);
if (sum('deferred') > 0) console.log(`make test-system runs the tests that need more than Node`);
const skipped = sum('skipped');
console.log(`${sum('passed')} passed, ${sum('failed')} failed` + (skipped > 0 ? `, ${skipped} skipped` : ''));
process.exitCode = results.every(({ ok }) => ok) ? 0 : 1;

/**
 * Runs one stage, and counts its tests. A stage that is not a test suite, such as lint, counts as one test.
 * @param {string} stage
 */
async function run(stage) {
  const startedMs = performance.now();
  const child = spawn(...npmCommand(['run', '--silent', stage]), {
    stdio: ['ignore', 'pipe', 'pipe'],
    env: process.stdout.isTTY ? { ...process.env, FORCE_COLOR: '1' } : process.env,
  });
  if (background.includes(stage) && child.pid !== undefined) {
    setPriority(child.pid, constants.priority.PRIORITY_LOW);
  }
  let output = '';
  for (const stream of [child.stdout, child.stderr]) {
    stream?.setEncoding('utf8').on('data', (/** @type {string} */ text) => {
      output += text;
      if (values.verbose) process.stdout.write(text);
    });
  }
  const code = await new Promise((resolve, reject) => child.on('close', resolve).on('error', reject));
  const seconds = (performance.now() - startedMs) / 1000;
  const summary = summarizeStage(output, code === 0);
  if (!values.verbose && (!summary.ok || process.env['COSTS'] !== undefined)) {
    console.log(`\n── ${stage} ──\n${dropPassedTests(output)}`.trimEnd());
  }
  return { stage, seconds, failures: parseFailures(output), ...summary };
}

/** @param {string} output */
function dropPassedTests(output) {
  return output
    .split('\n')
    .filter((line) => !/^\s*[✔▶ℹ] /.test(stripVTControlCharacters(line)))
    .join('\n');
}

/**
 * The first lines of each failure that Node's test runner lists after its summary: file, title and message.
 * @param {string} output
 */
function parseFailures(output) {
  const failures = stripVTControlCharacters(output).matchAll(
    /^test at .+\n✖ .+(\n {2}.*|\n(?=\n {2})){0,8}/gm,
  );
  return Array.from(failures, ([failure]) => failure.slice(0, 1_000));
}

/**
 * Adds up the summaries of Node's test runner (`ℹ pass 12`) in the output of a stage.
 * @param {string} output
 * @param {boolean} hasExitedCleanly
 */
function summarizeStage(output, hasExitedCleanly) {
  const text = stripVTControlCharacters(output);
  const summaries = Array.from(text.matchAll(/^[ℹ#] (\w+) (\d+)$/gm), ([, name, number]) => ({
    name,
    number,
  }));
  /** @param {string} name */
  const count = (name) =>
    summaries.reduce((total, line) => total + (line.name === name ? Number(line.number) : 0), 0);
  const tests = count('tests');
  if (!summaries.some(({ name }) => name === 'tests')) {
    return {
      ok: hasExitedCleanly,
      passed: hasExitedCleanly ? 1 : 0,
      failed: hasExitedCleanly ? 0 : 1,
      skipped: 0,
      deferred: 0,
      notes: [],
    };
  }
  if (tests === 0) console.log('this stage ran no test, which counts as a failure');
  const skipLines = Array.from(text.matchAll(/^\s*﹣ (.+)$/gm), ([, line = '']) => line);
  /** @param {string} skip */
  const isDeferred = (skip) => scope === 'node' && skip.includes(`# ${deferredReason}`);
  const deferred = skipLines.filter(isDeferred).length;
  const skips = [...new Set(skipLines.filter((skip) => !isDeferred(skip)))];
  /** @param {string} skip */
  const isForbiddenSkip = (skip) => isInContinuousIntegration() && !skip.includes(`# ${unsupportedPrefix}`);
  const failed = count('fail') + count('cancelled') + skips.filter(isForbiddenSkip).length;
  const ok = hasExitedCleanly && failed === 0 && tests > 0;
  return {
    ok,
    passed: count('pass'),
    failed: ok ? 0 : Math.max(failed, 1),
    skipped: Math.max(0, count('skipped') - deferred),
    deferred,
    notes: skips.map(
      (skip) => `${isForbiddenSkip(skip) ? '✘ must not be skipped in CI' : 'skipped'}: ${skip}`,
    ),
  };
}
