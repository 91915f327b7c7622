/**
 * Runs the tests that a mutation lists, and reports which of them caught the mutant.
 *
 * A mutant may loop forever or exhaust memory, so each run has its own process group, a deadline and a heap limit. A run that misses
 * its deadline does not count as caught, since on a busy machine its tests may have been about to pass.
 *
 * Test files run in the worker process of `make test`, so property-based tests use the same fixed seed in both. Nodes run from the
 * mutated sources: the bundle of `make test` replaces only the entry point of the checkout, which has another path.
 */

import { spawn } from 'node:child_process';
import { readdirSync, readFileSync, realpathSync } from 'node:fs';
import { constants, setPriority } from 'node:os';
import path from 'node:path';
import { stripVTControlCharacters } from 'node:util';
import { waitTimeoutMs } from '../e2e/wait-timeout.ts';
import type { Mutation } from './mutation.ts';

const heapMiB = 1_024;
/** Whether `killNodes` can list processes. */
const canKillNodes = process.platform === 'linux';
/** The complete TAP report of a failed test. */
const failureReportPattern = /^ *not ok \d+ [^]*?^ *\.\.\.$/m;

export type MutantResult =
  | { readonly kind: 'caught'; readonly by: string }
  | { readonly kind: 'survived' }
  /** No check failed, but this one did not end in time. */
  | { readonly kind: 'timed-out'; readonly check: string }
  /** The mutated module fails to load, so test failures would prove nothing. */
  | { readonly kind: 'broken'; readonly output: string };

interface RunResult {
  /** The exit code; undefined if the run missed its deadline. */
  readonly exitCode: number | undefined;
  readonly output: string;
}

interface Command {
  /** The arguments of Node. */
  readonly args: readonly string[];
  /** The test file to assign to the process, if it is a test worker. */
  readonly file?: string;
}

/** `timeoutMs` applies to each test file, and to the seeds as a whole. */
export async function testMutant(root: string, mutation: Mutation, timeoutMs: number): Promise<MutantResult> {
  const { tests, seeds } = mutation;
  const args = ['--input-type=module', '--eval', `await import('./${mutation.file}')`];
  const loading = await run(root, { args }, timeoutMs);
  if (loading.exitCode === undefined) return { kind: 'timed-out', check: `loading \`${mutation.file}\`` };
  if (loading.exitCode !== 0) return { kind: 'broken', output: loading.output };
  let overdueCheck: string | undefined;
  for (const file of tests) {
    const { exitCode, output } = await run(root, testCommand(file), timeoutMs);
    if (exitCode === undefined && !failureReportPattern.test(output)) overdueCheck = `\`${file}\``;
    else if (exitCode !== 0) return { kind: 'caught', by: `\`${file}\`: ${firstFailure(output)}` };
  }
  if (seeds !== undefined) {
    const { exitCode, output } = await run(root, seedCommand(seeds), timeoutMs);
    if (exitCode === undefined) overdueCheck = 'a seed';
    else if (exitCode !== 0) return { kind: 'caught', by: brokenSeed(output) };
  }
  return overdueCheck === undefined ? { kind: 'survived' } : { kind: 'timed-out', check: overdueCheck };
}

/** Runs the mutations' tests on unmodified copies of the sources. Returns the output of the failures, or '' if all pass. */
export async function testBaseline(
  roots: readonly string[],
  mutations: readonly Mutation[],
  timeoutMs: number,
): Promise<string> {
  const files = new Set(mutations.flatMap((mutation) => mutation.tests));
  const commands = [...files].map(testCommand);
  const ranges = mutations.flatMap((mutation) => mutation.seeds ?? []);
  const widest = ranges.sort((one, other) => other.count - one.count)[0];
  if (widest !== undefined) commands.push(seedCommand(widest));
  const queue = commands.values();
  const failures: string[] = [];
  await Promise.all(
    roots.map(async (root) => {
      for (const command of queue) {
        const { exitCode, output } = await run(root, command, timeoutMs);
        const reason = exitCode === undefined ? 'It did not end in time; raise --timeout.' : output;
        if (exitCode !== 0) failures.push(`${command.file ?? command.args.join(' ')}\n${reason}`);
      }
    }),
  );
  return failures.join('\n');
}

function testCommand(file: string): Command {
  return { args: ['--test-reporter=tap', 'scripts/test/worker-process.mjs'], file };
}

function seedCommand({ from, count }: { readonly from: number; readonly count: number }): Command {
  const range = ['--seed', String(from), '--seeds', String(count)];
  return { args: ['src/cli/main.ts', 'simulate', '--jobs', '1', ...range] };
}

function run(root: string, { args, file }: Command, timeoutMs: number): Promise<RunResult> {
  const isEndToEnd = file?.startsWith('test/e2e/') === true;
  // An end-to-end test may notice a mutant only when one of its waits gives up.
  const limitMs = isEndToEnd ? timeoutMs + waitTimeoutMs : timeoutMs;
  return new Promise((resolve, reject) => {
    const child = spawn(process.execPath, [`--max-old-space-size=${heapMiB}`, ...args], {
      cwd: root,
      detached: true,
      // The cache checks each file's content, so a mutated file is compiled again.
      env: { ...process.env, NODE_COMPILE_CACHE: path.join(root, 'cache'), TMPDIR: path.join(root, 'tmp') },
      stdio: ['ignore', 'pipe', 'pipe', file === undefined ? 'ignore' : 'ipc'],
    });
    const files = [file];
    // The callback ignores the error of sending to a process that has been killed.
    child.on('message', () => child.send({ file: files.shift() }, () => {}));
    const { pid } = child;
    // Real nodes have real deadlines. At the lowest priority they could miss one, and the failure would count as a catch.
    if (pid !== undefined && !isEndToEnd) setPriority(pid, constants.priority.PRIORITY_LOW);
    let output = '';
    let isOverdue = false;
    const gather = (text: string): void => {
      output = (output + text).slice(-200_000);
      // One failure decides the run. Without `killNodes`, an end-to-end test must go on, to stop its nodes itself.
      if ((!isEndToEnd || canKillNodes) && failureReportPattern.test(output)) killGroup();
    };
    child.stdout?.setEncoding('utf8').on('data', gather);
    child.stderr?.setEncoding('utf8').on('data', gather);
    // Kill the whole process group, because tests start child processes.
    const killGroup = (): void => {
      if (pid !== undefined) kill(-pid);
      if (isEndToEnd && canKillNodes) killNodes(root);
    };
    const timer = setTimeout(() => {
      isOverdue = true;
      killGroup();
    }, limitMs);
    process.once('exit', killGroup);
    child.on('error', reject);
    child.on('close', (code) => {
      clearTimeout(timer);
      process.off('exit', killGroup);
      if (isEndToEnd) killGroup();
      resolve({ exitCode: isOverdue ? undefined : (code ?? 1), output });
    });
  });
}

/** Kills the processes that run the program of this copy of the sources. A node of a local cluster has its own process group. */
function killNodes(root: string): void {
  const mainPath = path.join(realpathSync(root), 'src/cli/main.ts');
  for (const pid of readdirSync('/proc').filter((name) => /^\d+$/.test(name))) {
    if (readArguments(pid).includes(mainPath)) kill(Number(pid));
  }
}

/** Empty if the process has exited, or is hidden from this user. */
function readArguments(pid: string): readonly string[] {
  try {
    return readFileSync(`/proc/${pid}/cmdline`, 'utf8').split('\0');
  } catch {
    return [];
  }
}

/** A negative `pid` means a process group. */
function kill(pid: number): void {
  try {
    process.kill(pid, 'SIGKILL');
  } catch (error) {
    // ESRCH means that the processes have already exited.
    if (!(error instanceof Error && 'code' in error && error.code === 'ESRCH')) throw error;
  }
}

/** The title of the first test that failed. TAP output lists a suite's tests before the suite itself. */
function firstFailure(output: string): string {
  const titles = Array.from(
    stripVTControlCharacters(output).matchAll(/^\s*not ok \d+ - (.+)$/gm),
    ([, title = '']) => title,
  );
  return titles.find((title) => !title.endsWith('.test.ts')) ?? 'the file as a whole';
}

/** Extracts the failing seed and the violated guarantee from the simulator's output. */
function brokenSeed(output: string): string {
  const [, seed = '?', guarantee = 'a promise'] =
    /seed (\d+) breaks ([\w-]+)/.exec(stripVTControlCharacters(output)) ?? [];
  return `seed ${seed}: ${guarantee}`;
}
