/**
 * Reloads the users of a running node when the nodes file or the users file changes.
 *
 * The node checks both files every few seconds. It keeps the last valid users if a file is invalid or missing, or if the nodes file no
 * longer defines users. So a mistake in a file cannot turn authentication off without a restart.
 */

import { errorMessageOf, StoreError } from '../core/errors.ts';
import type { Access } from '../serving/access/access.ts';
import { Users } from '../serving/access/users.ts';
import { isStaleBindMount, fingerprintFiles } from '../platform/file-fingerprint.ts';
import type { Clock } from '../ports/clock.ts';
import { silentObserver, type Observer } from '../ports/observer.ts';
import type { UsersSettings } from '../config/cluster-settings.ts';
import { readNodesFile } from '../config/nodes-file.ts';
import { BackgroundTask, type TaskList } from '../node/base/background-task.ts';
import { programLimits } from '../program/program-limits.ts';

export interface UsersWatcherOptions {
  readonly nodesFile: string;
  readonly access: Access;
  readonly tasks: TaskList;
  readonly clock: Clock;
  readonly observer: Observer;
}

export class UsersWatcher {
  readonly #options: UsersWatcherOptions;
  readonly #task: BackgroundTask;
  /** The file that defines the users. Until it is known, this is the nodes file. */
  #usersPath: string;
  /** A fingerprint of the files when they were last read, used to detect changes. An empty string forces a reload. */
  #fingerprint = '';
  /** The error from the last reload; empty if it succeeded. */
  #lastError = '';

  constructor(options: UsersWatcherOptions) {
    this.#options = options;
    this.#usersPath = options.nodesFile;
    const intervalMs = programLimits.usersCheckMs;
    this.#task = new BackgroundTask({
      ...options,
      name: 'users-watch',
      // `check` logs each error itself, and only once.
      observer: silentObserver,
      initialDelayMs: intervalMs,
      errorBackoffMs: intervalMs,
      iterate: async () => {
        await this.check();
        if (this.#lastError === '') return intervalMs;
        // The error itself may name users, and every user with the permission `monitor` can read the list of tasks.
        throw new StoreError(
          'CONFIG_INVALID',
          'the users cannot be reloaded; see users.not-reloaded in the log',
        );
      },
    });
    this.#task.start();
  }

  stop(): Promise<void> {
    return this.#task.stop();
  }

  /** Reloads the users even if the files are unchanged, and logs any error even if it was logged before. Never rejects. */
  async reload(): Promise<void> {
    this.#fingerprint = '';
    this.#lastError = '';
    await this.check();
  }

  /** Reads the users if a file has changed. Never rejects. */
  async check(): Promise<void> {
    const { nodesFile } = this.#options;
    const fingerprint = fingerprintFiles([nodesFile, this.#usersPath]);
    if (fingerprint === this.#fingerprint) {
      const replacedPath = [nodesFile, this.#usersPath].find(isStaleBindMount);
      if (replacedPath === undefined) return;
      return this.#logError(
        `${replacedPath} was replaced outside this container, which still sees the old file: ` +
          'restart the container, and mount the folder instead of the file',
      );
    }
    try {
      this.#apply((await readNodesFile(nodesFile)).users);
      this.#fingerprint = fingerprint;
      this.#lastError = '';
    } catch (error) {
      this.#fingerprint = '';
      this.#logError(errorMessageOf(error).replaceAll('\n', '; '));
    }
  }

  #apply(users: UsersSettings | undefined): void {
    const { nodesFile, access, observer } = this.#options;
    if (users === undefined) {
      if (access.users === undefined) return;
      throw new Error(`${nodesFile} no longer has users; a restart would turn authentication off`);
    }
    this.#usersPath = users.path;
    if (JSON.stringify(users.entries) === JSON.stringify(access.users?.entries)) return;
    access.users = new Users(users.entries);
    const names = users.entries.map(({ name }) => name).join(', ');
    observer.log('info', 'users.reloaded', `reloaded the users: ${names}`);
  }

  #logError(message: string): void {
    if (message === this.#lastError) return;
    this.#lastError = message;
    this.#options.observer.log(
      'error',
      'users.not-reloaded',
      `reload failed, keeping the current users: ${message}`,
    );
  }
}
