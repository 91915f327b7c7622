/** Describes the machine that runs the benchmark, which readers need in order to interpret the results. */

import { execFileSync } from 'node:child_process';
import { fdatasyncSync, mkdtempSync, openSync, closeSync, rmSync, writeSync } from 'node:fs';
import { arch, availableParallelism, cpus, release, tmpdir, totalmem, type } from 'node:os';
import { join } from 'node:path';

const syncs = 200;
const pageBytes = 4_096;

/** The CPU model and core count. They are the same in all results from one machine. */
export interface Cpus {
  readonly cpu: string;
  readonly cores: number;
}

interface Machine extends Cpus {
  readonly memoryBytes: number;
  readonly system: string;
  readonly node: string;
  readonly syncUs: Readonly<Record<'p50' | 'p99', number>>;
}

export function describeCpus(): Cpus {
  return { cpu: cpus()[0]?.model ?? 'unknown', cores: availableParallelism() };
}

/** Describes this machine, and measures how long its disk takes to fsync a page. */
export function describeMachine(): Machine {
  return {
    ...describeCpus(),
    memoryBytes: totalmem(),
    system: `${type()} ${release()} ${arch()}`,
    node: process.version,
    syncUs: measureSyncs(),
  };
}

/** The hash of the checked-out commit, followed by "and changes" if src/ has uncommitted changes. */
export function describeCommit(): string {
  try {
    const options = { cwd: import.meta.dirname, encoding: 'utf8' } as const;
    const commit = execFileSync('git', ['rev-parse', '--short', 'HEAD'], options).trim();
    const changed = execFileSync('git', ['status', '--porcelain', '--', ':/src'], options) !== '';
    return changed ? `${commit} and changes` : commit;
  } catch {
    return 'unknown';
  }
}

function measureSyncs(): Machine['syncUs'] {
  const folder = mkdtempSync(join(tmpdir(), 'mini-dynamo-sync-'));
  const file = openSync(join(folder, 'file'), 'w');
  try {
    const page = Buffer.alloc(pageBytes, 'x');
    const times = Array.from({ length: syncs }, () => {
      const startedMs = performance.now();
      writeSync(file, page);
      fdatasyncSync(file);
      return (performance.now() - startedMs) * 1_000;
    }).toSorted((left, right) => left - right);
    const at = (share: number): number => Math.round(times[Math.floor(share * syncs)] ?? 0);
    return { p50: at(0.5), p99: at(0.99) };
  } finally {
    closeSync(file);
    rmSync(folder, { recursive: true, force: true });
  }
}
