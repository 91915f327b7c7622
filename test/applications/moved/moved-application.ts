/** An unmodified web application on the migration guide's machine `app-1`, and a visitor who remembers what it has acknowledged. */

import assert from 'node:assert/strict';
import { once } from 'node:events';
import { mkdtempSync } from 'node:fs';

import type { CommandLine } from '../../clients/install.ts';
import { Program } from '../../clients/site.ts';
import { applicationHost, enterApplicationMachine } from '../../e2e/runbooks/migration-guide.ts';
import { eventually } from '../../support/wait.ts';

/** The default of systemd. */
const stopTimeoutMs = 90_000;

interface Page {
  readonly text: string;
  /** The cookies that the response sets, as a `Cookie` header. */
  readonly cookie: string;
}

export abstract class MovedApplication {
  /** `/run` is private to the test's namespaces. */
  protected readonly folder = mkdtempSync('/run/application-');
  protected abstract readonly port: number;
  #server: Program | undefined;

  /** Starts the application. Its configuration must depend on nothing but `url`. */
  abstract start(url: string): Promise<void>;

  /** Uses the application once. A visit that rejects has promised nothing. */
  abstract visit(id: string): Promise<void>;

  /** Rejects unless the effects of all visits so far are intact. */
  abstract check(): Promise<void>;

  /** Stops the application as a service manager does: with SIGTERM, and with SIGKILL if its shutdown hangs. */
  async stop(): Promise<void> {
    const { child, log } = this.#server ?? assert.fail('not started');
    assert.ok(child.kill('SIGTERM'), log);
    const timer = setTimeout(() => {
      console.log(`${this.constructor.name} ignored SIGTERM, and was killed`);
      child.kill('SIGKILL');
    }, stopTimeoutMs);
    await once(child, 'exit');
    clearTimeout(timer);
  }

  protected async serve(command: CommandLine, readyPath: string): Promise<void> {
    this.#server = new Program(['nsenter', enterApplicationMachine, ...command], this.folder);
    await eventually(() => this.expect(200, readyPath));
  }

  /** Sends a request, and rejects unless the response has this status. */
  protected async expect(status: number, path: string, request: RequestInit = {}): Promise<Page> {
    const fail = (problem: unknown): never =>
      assert.fail(`${path}: ${String(problem)}\n${this.#server?.log ?? ''}`);
    const response = await fetch(`http://${applicationHost}:${this.port}${path}`, {
      redirect: 'manual',
      ...request,
    }).catch(fail);
    const text = await response.text();
    if (response.status !== status) fail(`status ${response.status}: ${text.slice(0, 1_000)}`);
    // A later cookie replaces an earlier one of the same name.
    const cookies = new Map(
      response.headers.getSetCookie().map((line) => [line.split('=')[0], line.split(';')[0]]),
    );
    return { text, cookie: [...cookies.values()].join('; ') };
  }
}
