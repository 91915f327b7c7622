/**
 * The lock on a data directory. At most one process holds it, even if processes are killed at any moment.
 *
 * Each process first creates its own lock file, then looks for the files of other processes. If two race, the last to look sees the
 * other's file, so at most one continues (both may give up, which is safe). The holder is identified in the file name, which appears
 * atomically:
 *
 *   lock-<pid>-<start time>-<boot id>-<pid namespace>-<host>
 *
 * If the holder has the same boot id, pid namespace and host, the kernel can tell whether it still runs. For other containers and
 * machines, the holder rewrites its file regularly, and counts as dead after `lockStaleAfterMs` without a change. The file's content
 * is informational.
 */

import { readdir, readFile, rm, stat, utimes, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { StoreError } from '../../core/errors.ts';
import { networkLimits } from '../network-limits.ts';
import type { ReleaseLock } from '../../ports/disk.ts';
import { diskError, errnoOf } from './disk-error.ts';
import { isRunning, ownIdentity, type ProcessIdentity } from './process-identity.ts';

export interface DirectoryLockOptions {
  /** Called if the lock file of this process disappears while it holds the lock. */
  readonly onLost?: (message: string) => void;
  /** Time between two rewrites of the file by its holder; `networkLimits.lockTouchMs` by default. */
  readonly touchMs?: number;
  /**
   * A holder in another container or on another machine counts as dead after this time without a rewrite; `networkLimits.lockStaleAfterMs`
   * by default.
   */
  readonly staleAfterMs?: number;
}

/** Locks an existing directory, or throws `DIRECTORY_LOCKED` naming the holder. */
export async function lockDirectory(
  directory: string,
  options: DirectoryLockOptions = {},
): Promise<ReleaseLock> {
  const own = ownIdentity();
  const ownName = `lock-${own.pid}-${own.startTime}-${own.realm}`;
  const ownPath = join(directory, ownName);
  const content = `${JSON.stringify({ ...own, since: new Date().toISOString() })}\n`;
  await createOwnFile(ownPath, content, directory, own);
  const stopTouching = keepTouching(ownPath, content, options);
  let isHeld = true;
  const release = async (): Promise<void> => {
    if (!isHeld) return;
    isHeld = false;
    stopTouching();
    await rm(ownPath, { force: true });
  };
  try {
    for (const name of await readdir(directory)) {
      const holder = name === ownName ? undefined : parseLockName(name);
      if (holder === undefined) continue;
      const path = join(directory, name);
      const { staleAfterMs = networkLimits.lockStaleAfterMs } = options;
      if (await holds(holder, own, { path, ownPath, staleAfterMs })) {
        throw await lockedError(directory, path, holder);
      }
      await rm(path, { force: true });
    }
  } catch (cause) {
    await release();
    throw cause instanceof StoreError ? cause : diskError('write', `lock ${directory}`, cause);
  }
  return release;
}

async function createOwnFile(
  path: string,
  content: string,
  directory: string,
  own: ProcessIdentity,
): Promise<void> {
  try {
    await writeFile(path, content, { flag: 'wx' });
  } catch (cause) {
    if (errnoOf(cause) === 'EEXIST') throw await lockedError(directory, path, own);
    const error = diskError('write', `create the lock file ${path}`, cause);
    // On a full disk the file exists without content, but its name is enough.
    if (error.code === 'DISK_FULL' && (await modifiedMs(path)) !== undefined) return;
    await rm(path, { force: true });
    throw error;
  }
}

/** Whether the process of another lock file still holds the directory. */
async function holds(holder: ProcessIdentity, own: ProcessIdentity, file: WatchedFile): Promise<boolean> {
  return holder.realm === own.realm ? isRunning(holder) : isBeingTouched(file);
}

interface WatchedFile {
  readonly path: string;
  /** The lock file that this process has just written. */
  readonly ownPath: string;
  readonly staleAfterMs: number;
}

/**
 * Whether a holder in another container or on another machine is still rewriting its lock file. The clocks of two machines may
 * differ, so the file's age is measured against the modification time of this process's own lock file. A file that is not yet stale
 * is watched until it changes or becomes stale.
 */
async function isBeingTouched({ path, ownPath, staleAfterMs }: WatchedFile): Promise<boolean> {
  const first = await modifiedMs(path);
  if (first === undefined) return false;
  const ageMs = Math.max(0, ((await modifiedMs(ownPath)) ?? first) - first);
  const watchedSince = performance.now();
  for (;;) {
    if (ageMs + performance.now() - watchedSince > staleAfterMs) return false;
    await delay(Math.min(staleAfterMs, networkLimits.lockWatchMs));
    const latest = await modifiedMs(path);
    if (latest !== first) return latest !== undefined;
  }
}

async function modifiedMs(path: string): Promise<number | undefined> {
  try {
    return (await stat(path)).mtimeMs;
  } catch (cause) {
    if (errnoOf(cause) === 'ENOENT') return undefined;
    throw cause;
  }
}

/** Rewrites the file regularly, and reports if it is gone. Its timer does not keep the process alive. */
function keepTouching(path: string, content: string, options: DirectoryLockOptions): () => void {
  let isStopped = false;
  const timer = setInterval(() => {
    touch(path, content).catch((cause: unknown) => {
      // The storage engine reports a full or failing disk. Only a missing file means a lost lock.
      if (isStopped || errnoOf(cause) !== 'ENOENT') return;
      clearInterval(timer);
      options.onLost?.(
        `the lock file ${path} was removed while this process held it: another process may use the same ` +
          'data directory now; stop this one, and find the program that removes files there',
      );
    });
  }, options.touchMs ?? networkLimits.lockTouchMs);
  timer.unref();
  return () => {
    isStopped = true;
    clearInterval(timer);
  };
}

/** Rewrites the file, so that the file system sets its modification time. On a full disk, sets that time from the local clock instead. */
async function touch(path: string, content: string): Promise<void> {
  try {
    await writeFile(path, content, { flag: 'r+' });
  } catch (cause) {
    if (diskError('write', `touch ${path}`, cause).code !== 'DISK_FULL') throw cause;
    const now = new Date();
    await utimes(path, now, now);
  }
}

function parseLockName(name: string): ProcessIdentity | undefined {
  const match = /^lock-(\d{1,10})-(\d{1,20})-(.+)$/.exec(name);
  const [, pid, startTime, realm] = match ?? [];
  if (pid === undefined || startTime === undefined || realm === undefined) return undefined;
  return { pid: Number(pid), startTime, realm };
}

async function lockedError(directory: string, path: string, holder: ProcessIdentity): Promise<StoreError> {
  const since = await readFile(path, 'utf8').then(
    (content) => /"since":"([0-9TZ:.-]{1,40})"/.exec(content)?.[1] ?? 'an unknown time',
    () => 'an unknown time',
  );
  const host = holder.realm.split('-').slice(2).join('-');
  return new StoreError(
    'DIRECTORY_LOCKED',
    `${directory} is held by process ${holder.pid} on host ${host} since ${since} (${path}): ` +
      'stop that process, or give this node a data directory of its own',
  );
}
