/** Runs nightly jobs one at a time, since many of them need idle cores. A failure does not stop the later jobs. */

import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { closeSync, mkdirSync, openSync } from 'node:fs';
import { dirname, join } from 'node:path';

import type { Job } from './jobs.ts';

export interface JobResult {
  readonly name: string;
  readonly verdict: 'passed' | 'failed' | 'not run';
  readonly minutes?: number;
  /** Why the job has not passed. */
  readonly reason?: string;
}

interface RunOptions {
  /** Gets one log for each job. */
  readonly folder: string;
  /** Stops the running job, and starts no other. */
  readonly signal: AbortSignal;
  readonly print: (line: string) => void;
}

/** The exit code of `timeout` for a command that it has stopped. */
const timeoutCode = 124;

/** The jobs with these names or in these groups, in the order given; all jobs if there is no name. Throws for an unknown name. */
export function selectJobs(jobs: readonly Job[], names: readonly string[]): readonly Job[] {
  const selected = names.flatMap((wanted) => {
    const matches = jobs.filter(({ name }) => `${name}/`.startsWith(`${wanted.toLowerCase()}/`));
    if (matches.length > 0) return matches;
    throw new RangeError(
      `there is no job "${wanted}"; the jobs are ${jobs.map(({ name }) => name).join(', ')}`,
    );
  });
  return names.length === 0 ? jobs : [...new Set(selected)];
}

export async function runJobs(jobs: readonly Job[], options: RunOptions): Promise<readonly JobResult[]> {
  const results: JobResult[] = [];
  for (const job of jobs) {
    const reason = options.signal.aborted ? 'interrupted' : checkSupport(job);
    const result: JobResult =
      reason === undefined ? await runJob(job, options) : { name: job.name, verdict: 'not run', reason };
    options.print(`${job.name}: ${result.verdict}`);
    results.push(result);
  }
  return results;
}

/** A Markdown table, and the totals. */
export function formatResults(results: readonly JobResult[]): string {
  const rows = results.map(
    ({ name, verdict, minutes, reason = '' }) =>
      `| ${name} | ${verdict} | ${minutes?.toFixed(1) ?? ''} | ${reason} |`,
  );
  const totals = ['passed', 'failed', 'not run'].map(
    (wanted) => `${results.filter(({ verdict }) => verdict === wanted).length} ${wanted}`,
  );
  return ['| job | result | minutes | reason |', '|---|---|--:|---|', ...rows, '', totals.join(', ')].join(
    '\n',
  );
}

function checkSupport(job: Job): string | undefined {
  if (process.platform !== 'linux') return 'it needs Linux';
  return job.needsRoot && process.getuid?.() !== 0 ? 'it needs root' : job.checkSupport?.();
}

async function runJob(
  { name, command, minutesMax, tools }: Job,
  { folder, signal, print }: RunOptions,
): Promise<JobResult> {
  const logPath = join(folder, `${name}.log`);
  print(`${name}: ${command.trim()} > ${logPath}`);
  mkdirSync(dirname(logPath), { recursive: true });
  const log = openSync(logPath, 'w');
  const startedAtMs = performance.now();
  const script =
    tools === undefined ? command : `node scripts/test/install-test-tools.mjs ${tools} && ${command}`;
  // `timeout` passes each signal to the job's whole process group. With CI set, a test whose program is missing fails instead of skipping.
  const child = spawn('timeout', ['--kill-after=1m', `${minutesMax}m`, 'sh', '-c', script], {
    stdio: ['ignore', log, log],
    env: { ...process.env, CI: 'true' },
  });
  closeSync(log);
  const stop = (): void => void child.kill();
  signal.addEventListener('abort', stop);
  await once(child, 'exit');
  signal.removeEventListener('abort', stop);
  const minutes = (performance.now() - startedAtMs) / 60_000;
  if (signal.aborted) return { name, verdict: 'not run', minutes, reason: 'interrupted' };
  if (child.exitCode === 0) return { name, verdict: 'passed', minutes };
  const cause =
    child.exitCode === timeoutCode ? 'timed out' : (child.signalCode ?? `exit code ${child.exitCode}`);
  return { name, verdict: 'failed', minutes, reason: `${cause}; see ${logPath}` };
}
