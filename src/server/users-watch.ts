/**
 * Reloads the users of a running node when the nodes file or the users file changes.
 *
 * The node checks both files every few seconds. It keeps the last valid users if a file is invalid or missing, or if the nodes file no
 * longer defines users. So a mistake in a file cannot turn authentication off without a restart.
 */

import { errorMessageOf } from '../core/errors.ts';
import type { Access } from '../frontends/access/access.ts';
import { Users } from '../frontends/access/users.ts';
import { isStaleBindMount, fingerprintFiles } from '../platform/file-fingerprint.ts';
import type { Clock } from '../ports/clock.ts';
import type { Observer } from '../ports/observer.ts';
import type { UsersSettings } from '../config/cluster-settings.ts';
import { readNodesFile } from '../config/nodes-file.ts';
import { BackgroundTask } from '../replica/background-task.ts';
import { programLimits } from '../program/program-limits.ts';

export interface UsersWatchOptions {
  readonly nodesFile: string;
  readonly access: Access;
  readonly clock: Clock;
  readonly observer: Observer;
}

export class UsersWatch {
  readonly #options: UsersWatchOptions;
  readonly #task: BackgroundTask;
  /** The file that defines the users. Until it is known, this is the nodes file. */
  #path: string;
  /** A fingerprint of the files when they were last read, used to detect changes. An empty string forces a reload. */
  #stamp = '';
  /** The error from the last reload; empty if it succeeded. */
  #problem = '';

  constructor(options: UsersWatchOptions) {
    this.#options = options;
    this.#path = options.nodesFile;
    const pauseMs = programLimits.usersCheckMs;
    this.#task = new BackgroundTask({
      ...options,
      name: 'users-watch',
      initialDelayMs: pauseMs,
      errorBackoffMs: pauseMs,
      iterate: () => this.look().then(() => pauseMs),
    });
    this.#task.start();
  }

  stop(): Promise<void> {
    return this.#task.stop();
  }

  /** Reloads the users even if the files are unchanged, and logs any error even if it was logged before. Never rejects. */
  async reload(): Promise<void> {
    this.#stamp = '';
    this.#problem = '';
    await this.look();
  }

  /** Reads the users if a file has changed. Never rejects. */
  async look(): Promise<void> {
    const { nodesFile } = this.#options;
    const stamp = fingerprintFiles([nodesFile, this.#path]);
    if (stamp === this.#stamp) {
      const replaced = [nodesFile, this.#path].find(isStaleBindMount);
      if (replaced === undefined) return;
      return this.#complain(
        `${replaced} was replaced outside this container, which still sees the old file: ` +
          'restart the container, and mount the folder instead of the file',
      );
    }
    try {
      this.#take((await readNodesFile(nodesFile)).users);
      this.#stamp = stamp;
      this.#problem = '';
    } catch (error) {
      this.#stamp = '';
      this.#complain(errorMessageOf(error).replaceAll('\n', '; '));
    }
  }

  #take(users: UsersSettings | undefined): void {
    const { nodesFile, access, observer } = this.#options;
    if (users === undefined) {
      if (access.users === undefined) return;
      throw new Error(`${nodesFile} no longer has users; a restart would turn authentication off`);
    }
    this.#path = users.path;
    if (JSON.stringify(users.entries) === JSON.stringify(access.users?.entries)) return;
    access.users = new Users(users.entries);
    const names = users.entries.map(({ name }) => name).join(', ');
    observer.log('info', 'users.reloaded', `reloaded the users: ${names}`);
  }

  #complain(problem: string): void {
    if (problem === this.#problem) return;
    this.#problem = problem;
    this.#options.observer.log(
      'error',
      'users.not-reloaded',
      `reload failed, keeping the current users: ${problem}`,
    );
  }
}
