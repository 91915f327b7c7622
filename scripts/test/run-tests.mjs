/**
 * Runs the test files that match the given globs, in the order of the globs. One process per core, up to four, takes files from a shared
 * queue, so that all finish at about the same time. The run fails if a test fails, or if a process exits before its tests have finished.
 *
 * The CLI is bundled first, since many tests start it.
 *
 * Failed files are not retried. `--end-to-end` gives each file its own process. Without globs, the files are those of `suites.mjs`,
 * or of `gate.mjs`.
 *
 * With `COSTS=1` in the environment, a table shows how many seconds of CPU time each file took.
 *
 * `node --test` starts a process for each file, which doubles the CPU time of small files.
 */

import { fork } from 'node:child_process';
import { once } from 'node:events';
import { globSync } from 'node:fs';
import { availableParallelism } from 'node:os';
import path from 'node:path';
import { parseArgs } from 'node:util';
import { bundleCli } from '../build/bundle-cli.mjs';
import { isInGate, testScope } from './environment.mjs';
import { logEvent } from './event-log.mjs';
import { listGateSuite } from './gate.mjs';
import { isEndToEnd, listSuite, slowTitle } from './suites.mjs';

const { values, positionals } = parseArgs({
  options: { 'end-to-end': { type: 'boolean', default: false } },
  allowPositionals: true,
});
const isShortRun = testScope() === 'node';
/** Maximum test files per process. Processes are reused because each spends seconds on loading and compiling what all tests need. */
const filesPerProcessMax = (values['end-to-end'] && 1) || (isShortRun ? Infinity : 120);
const processes = Math.min(availableParallelism(), 4);
const listFiles = isInGate() ? listGateSuite : listSuite;
/** The files that no process has taken yet. */
const queue =
  positionals.length > 0
    ? [...new Set(positionals.flatMap((glob) => globSync(glob).toSorted()))]
    : listFiles(values['end-to-end'] ? 'e2e' : 'unit', testScope());
if (queue.length === 0) throw new Error('no test file matches');
// A process keeps the clock that its first file needs.
if (filesPerProcessMax > 1 && new Set(queue.map(isEndToEnd)).size > 1)
  throw new Error('unit and end-to-end files cannot share a process: pass --end-to-end');
for (const file of queue) logEvent({ kind: 'queued', file });
const execArgv = ['spec', new URL('event-log.mjs', import.meta.url).href].flatMap((reporter) => [
  `--test-reporter=${reporter}`,
  '--test-reporter-destination=stdout',
]);
if (isShortRun) execArgv.push(`--test-skip-pattern=${slowTitle.source}`);
// Caches the compiled TypeScript sources across processes and runs.
const compileCache = path.join(import.meta.dirname, '../../node_modules/.cache/mini-dynamo');
/** @type {NodeJS.ProcessEnv} */
const environment = {
  // Cached code has no coverage counters.
  NODE_COMPILE_CACHE: process.env['NODE_V8_COVERAGE'] === undefined ? compileCache : undefined,
  ...process.env,
  NODE_OPTIONS: await bundleCli(),
  MINI_DYNAMO_SWEEPS: isShortRun ? 'sample' : 'full',
  // Some tests run this script themselves.
  MINI_DYNAMO_GATE: undefined,
};

/** CPU time by file. @type {Map<string, number>} */
const costs = new Map();

await Promise.all(Array.from({ length: processes }, runFiles));
if (process.env['COSTS'] !== undefined) printCosts();

/** Starts test processes, one at a time, until no files are left. */
async function runFiles() {
  while (queue.length > 0) {
    const { assignedFiles, output, exitReason } = await runProcess();
    process.stdout.write(output);
    if (exitReason === undefined) continue;
    console.log(`✘ ${exitReason} of the process that ran ${assignedFiles.join(', ')}`);
    process.exitCode = 1;
  }
}

/** Runs some of the files in one process. Its output is buffered until it exits, so that lines of two processes do not mix. */
async function runProcess() {
  const child = fork(path.join(import.meta.dirname, 'worker-process.mjs'), {
    silent: true,
    execArgv,
    env: environment,
  });
  /** @type {string[]} */
  const assignedFiles = [];
  // The child asks for its next file.
  child.on('message', (/** @type {{ seconds: number }} */ { seconds }) => {
    const last = assignedFiles.at(-1);
    if (last !== undefined) costs.set(last, seconds);
    const file = assignedFiles.length < filesPerProcessMax ? queue.shift() : undefined;
    if (file !== undefined) assignedFiles.push(file);
    child.send({ file });
  });
  /** @type {Buffer[]} */
  const output = [];
  for (const stream of [child.stdout, child.stderr]) {
    stream?.on('data', (/** @type {Buffer} */ chunk) => output.push(chunk));
  }
  await once(child, 'close');
  const exitReason = child.exitCode === 0 ? undefined : (child.signalCode ?? `exit code ${child.exitCode}`);
  return { assignedFiles, output: Buffer.concat(output).toString(), exitReason };
}

function printCosts() {
  const byCost = [...costs].toSorted(([, one], [, other]) => other - one);
  const total = byCost.reduce((sum, [, seconds]) => sum + seconds, 0);
  console.log(`\n${total.toFixed(1).padStart(7)} seconds of processor time, of which`);
  for (const [file, seconds] of byCost) {
    if (seconds >= 0.5) console.log(`${seconds.toFixed(1).padStart(7)} ${file}`);
  }
}
