/**
 * Starts the servers to be measured. Each stores its data in a temporary folder. The servers are stopped when the benchmark finishes or is
 * interrupted.
 */

import { spawn, type ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { mkdir, mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';

import { waitUntil } from '../../../src/program/wait-until.ts';

export interface RunningServer {
  readonly urls: readonly URL[];
  readonly pids: readonly number[];
  /** The server's data folder; undefined if it has none. */
  readonly folder?: string;
  stop(): Promise<void>;
}

export interface ServerPlan {
  readonly urls: readonly URL[];
  readonly program: string;
  /** Overrides `argv[0]`, for a program that chooses its mode by the name that it is invoked with. */
  readonly argv0?: string;
  readonly env?: NodeJS.ProcessEnv;
  /** The arguments of each process. Every process runs in its own folder. */
  readonly processes: readonly (readonly string[])[];
  isReady(): Promise<boolean>;
  /** Advice to include in the error if the server does not become ready. */
  readonly hint: string;
}

const readyWithinMs = 30_000;
const endsWithinMs = 10_000;

export async function startServer(plan: ServerPlan): Promise<RunningServer> {
  const { urls, program, argv0 = program, env = process.env, processes } = plan;
  const folder = await mkdtemp(join(tmpdir(), 'mini-dynamo-benchmark-'));
  const children: ChildProcess[] = [];
  for (const [index, words] of processes.entries()) {
    const cwd = join(folder, String(index));
    await mkdir(cwd);
    children.push(spawn(program, words, { cwd, argv0, env, stdio: 'ignore' }));
  }
  const stop = async (): Promise<void> => {
    await Promise.all(children.map(endProcess));
    await rm(folder, { recursive: true, force: true });
  };
  if (!(await waitUntil(() => plan.isReady(), { timeoutMs: readyWithinMs }))) {
    await stop();
    throw new Error(`${argv0} does not start: ${plan.hint}`);
  }
  return { urls, pids: children.flatMap(({ pid }) => (pid === undefined ? [] : [pid])), folder, stop };
}

/** Fetches `url` and returns the response body; empty if the request fails. */
export async function fetchText(url: URL): Promise<string> {
  return await fetch(url).then(
    (answer) => answer.text(),
    () => '',
  );
}

/** Sends SIGTERM, then SIGKILL after ten seconds. Does nothing if the process is not running. */
async function endProcess(child: ChildProcess): Promise<void> {
  if (child.pid === undefined || child.exitCode !== null || child.signalCode !== null) return;
  const ended = once(child, 'exit');
  child.kill('SIGTERM');
  const timer = setTimeout(() => child.kill('SIGKILL'), endsWithinMs);
  await ended;
  clearTimeout(timer);
}

interface Stoppable {
  stop(): Promise<void>;
}

/** Tracks the servers and load generators that a benchmark starts. Stops them all on `stop`, SIGINT or SIGTERM. */
export class ProcessRegistry {
  readonly #started: Promise<Stoppable>[] = [];

  constructor() {
    for (const signal of ['SIGINT', 'SIGTERM'] as const) {
      process.once(signal, () => void this.stop().finally(() => process.exit(1)));
    }
  }

  async start<Each extends Stoppable>(start: () => Promise<Each>): Promise<Each> {
    const starting = start();
    this.#started.push(starting);
    return await starting;
  }

  async stop(): Promise<void> {
    const started = await Promise.allSettled(this.#started.splice(0));
    await Promise.all(started.flatMap((each) => (each.status === 'fulfilled' ? [each.value.stop()] : [])));
  }
}
