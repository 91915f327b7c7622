/** Runs `mini-dynamo` in a child process, as a user would, and captures its output and exit code. */

import { spawn, type ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';

import { childEnvironment } from '../../src/program/compile-cache.ts';

export const repositoryRoot = join(import.meta.dirname, '..', '..');
export const mainPath = join(repositoryRoot, 'src', 'cli', 'main.ts');

/**
 * The timeout after which a command is killed, which fails its test. The slowest command, the demo, takes half a minute, or several minutes
 * on a busy machine.
 */
const commandBoundMs = 600_000;

export interface CommandResult {
  readonly code: number | null;
  readonly signal: NodeJS.Signals | null;
  readonly stdout: string;
  readonly stderr: string;
}

export interface RunningCommand {
  readonly child: ChildProcess;
  readonly result: Promise<CommandResult>;
}

/** Starts a command, and returns its process and a promise of its result. */
export function startCommand(
  commandArguments: readonly string[],
  options: {
    readonly cwd?: string;
    /** Additional environment variables. */
    readonly env?: NodeJS.ProcessEnv;
    readonly input?: Uint8Array | string;
    /** The timeout after which the command is killed; `commandBoundMs` by default. */
    readonly boundMs?: number;
    /** Command-line options for Node.js itself. */
    readonly nodeOptions?: readonly string[];
    /** The path of the entry script, for running another release. */
    readonly main?: string;
  } = {},
): RunningCommand {
  const { nodeOptions = [], main = mainPath } = options;
  const child = spawn(process.execPath, [...nodeOptions, main, ...commandArguments], {
    cwd: options.cwd ?? repositoryRoot,
    stdio: 'pipe',
    env: { ...childEnvironment(), ...options.env },
  });
  const bound = setTimeout(() => child.kill('SIGKILL'), options.boundMs ?? commandBoundMs);
  child.once('close', () => clearTimeout(bound));
  child.stdin.on('error', () => undefined);
  child.stdin.end(options.input ?? '');
  const closed = once(child, 'close');
  const result = Promise.all([text(child.stdout), text(child.stderr), closed]).then(([stdout, stderr]) => ({
    code: child.exitCode,
    signal: child.signalCode,
    stdout,
    stderr,
  }));
  return { child, result };
}

/** Runs a command and waits for it to exit. */
export function runCommand(
  commandArguments: readonly string[],
  options: { readonly cwd?: string; readonly input?: Uint8Array | string; readonly main?: string } = {},
): Promise<CommandResult> {
  return startCommand(commandArguments, options).result;
}
