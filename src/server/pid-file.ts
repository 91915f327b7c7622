/**
 * `node.pid` in a data directory names the process that serves it, so that `ps`, `kill` and `down` find it.
 *
 * The node writes the file before it opens its store and removes it after a clean stop; a crash leaves it behind. The system
 * reuses pids, so the file also holds the start time of the process and its machine (boot, container). The file also identifies its
 * folder, so that it is ignored in a copy of the data directory. The file is not a lock: the disk port keeps a second process out
 * (`ports/disk.ts`).
 *
 *   {"pid":4711,"startTime":"…","realm":"…","startMark":"","folder":"2049:131",
 *    "address":"127.0.0.1:9001","tls":{"ca":"/etc/ca.crt","name":"n1"},"startedAtMs":1700000000000}
 */

import { execFile } from 'node:child_process';
import { mkdir, readFile, rename, rm, stat, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { promisify } from 'node:util';

import * as z from 'zod';

import { diskError, errnoOf } from '../platform/disk/disk-error.ts';
import { FileDisk } from '../platform/disk/file-disk.ts';
import { isRunning, ownIdentity, sharesPids } from '../platform/disk/process-identity.ts';
import { withReserve } from '../storage/node-files/reserve.ts';
import { formatAddress, type Address } from '../program/address.ts';

export const pidFileName = 'node.pid';
/** Names the process that starts the workers of a node. Each worker has its own `node.pid` too. */
export const workersPidFileName = 'workers.pid';

const run = promisify(execFile);
const startCommandTimeoutMs = 10_000;

/** Makes the system print a time in the same format, whatever the language and time zone of the terminal. */
const plainWords = { LC_ALL: 'C', TZ: 'UTC' } as const;

const pidFileSchema = z.object({
  pid: z.int().positive(),
  startTime: z.string(),
  realm: z.string(),
  startMark: z.string(),
  /** The folder that the file was written to, see `folderMark`. compat(0.1.0): that release leaves it out. */
  folder: z.string().optional(),
  address: z.string(),
  startedAtMs: z.int(),
});

export type RunningProcess = z.infer<typeof pidFileSchema>;

/** Names this process as the one that serves the data directory. */
export async function writePidFile(
  dataDirectory: string,
  address: Address,
  name = pidFileName,
): Promise<void> {
  await mkdir(dataDirectory, { recursive: true });
  const content: RunningProcess & Pick<Address, 'tls'> = {
    ...ownIdentity(),
    startMark: await startMarkOf(process.pid),
    folder: await folderMark(dataDirectory),
    address: formatAddress(address),
    ...(address.tls && { tls: address.tls }),
    startedAtMs: Date.now(),
  };
  const path = join(dataDirectory, name);
  const temporaryPath = `${path}.${process.pid}`;
  await withReserve(new FileDisk({ root: dataDirectory }), async () => {
    try {
      await writeFile(temporaryPath, `${JSON.stringify(content)}\n`);
      await rename(temporaryPath, path);
    } catch (cause) {
      await rm(temporaryPath, { force: true });
      throw diskError('write', `write ${path}`, cause);
    }
  });
}

/**
 * The process that served the data directory last, if it left without a clean stop. The caller holds the lock of the directory, so
 * that process has exited.
 */
export async function processBefore(dataDirectory: string): Promise<RunningProcess | undefined> {
  const written = await readPidFile(dataDirectory, pidFileName);
  if (written === undefined) return undefined;
  return (await isOfCopy(written, dataDirectory)) ? undefined : written;
}

/** Removes the file unless it names another process. */
export async function removePidFile(dataDirectory: string, name = pidFileName): Promise<void> {
  const written = await readPidFile(dataDirectory, name);
  if (written?.pid === process.pid) await rm(join(dataDirectory, name), { force: true });
}

/** The process that serves the data directory now; undefined when none does. */
export async function runningProcess(
  dataDirectory: string,
  name = pidFileName,
): Promise<RunningProcess | undefined> {
  const written = await readPidFile(dataDirectory, name);
  if (written === undefined || !(await stillRuns(written))) return undefined;
  return (await isOfCopy(written, dataDirectory)) ? undefined : written;
}

/** Whether the pid file was written in another folder, of which `dataDirectory` is a copy. */
async function isOfCopy({ folder }: RunningProcess, dataDirectory: string): Promise<boolean> {
  return folder !== undefined && folder !== (await folderMark(dataDirectory));
}

/** Distinguishes a folder from its copies: its device and inode numbers. */
async function folderMark(path: string): Promise<string> {
  const { dev, ino } = await stat(path, { bigint: true });
  return `${dev}:${ino}`;
}

/** Whether this exact process still runs, even if it has removed its file. */
export async function stillRuns(found: RunningProcess): Promise<boolean> {
  if (!sharesPids(found.realm, ownIdentity().realm) || !isRunning(found)) return false;
  return await hasStartMark(found.pid, found.startMark);
}

/** The content of the file, which may be out of date; undefined when it is missing or torn. */
async function readPidFile(dataDirectory: string, name: string): Promise<RunningProcess | undefined> {
  let text: string;
  try {
    text = await readFile(join(dataDirectory, name), 'utf8');
  } catch (error) {
    if (errnoOf(error) === 'ENOENT') return undefined;
    // An unreadable file could name a running process.
    throw error;
  }
  try {
    return pidFileSchema.parse(JSON.parse(text));
  } catch {
    // A power cut has torn the file and killed its process too.
    return undefined;
  }
}

/**
 * Whether the start time of the process equals `mark`, the time in its pid file. compat(0.1.0): that release wrote the time in its
 * terminal's locale.
 */
async function hasStartMark(pid: number, mark: string): Promise<boolean> {
  return (await startMarkOf(pid)) === mark || (await startMarkOf(pid, {})) === mark;
}

/**
 * The start time of a process as the system prints it, where there is no `/proc` to read it from. Without this check, `down` after
 * a reboot could kill an unrelated process. Empty on Linux, and when there is no such process.
 */
async function startMarkOf(pid: number, words: NodeJS.ProcessEnv = plainWords): Promise<string> {
  const command = startTimeCommand(process.platform, pid);
  if (command === undefined) return '';
  try {
    const { stdout } = await run(command.program, command.arguments, {
      timeout: startCommandTimeoutMs,
      env: { ...process.env, ...words },
    });
    return stdout.trim();
  } catch {
    // Both commands fail only when there is no such process.
    return '';
  }
}

/** The command that prints the start time of a process; undefined on Linux, which needs none. */
export function startTimeCommand(
  platform: NodeJS.Platform,
  pid: number,
): { readonly program: string; readonly arguments: readonly string[] } | undefined {
  switch (platform) {
    case 'linux':
      return undefined;
    case 'win32':
      return {
        program: 'powershell.exe',
        arguments: ['-NoProfile', '-Command', `(Get-Process -Id ${pid}).StartTime.ToFileTimeUtc()`],
      };
    default:
      return { program: 'ps', arguments: ['-o', 'lstart=', '-p', String(pid)] };
  }
}
