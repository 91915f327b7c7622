/**
 * Servers to measure. Each keeps its data in a folder that is thrown away, and exits with the program that started it, also
 * when that is interrupted.
 */

import { spawn, type ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { mkdir, mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';

import { freePorts } from '../src/server/local-cluster/free-ports.ts';
import { waitUntil } from '../src/program/wait-until.ts';

export interface RunningServer {
  readonly urls: readonly URL[];
  readonly pids: readonly number[];
  /** The folder of its data; undefined for a server that keeps none. */
  readonly folder?: string;
  stop(): Promise<void>;
}

export interface ServerPlan {
  readonly urls: readonly URL[];
  readonly program: string;
  /** The name that the program is called by, where that decides which one it is. */
  readonly argv0?: string;
  readonly env?: NodeJS.ProcessEnv;
  /** The arguments for each process; each runs in its own folder. */
  readonly processes: readonly (readonly string[])[];
  isReady(): Promise<boolean>;
  /** Advice for a server that does not get ready. */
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
  if (!(await waitUntil(() => plan.isReady(), { boundMs: readyWithinMs }))) {
    await stop();
    throw new Error(`${argv0} does not start: ${plan.hint}`);
  }
  return { urls, pids: children.flatMap(({ pid }) => (pid === undefined ? [] : [pid])), folder, stop };
}

/** The bare `node:http` server. */
export async function startBareServer(): Promise<RunningServer> {
  const [port = 0] = await freePorts(1);
  const url = new URL(`http://127.0.0.1:${port}`);
  return await startServer({
    urls: [url],
    program: process.execPath,
    processes: [[join(import.meta.dirname, 'bare-http-server.ts'), String(port)]],
    isReady: async () => (await textOf(url)) !== '',
    hint: 'is its port still free?',
  });
}

/** The answer of a server as text; empty while it is silent. */
export async function textOf(url: URL): Promise<string> {
  return await fetch(url).then(
    (answer) => answer.text(),
    () => '',
  );
}

/** Asks a process to exit, and kills it after ten seconds. Accepts a process that never started. */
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

/** Servers and load generators of a program: stopped by `stop`, and when the program is interrupted. */
export class Started {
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
