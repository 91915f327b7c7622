/**
 * Reads the resource usage of processes from `/proc`: memory, CPU time and disk writes. Also reads the CPU usage of the whole machine.
 *
 * On systems other than Linux, or if a process has exited, the per-process functions return undefined and the report omits the value.
 */

import { execFileSync } from 'node:child_process';
import { readdirSync, readFileSync } from 'node:fs';
import { readdir, stat } from 'node:fs/promises';
import { cpus } from 'node:os';
import { join } from 'node:path';

/** The total resident memory of the processes, in bytes. */
export function readResidentBytes(pids: readonly number[]): number | undefined {
  return sumOverProcesses(pids, (pid) => kibibytes(/^VmRSS:\s+(\d+) kB$/m, `/proc/${pid}/status`));
}

/**
 * Bytes that the processes have written to disk. The kernel counts whole pages as they become dirty. So appending 100 bytes to a log and
 * fsyncing it counts as a whole page, which matches what the disk writes.
 */
export function readWrittenBytes(pids: readonly number[]): number | undefined {
  return sumOverProcesses(pids, (pid) => {
    const text = readFileSync(`/proc/${pid}/io`, 'utf8');
    return Number(/^write_bytes: (\d+)$/m.exec(text)?.[1]);
  });
}

/** CPU seconds that the processes have used since they started, summed over all threads. */
export function readCpuSeconds(pids: readonly number[]): number | undefined {
  return sumOverProcesses(pids, (pid) => {
    ticksPerSecond ??= Number(execFileSync('getconf', ['CLK_TCK'], { encoding: 'utf8' }));
    return parseTicks(readFileSync(`/proc/${pid}/stat`, 'utf8')) / ticksPerSecond;
  });
}

let ticksPerSecond: number | undefined;

/**
 * Parses the CPU ticks (fields 14 and 15) from `/proc/<pid>/stat`. Fields are counted from the end of the process name, because the name
 * may contain spaces and parentheses.
 */
export function parseTicks(stat: string): number {
  const fields = stat.slice(stat.lastIndexOf(')') + 2).split(' ');
  return Number(fields[11]) + Number(fields[12]);
}

/** CPU seconds used since boot, summed over all of the machine's cores. */
export function machineCpuSeconds(): number {
  return cpus().reduce(
    (sum, { times }) => sum + (times.user + times.nice + times.sys + times.irq) / 1_000,
    0,
  );
}

/** The total size of the files in a folder and its subfolders. Files that are deleted during the scan are ignored. */
export async function bytesInFolder(folder: string): Promise<number> {
  const entries = await readdir(folder, { recursive: true, withFileTypes: true });
  const sizes = await Promise.all(
    entries
      .filter((entry) => entry.isFile())
      .map(
        async (entry) => (await stat(join(entry.parentPath, entry.name)).catch(() => undefined))?.size ?? 0,
      ),
  );
  return sizes.reduce((sum, size) => sum + size, 0);
}

/** The pids of the nodes of a local cluster and their workers, from the pid files in their data directories. */
export function clusterPids(dataRoot: string): readonly number[] {
  const pids: number[] = [];
  const folders = readdirSync(dataRoot, { withFileTypes: true }).filter((entry) => entry.isDirectory());
  for (const { name } of folders) {
    const folder = join(dataRoot, name);
    if (readdirSync(folder).some((inside) => inside.startsWith('worker-'))) pids.push(...clusterPids(folder));
    for (const file of readdirSync(folder).filter((name) => name.endsWith('.pid'))) {
      // A pid file contains either a bare number or JSON with a `pid` field.
      const pid = /^\s*(\d+)\s*$|"pid":\s*(\d+)/.exec(readFileSync(join(folder, file), 'utf8'));
      if (pid !== null) pids.push(Number(pid[1] ?? pid[2]));
    }
  }
  return pids;
}

function kibibytes(pattern: RegExp, path: string): number {
  return Number(pattern.exec(readFileSync(path, 'utf8'))?.[1]) * 1_024;
}

function sumOverProcesses(pids: readonly number[], of: (pid: number) => number): number | undefined {
  if (pids.length === 0) return undefined;
  try {
    const sum = pids.reduce((total, pid) => total + of(pid), 0);
    return Number.isNaN(sum) ? undefined : sum;
  } catch {
    return undefined;
  }
}
