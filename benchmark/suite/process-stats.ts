/**
 * The resource use of processes, from `/proc`: memory, CPU time, bytes written to disks, and how busy the whole machine is.
 *
 * Linux only; elsewhere, or when a process is gone, the answer is undefined and the report leaves it out.
 */

import { execFileSync } from 'node:child_process';
import { readdirSync, readFileSync } from 'node:fs';
import { readdir, stat } from 'node:fs/promises';
import { cpus } from 'node:os';
import { join } from 'node:path';

/** Bytes of memory that the processes have resident, all together. */
export function residentBytesOf(pids: readonly number[]): number | undefined {
  return sumOverProcesses(pids, (pid) => kibibytes(/^VmRSS:\s+(\d+) kB$/m, `/proc/${pid}/status`));
}

/**
 * Bytes that the processes have sent towards a disk. The kernel counts whole pages when they become dirty, so a log to which a
 * hundred bytes are appended and fsynced is charged a whole page, which is what the disk writes.
 */
export function writtenBytesOf(pids: readonly number[]): number | undefined {
  return sumOverProcesses(pids, (pid) => {
    const text = readFileSync(`/proc/${pid}/io`, 'utf8');
    return Number(/^write_bytes: (\d+)$/m.exec(text)?.[1]);
  });
}

/** CPU seconds that the processes have used since they started, all their threads together. */
export function cpuSecondsOf(pids: readonly number[]): number | undefined {
  return sumOverProcesses(pids, (pid) => {
    ticksPerSecond ??= Number(execFileSync('getconf', ['CLK_TCK'], { encoding: 'utf8' }));
    return ticksOf(readFileSync(`/proc/${pid}/stat`, 'utf8')) / ticksPerSecond;
  });
}

let ticksPerSecond: number | undefined;

/** CPU seconds of the processes' main threads. The rest of `cpuSecondsOf` is compilation, garbage collection and file I/O. */
export function mainThreadSecondsOf(pids: readonly number[]): number | undefined {
  const nanoseconds = (pid: number): number =>
    Number.parseInt(readFileSync(`/proc/${pid}/task/${pid}/schedstat`, 'utf8'), 10);
  return sumOverProcesses(pids, (pid) => nanoseconds(pid) / 1e9);
}

/** The number of write system calls that the processes have made, to sockets and to files. */
export function writeCallsOf(pids: readonly number[]): number | undefined {
  return sumOverProcesses(pids, (pid) =>
    Number(/^syscw: (\d+)$/m.exec(readFileSync(`/proc/${pid}/io`, 'utf8'))?.[1]),
  );
}

/** Fields 14 and 15, counted after the name, which may itself hold spaces and brackets. */
export function ticksOf(stat: string): number {
  const fields = stat.slice(stat.lastIndexOf(')') + 2).split(' ');
  return Number(fields[11]) + Number(fields[12]);
}

/** CPU seconds that all of the machine's cores have spent on anything, since it started. */
export function machineCpuSeconds(): number {
  return cpus().reduce(
    (sum, { times }) => sum + (times.user + times.nice + times.sys + times.irq) / 1_000,
    0,
  );
}

/** Bytes of all files in a folder and those below it; files that go away meanwhile don't count. */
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
      // Either a bare number or JSON with a field `pid`.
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
