/** A long-running command, such as `serve`, whose log a test waits on. It is stopped at the end of its scope. */

import { until } from '../support/wait.ts';
import { startCommand, type RunningCommand } from './run-command.ts';

export class LoggedCommand implements AsyncDisposable {
  /** The standard error so far. */
  log = '';
  readonly #command: RunningCommand;

  constructor(args: readonly string[]) {
    this.#command = startCommand(args);
    this.#command.child.stderr?.on('data', (part) => (this.log += String(part)));
  }

  /** Fails with the log if the condition does not come true. */
  async waitUntil(condition: () => Promise<boolean>): Promise<void> {
    await until(condition, () => this.log);
  }

  async waitForLog(pattern: RegExp): Promise<void> {
    await this.waitUntil(() => Promise.resolve(pattern.test(this.log)));
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#command.child.kill('SIGTERM');
    await this.#command.result;
  }
}
