/**
 * The lock on a data directory. At most one process holds it, even if processes are killed at any moment.
 *
 * Each process first creates its own lock file, then checks for other lock files. If two processes race, the one that checks last sees the
 * other's file, so at most one proceeds (both may give up, which is safe). The holder's identity is encoded in the file name, because a
 * name is created atomically:
 *
 *   lock-<pid>-<start time>-<boot id>-<pid namespace>-<host>
 *
 * A process with the same boot id, pid namespace and host as the holder asks the kernel whether the holder is still running. That is
 * impossible across containers and machines, so every holder also rewrites its file periodically as a heartbeat. A holder in another
 * container or on another machine is presumed dead after `lockStaleAfterMs` without a heartbeat. The file's content is only informational.
 *
 * The lock of `proper-lockfile` always expires after a time, which is unsafe for a paused node.
 */

import { readdir, readFile, rm, stat, utimes, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { StoreError } from '../../core/errors.ts';
import { networkLimits } from '../network-limits.ts';
import type { ReleaseLock } from '../../ports/disk.ts';
import { diskError, errnoOf } from './disk-error.ts';
import { isPidReused, isRunning, currentProcessIdentity, type ProcessIdentity } from './process-identity.ts';

export interface DirectoryLockOptions {
  /** Called if this process's lock file disappears while the lock is held. */
  readonly onLost?: (message: string) => void;
  /** Interval at which the holder rewrites its lock file as a heartbeat; `networkLimits.lockHeartbeatMs` by default. */
  readonly heartbeatMs?: number;
  /**
   * A holder in another container or on another machine is presumed dead after this long without a heartbeat;
   * `networkLimits.lockStaleAfterMs` by default.
   */
  readonly staleAfterMs?: number;
}

/** Locks an existing directory, or throws `DIRECTORY_LOCKED` naming the holder. */
export async function lockDirectory(
  directory: string,
  options: DirectoryLockOptions = {},
): Promise<ReleaseLock> {
  const self = currentProcessIdentity();
  const ownName = `lock-${self.pid}-${self.startTime}-${self.realm}`;
  const ownPath = join(directory, ownName);
  const content = `${JSON.stringify({ ...self, since: new Date().toISOString() })}\n`;
  await createLockFile(ownPath, content, directory, self);
  const stopHeartbeat = startHeartbeat(ownPath, content, options);
  let isHeld = true;
  const release = async (): Promise<void> => {
    if (!isHeld) return;
    isHeld = false;
    stopHeartbeat();
    await rm(ownPath, { force: true });
  };
  try {
    for (const name of await readdir(directory)) {
      const holder = name === ownName ? undefined : parseLockName(name);
      if (holder === undefined) continue;
      const path = join(directory, name);
      const { staleAfterMs = networkLimits.lockStaleAfterMs } = options;
      if (await isHolderAlive(holder, self, { path, ownPath, staleAfterMs })) {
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

/** Whether a directory has lock files, all of which were left by processes that are gone. It writes nothing, so it works on a full disk. */
export async function isLockAbandoned(
  directory: string,
  { staleAfterMs = networkLimits.lockStaleAfterMs }: Pick<DirectoryLockOptions, 'staleAfterMs'> = {},
): Promise<boolean> {
  let isAbandoned = false;
  for (const name of await readdir(directory)) {
    const holder = parseLockName(name);
    if (holder === undefined) continue;
    if (await isHolderAlive(holder, currentProcessIdentity(), { path: join(directory, name), staleAfterMs }))
      return false;
    isAbandoned = true;
  }
  return isAbandoned;
}

async function createLockFile(
  path: string,
  content: string,
  directory: string,
  self: ProcessIdentity,
): Promise<void> {
  try {
    await writeFile(path, content, { flag: 'wx' });
  } catch (cause) {
    if (errnoOf(cause) === 'EEXIST') throw await lockedError(directory, path, self);
    const error = diskError('write', `create the lock file ${path}`, cause);
    // On a full disk the file may be created empty. That is sufficient, because its name identifies the holder.
    if (error.code === 'DISK_FULL' && (await readModifiedMs(path)) !== undefined) return;
    await rm(path, { force: true });
    throw error;
  }
}

/** Whether the process that created another lock file still holds the lock. */
async function isHolderAlive(
  holder: ProcessIdentity,
  self: ProcessIdentity,
  file: WatchedFile,
): Promise<boolean> {
  if (holder.realm !== self.realm) return hasHeartbeat(file);
  return isRunning(holder) && !(await isPidReused(holder));
}

interface WatchedFile {
  readonly path: string;
  /** The lock file that this process has just written. Without it, the other file's age is unknown. */
  readonly ownPath?: string;
  readonly staleAfterMs: number;
}

/**
 * Whether a holder in another container or on another machine is still rewriting its lock file. The clocks of two machines may
 * differ, so the file's age is measured against the modification time of this process's own lock file. A file that is not yet stale
 * is watched until it changes or becomes stale.
 */
async function hasHeartbeat({ path, ownPath, staleAfterMs }: WatchedFile): Promise<boolean> {
  const firstModifiedMs = await readModifiedMs(path);
  if (firstModifiedMs === undefined) return false;
  const nowMs = ownPath === undefined ? undefined : await readModifiedMs(ownPath);
  const ageMs = Math.max(0, (nowMs ?? firstModifiedMs) - firstModifiedMs);
  const watchStartMs = performance.now();
  for (;;) {
    if (ageMs + performance.now() - watchStartMs > staleAfterMs) return false;
    await delay(Math.min(staleAfterMs, networkLimits.lockPollMs));
    const latestModifiedMs = await readModifiedMs(path);
    if (latestModifiedMs !== firstModifiedMs) return latestModifiedMs !== undefined;
  }
}

async function readModifiedMs(path: string): Promise<number | undefined> {
  try {
    return (await stat(path)).mtimeMs;
  } catch (cause) {
    if (errnoOf(cause) === 'ENOENT') return undefined;
    throw cause;
  }
}

/** Rewrites the lock file periodically, and calls `onLost` if the file is gone. The timer does not keep the process alive. */
function startHeartbeat(path: string, content: string, options: DirectoryLockOptions): () => void {
  let isStopped = false;
  const timer = setInterval(() => {
    touch(path, content).catch((cause: unknown) => {
      // Only a missing file means that the lock is lost. Other errors, such as a full or failing disk, are reported by the storage engine.
      if (isStopped || errnoOf(cause) !== 'ENOENT') return;
      clearInterval(timer);
      options.onLost?.(
        `the lock file ${path} was removed while this process held it, so another process could now open the same ` +
          'data directory. Stop this node, and find out what deleted the file',
      );
    });
  }, options.heartbeatMs ?? networkLimits.lockHeartbeatMs);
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
      'stop that process, or give this node its own data directory',
  );
}
