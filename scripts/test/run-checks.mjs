/**
 * `make test`: runs the checks, and the fast tests, and prints one summary. `--system` runs the other tests instead
 * (`suites.mjs`), `--all` runs both kinds, and `--quick` runs the fixed subset of `make test-quick`.
 *
 * Each check is an npm script and can be run alone. All of them run even if one fails, so that a formatting error cannot hide a broken
 * test. A test stage fails if it runs no tests. In CI, a skipped test also counts as a failure, unless the platform cannot support that
 * test (`test/support/skips.ts`). Arguments select stages: `npm test -- fmtcheck lint`.
 *
 * The output of a stage is shown only if the stage fails. `--verbose` shows all output as it arrives. Runs that name the same file
 * in `MINI_DYNAMO_SUMMARY` add up: each prints the summary of all so far.
 */

import { spawn } from 'node:child_process';
import { existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { constants, setPriority, tmpdir } from 'node:os';
import path from 'node:path';
import { parseArgs, stripVTControlCharacters } from 'node:util';
import { npmCommand } from '../npm-command.mjs';
import { deferredReason, isInContinuousIntegration, isInGate, unsupportedPrefix } from './environment.mjs';
import { readEvents } from './event-log.mjs';
import { slowTitle } from './suites.mjs';

/** @typedef {import('./event-log.mjs').LoggedEvent} LoggedEvent */
/** @typedef {{ stage: string, ok: boolean, seconds: number, events: LoggedEvent[] }} StageResult */

const progressIntervalMs = 10_000;

const flag = /** @type {const} */ ({ type: 'boolean', default: false });
const { values, positionals: requestedStages } = parseArgs({
  options: { quick: flag, system: flag, all: flag, verbose: flag },
  allowPositionals: true,
});
const scope = (values.all && 'all') || (values.system && 'system') || 'node';
/** The stages, which all run concurrently. Only outside `make test` does lint have the rules that need types, so the gate runs it there. */
const stages = values.quick
  ? ['fmtcheck', 'typecheck', 'test:store']
  : [
      ...(scope === 'system' ? [] : ['fmtcheck', 'typecheck']),
      ...(scope === 'node' && isInGate() ? [] : ['lint']),
      'test:unit',
      'test:e2e',
    ];
/**
 * Stages that run at low CPU priority, so that they do not starve the end-to-end tests of timeouts and failover. `make test` and the gate
 * have none: on a busy machine, they would hardly run at all.
 */
const background = scope === 'node' || isInGate() ? [] : stages.filter((stage) => stage !== 'test:e2e');

const unknown = requestedStages.filter((name) => !stages.includes(name));
if (unknown.length > 0) {
  console.error(`no such check: ${unknown.join(', ')}; there are ${stages.join(', ')}`);
  process.exit(1);
}

process.env['MINI_DYNAMO_TESTS'] = scope;
const selectedStages = requestedStages.length > 0 ? requestedStages : stages;
const summaryFile = process.env['MINI_DYNAMO_SUMMARY'];
// Some tests run this script themselves.
delete process.env['MINI_DYNAMO_SUMMARY'];
console.log(`running ${selectedStages.join(', ')}`);
// Build the bundle once up front, so that concurrent stages do not race to write it.
if (selectedStages.some((stage) => stage.startsWith('test:'))) {
  const { bundleCli } = await import('../build/bundle-cli.mjs');
  process.env['NODE_OPTIONS'] = await bundleCli();
}
const logFolder = mkdtempSync(path.join(tmpdir(), 'mini-dynamo-events-'));
const portClaimsFolder = mkdtempSync(path.join(tmpdir(), 'mini-dynamo-ports-'));
const runningStages = new Set(selectedStages);
const progress = setInterval(printProgress, progressIntervalMs);
const ownResults = await Promise.all(selectedStages.map(run));
clearInterval(progress);
for (const folder of [logFolder, portClaimsFolder]) rmSync(folder, { recursive: true });

/** @type {StageResult[]} */
const results =
  summaryFile !== undefined && existsSync(summaryFile) ? JSON.parse(readFileSync(summaryFile, 'utf8')) : [];
results.push(...ownResults);
if (summaryFile !== undefined) writeFileSync(summaryFile, JSON.stringify(results));
if (process.env['COSTS'] !== undefined) printSlowestTests();
printSummary();
process.exitCode = results.every(({ ok }) => ok) ? 0 : 1;

/**
 * Runs one stage, and counts its tests. A stage that is not a test suite, such as lint, counts as one test.
 * @param {string} stage
 * @returns {Promise<StageResult>}
 */
async function run(stage) {
  const startedMs = performance.now();
  const child = spawn(...npmCommand(['run', '--silent', stage]), {
    stdio: ['ignore', 'pipe', 'pipe'],
    env: {
      ...process.env,
      MINI_DYNAMO_EVENTS: logFileOf(stage),
      MINI_DYNAMO_PORT_CLAIMS: portClaimsFolder,
      ...(process.stdout.isTTY && { FORCE_COLOR: '1' }),
    },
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
  const events = judgeStage(stage, code);
  const ok = !events.some(({ kind }) => kind === 'failed');
  runningStages.delete(stage);
  if (!values.verbose && (!ok || process.env['COSTS'] !== undefined)) {
    console.log(`\n── ${stage} ──\n${dropPassedTests(output)}`.trimEnd());
  }
  return { stage, ok, seconds, events };
}

/** @param {string} output */
function dropPassedTests(output) {
  return output
    .split('\n')
    .filter((line) => !/^\s*[✔▶ℹ] /.test(stripVTControlCharacters(line)))
    .join('\n');
}

/** @param {string} stage */
function logFileOf(stage) {
  return path.join(logFolder, stage.replace(':', '-'));
}

/**
 * The events of a stage that has exited, with a failure for each forbidden skip, and for a fault that no test has reported.
 * @param {string} stage
 * @param {unknown} exitCode
 * @returns {LoggedEvent[]}
 */
function judgeStage(stage, exitCode) {
  const events = readEvents(logFileOf(stage)).filter(
    ({ kind, reason }) => !(scope === 'node' && kind === 'skipped' && reason === deferredReason),
  );
  for (const skip of ofKind(events, 'skipped')) {
    if (!isInContinuousIntegration() || skip.reason?.startsWith(unsupportedPrefix)) continue;
    skip.kind = 'failed';
    skip.reason = `must not be skipped in CI: ${skip.reason ?? ''}`;
  }
  if (ofKind(events, 'failed').length > 0) return events;
  const whole = { file: stage, title: 'the stage as a whole' };
  if (exitCode !== 0) return [...events, { kind: 'failed', ...whole, reason: 'see its output above' }];
  if (!stage.startsWith('test:')) return [{ kind: 'passed', ...whole }];
  return ofKind(events, 'passed').length > 0
    ? events
    : [...events, { kind: 'failed', ...whole, reason: 'it ran no test' }];
}

function printProgress() {
  const states = Array.from(runningStages, (stage) => {
    const events = readEvents(logFileOf(stage));
    if (events.length === 0) return stage;
    const failed = ofKind(events, 'failed').length;
    const files = `${ofKind(events, 'finished').length} of ${ofKind(events, 'queued').length} files`;
    return `${stage} (${files}${failed > 0 ? `, ${failed} failed` : ''})`;
  });
  console.log(`${process.uptime().toFixed(0).padStart(4)} s: ${states.join(', ')}`);
}

function printSlowestTests() {
  const tests = ownResults
    .flatMap(({ stage, events }) => (stage === 'test:e2e' ? [] : ofKind(events, 'passed')))
    .filter(({ title = '' }) => !slowTitle.test(title))
    .toSorted((one, other) => (other.durationMs ?? 0) - (one.durationMs ?? 0));
  console.log('\nthe slowest unit tests without a tag, in seconds');
  for (const { file, title = '', durationMs = 0 } of tests.slice(0, 10)) {
    console.log(`${(durationMs / 1000).toFixed(1).padStart(7)} ${file}: ${title}`);
  }
}

function printSummary() {
  const failures = results.flatMap(({ events }) => ofKind(events, 'failed'));
  // CI logs are often truncated to their last lines, so repeat the failures at the end.
  for (const { file, title = '', reason = '' } of failures)
    console.log(`\n✘ ${file}: ${title}\n${reason.slice(0, 1_000)}`);
  console.log('');
  for (const { stage, ok, seconds } of results) {
    console.log(`${ok ? '✔' : '✘'} ${stage.padEnd(10)} ${seconds.toFixed(1).padStart(6)} s`);
  }
  // If both `make test` and `make test-system` have run a file, only the later, complete run counts, apart from failures.
  const byFile = new Map(
    results.flatMap(({ events }) =>
      Array.from(new Set(events.map(({ file }) => file)), (file) => /** @type {const} */ ([file, events])),
    ),
  );
  const latest = results.flatMap(({ events }) => events.filter(({ file }) => byFile.get(file) === events));
  for (const { title = '', reason = '' } of ofKind(latest, 'skipped'))
    console.log(`skipped: ${title} # ${reason}`);
  if (scope === 'node' && !values.quick)
    console.log('make test-system runs the slow tests, and those that need more than Node');
  console.log(`${ofKind(latest, 'passed').length} passed, ${failures.length} failed`);
}

/**
 * @param {readonly LoggedEvent[]} events
 * @param {LoggedEvent['kind']} kind
 */
function ofKind(events, kind) {
  return events.filter((event) => event.kind === kind);
}
