/**
 * The launcher of real nodes, for tests and benchmarks that choose a node's flags, read its log, or observe how it exits. The others use
 * `TemporaryCluster.start()`, which starts nodes as `mini-dynamo up` does.
 *
 * A node has no time limit. It is killed at the end of its `await using` scope, or at the latest when this process exits.
 */

import assert from 'node:assert/strict';
import { spawn, type ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { closeSync, openSync, readFileSync, statSync } from 'node:fs';

import { childEnvironment } from '../../src/program/compile-cache.ts';
import { findRunningProcess } from '../../src/server/pid-file.ts';
import type { TemporaryCluster } from '../../src/testing/temporary-cluster.ts';
import { until } from '../support/wait.ts';
import { mainPath, type CommandResult } from './run-command.ts';

export interface ServeOptions {
  /** The path of the entry script, for running another release or the built package. */
  readonly main?: string | undefined;
  /** A command that runs Node.js, such as `nsenter` with its flags. */
  readonly prefix?: readonly string[];
  /** Command-line options for Node.js itself. */
  readonly nodeOptions?: readonly string[];
  /** The URL of a module to preload, which answers `askProbe` with `process.send`. */
  readonly probe?: string;
  readonly cwd?: string;
  /** Additional environment variables. An empty `NODE_OPTIONS` runs the sources, even if the test runner has bundled the program. */
  readonly env?: NodeJS.ProcessEnv | undefined;
  /** A file to which the output is appended, instead of being kept in memory. */
  readonly logPath?: string;
  /** True to give the node a session of its own, so that it does not share its CPU time with this process. */
  readonly detached?: boolean;
}

const running = new Set<ChildProcess>();
process.on('exit', () => {
  for (const child of running) child.kill('SIGKILL');
});

/** One process of `mini-dynamo serve`. */
export class ServeProcess implements AsyncDisposable {
  readonly child: ChildProcess;
  /** Resolves when the process has exited. With a `logPath`, the result has no output. */
  readonly ended: Promise<CommandResult>;
  readonly #logPath: string | undefined;
  readonly #output = { stdout: '', stderr: '' };

  /** Starts the program with `args`, which begin with `serve`. Does not wait for the node. */
  constructor(args: readonly string[], options: ServeOptions = {}) {
    const { main = mainPath, prefix = [], nodeOptions = [], probe, logPath, cwd, detached } = options;
    const preload = probe === undefined ? [] : [`--import=${probe}`];
    const [program = '', ...words] = [...prefix, process.execPath, ...nodeOptions, ...preload, main, ...args];
    const output = logPath === undefined ? 'pipe' : openSync(logPath, 'a');
    const child = spawn(program, words, {
      cwd,
      detached,
      stdio: probe === undefined ? ['ignore', output, output] : ['ignore', output, output, 'ipc'],
      env: { ...childEnvironment(), ...options.env },
    });
    if (output !== 'pipe') closeSync(output);
    for (const name of ['stdout', 'stderr'] as const)
      child[name]?.setEncoding('utf8').on('data', (text: string) => (this.#output[name] += text));
    running.add(child.once('exit', () => running.delete(child)));
    this.child = child;
    this.#logPath = logPath;
    this.ended = once(child, 'close').then(() => ({
      code: child.exitCode,
      signal: child.signalCode,
      ...this.#output,
    }));
  }

  get isRunning(): boolean {
    return this.child.exitCode === null && this.child.signalCode === null;
  }

  /** The output so far. With a `logPath`, this is what the file holds now, and empty if the path is no file. */
  get log(): string {
    if (this.#logPath === undefined) return this.#output.stdout + this.#output.stderr;
    const isFile = statSync(this.#logPath, { throwIfNoEntry: false })?.isFile() === true;
    return isFile ? readFileSync(this.#logPath, 'utf8') : '';
  }

  /** Polls until `condition` holds. Fails with the log at the timeout, or as soon as the node exits. */
  async waitUntil(condition: () => boolean | Promise<boolean>): Promise<void> {
    await until(
      async () => (await condition()) || (!this.isRunning && (await this.#failOnExit())),
      () => `timed out waiting for ${String(condition)}\n${this.#logTail}`,
    );
  }

  async waitForLog(pattern: RegExp): Promise<void> {
    await this.waitUntil(() => pattern.test(this.log));
  }

  /** Sends a request to the `probe`, and resolves to its answer. Fails with the log if the node exits. One request may be in flight. */
  askProbe<Answer>(request: object = {}): Promise<Answer> {
    return new Promise((resolve, reject) => {
      const fail = (): void => void this.#failOnExit().catch(reject);
      this.child.once('exit', fail).once('message', (answer) => {
        this.child.off('exit', fail);
        resolve(answer as Answer);
      });
      this.child.send(request, (error) => error !== null && fail());
    });
  }

  /** Sends the signal, unless the process has exited, and waits for its exit. */
  async end(signal: NodeJS.Signals): Promise<CommandResult> {
    this.child.kill(signal);
    return await this.ended;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.end('SIGKILL');
  }

  get #logTail(): string {
    return this.log.slice(-20_000);
  }

  async #failOnExit(): Promise<never> {
    const { code, signal } = await this.ended;
    assert.fail(`the node has exited (${signal ?? `exit code ${code}`}):\n${this.#logTail}`);
  }
}

/** The arguments of `mini-dynamo` that run one node of the cluster. */
export function serveArgs(
  cluster: TemporaryCluster,
  id: string,
  dataDirectory = cluster.dataDirectory(id),
): readonly string[] {
  return ['serve', '--id', id, '--config', cluster.local.configPath, '--data-dir', dataDirectory];
}

/** Starts one node of the cluster with further arguments, and waits until it replies. */
export async function serveNode(
  cluster: TemporaryCluster,
  id: string,
  ...args: readonly string[]
): Promise<ServeProcess> {
  const node = new ServeProcess([...serveArgs(cluster, id), ...args]);
  await node.waitUntil(
    async () =>
      (await findRunningProcess(cluster.dataDirectory(id)))?.pid === node.child.pid &&
      (await cluster.client(id).get('any')).kind === 'answered',
  );
  return node;
}
