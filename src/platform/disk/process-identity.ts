/**
 * Identifies the process that owns a lock file, and checks whether it is still running.
 *
 * A pid alone is not enough, since pids are reused and each container has its own pid namespace. So a process is identified by its pid, its
 * start time in clock ticks (field 22 of `/proc/<pid>/stat`), and its "realm": the boot id, pid namespace and host name. The kernel can
 * only be queried about processes in the caller's realm. On systems without `/proc`, the start time is the wall-clock time at which Node
 * started, and a system command tells when the process that now has the pid was created.
 */

import { execFile } from 'node:child_process';
import { readFileSync, readlinkSync } from 'node:fs';
import { hostname } from 'node:os';
import { promisify } from 'node:util';
import { errnoOf } from './disk-error.ts';

/** PowerShell can take many seconds to start on a machine that is booting. */
const commandTimeoutMs = 30_000;
/** The system and Node may read the wall clock with different resolutions. */
const clockResolutionMs = 50;
/** Windows counts time in steps of 100 ns from the year 1601. */
const windowsEpochMs = Date.UTC(1601, 0);

export interface ProcessIdentity {
  readonly pid: number;
  /** The start time as a decimal string. It distinguishes processes that had the same pid. */
  readonly startTime: string;
  /** The boot id, pid namespace and host name within which the pid is unique. Safe to use in a file name. */
  readonly realm: string;
}

export function currentProcessIdentity(): ProcessIdentity {
  const kernelStartTime = readProcessStat(process.pid)?.startTime;
  return {
    pid: process.pid,
    startTime: kernelStartTime ?? String(Math.round(performance.timeOrigin)),
    realm: currentRealm(),
  };
}

/**
 * Whether a process in this process's realm is still running. A zombie normally counts as exited, since its files are closed. The exception
 * is a zombie with a remaining thread: a process killed during an fsync holds its files and ports until the disk responds.
 */
export function isRunning(identity: ProcessIdentity): boolean {
  const stat = readProcessStat(identity.pid);
  if (stat !== undefined) return stat.startTime === identity.startTime && !stat.hasExited;
  if (identity.pid === process.pid) return identity.startTime === currentProcessIdentity().startTime;
  try {
    process.kill(identity.pid, 0);
    return true;
  } catch (error) {
    // `EPERM` means that the process exists but belongs to another user.
    return errnoOf(error) === 'EPERM';
  }
}

/**
 * Whether the pid of a process without `/proc` now belongs to a process that was created later. If the system gives no answer, this is
 * false, so that a process is never taken for dead without proof. With `/proc`, `isRunning` has already compared the start times.
 */
export async function isPidReused({ pid, startTime, realm }: ProcessIdentity): Promise<boolean> {
  if (!realm.startsWith('0-0-')) return false;
  const { program, args, parseMs } = creationTimeCommand(process.platform, pid);
  const options = {
    timeout: commandTimeoutMs,
    windowsHide: true,
    env: { ...process.env, LC_ALL: 'C', TZ: 'UTC' },
  };
  const { stdout } = await promisify(execFile)(program, args, options).catch(() => ({ stdout: '' }));
  return parseMs(stdout.trim()) > Number(startTime) + clockResolutionMs;
}

interface CreationTimeCommand {
  readonly program: string;
  readonly args: readonly string[];
  /** Converts the output to milliseconds since the Unix epoch, rounded down; NaN if it is no time. */
  readonly parseMs: (output: string) => number;
}

/** The command that prints when a process was created, even one of another user. */
export function creationTimeCommand(platform: NodeJS.Platform, pid: number): CreationTimeCommand {
  if (platform === 'win32') {
    const script = `(Get-CimInstance Win32_Process -Filter 'ProcessId=${pid}').CreationDate.ToFileTimeUtc()`;
    return {
      program: 'powershell.exe',
      args: ['-NoProfile', '-Command', script],
      parseMs: (output) => (/^\d+$/.test(output) ? Number(BigInt(output) / 10_000n) + windowsEpochMs : NaN),
    };
  }
  return {
    program: 'ps',
    args: ['-o', 'lstart=', '-p', String(pid)],
    parseMs: (output) => Date.parse(`${output} UTC`),
  };
}

/**
 * Whether two realms have the same boot id and pid namespace, ignoring host names. Always true on systems without `/proc`, where the caller
 * must distinguish processes with the same pid by other means.
 */
export function sharesPidNamespace(realm: string, other: string): boolean {
  const [bootId, namespace] = realm.split('-');
  const [otherBootId, otherNamespace] = other.split('-');
  return bootId === otherBootId && namespace === otherNamespace;
}

function currentRealm(): string {
  const bootId = readText('/proc/sys/kernel/random/boot_id').slice(0, 8);
  const namespace = readPidNamespace().replaceAll(/\D/g, '');
  return `${bootId || '0'}-${namespace || '0'}-${encodeURIComponent(hostname()).slice(0, 64)}`;
}

function readProcessStat(pid: number): ProcessStat | undefined {
  return parseProcessStat(readText(`/proc/${pid}/stat`));
}

export interface ProcessStat {
  readonly startTime: string;
  /** True for a zombie without other threads. */
  readonly hasExited: boolean;
}

/** Parses the content of `/proc/<pid>/stat` (see proc(5)). Returns undefined if the text is malformed. */
export function parseProcessStat(text: string): ProcessStat | undefined {
  // The command name in the second field may contain spaces and parentheses, so count fields from the last closing parenthesis.
  const fields = text.slice(text.lastIndexOf(')') + 2).split(' ');
  const [state] = fields;
  const threadCount = Number(fields[17]);
  const startTime = fields[19];
  if (state === undefined || startTime === undefined) return undefined;
  return { startTime, hasExited: (state === 'Z' || state === 'X') && !(threadCount > 1) };
}

function readText(path: string): string {
  try {
    return readFileSync(path, 'utf8').trim();
  } catch {
    // The system is not Linux, the process is gone, or this user may not read the file. All of these mean "unknown".
    return '';
  }
}

function readPidNamespace(): string {
  try {
    return readlinkSync('/proc/self/ns/pid');
  } catch {
    // Only Linux has pid namespaces.
    return '';
  }
}
