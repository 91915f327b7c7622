/**
 * The channel between a node's main process and its workers: a worker reports that it serves or why it can't, and the
 * main process asks it to stop. An application that embeds a node (`start-node.ts`) is such a main process too.
 *
 * The channel closes when the main process is gone, even if killed, and the worker then exits too, so that no worker outlives its
 * node. A second request to stop changes nothing: terminals and service managers signal all processes of a group, and the main
 * process asks as well.
 */

import { fork } from 'node:child_process';
import { createInterface } from 'node:readline';

import { heapFlags, mainPath } from '../program/program-process.ts';
import { UsageFailure } from '../program/command-failure.ts';
import { childEnvironment } from '../program/compile-cache.ts';
import type { WorkerEvents, WorkerProcess } from './worker-supervisor.ts';

/** Asks a worker to stop cleanly. */
const stopRequest = { kind: 'stop' } as const;
/** Sent as a message, because SIGHUP would kill a worker that is still loading. */
const reloadRequest = { kind: 'reload' } as const;
const servingMessage = { kind: 'serving' } as const;
const failedKind = 'failed';

export interface LaunchOptions {
  /** Further variables of the worker's environment. */
  readonly env?: NodeJS.ProcessEnv;
  /** Signals that a terminal sends to this process don't reach the worker. */
  readonly detached?: boolean;
  /**
   * Gets each line of the worker's standard error. By default the worker shares the standard error of this
   * process.
   */
  readonly onLine?: ((line: string) => void) | undefined;
  /** The file descriptor for the worker's standard error, if there is no `onLine`. */
  readonly log?: number;
}

/** Starts a worker as a process with this command line. */
export function launchWorker(
  commandLine: readonly string[],
  events: WorkerEvents,
  { env = {}, detached = false, onLine, log }: LaunchOptions = {},
): WorkerProcess {
  const child = fork(mainPath(), commandLine, {
    execArgv: [...heapFlags],
    env: { ...childEnvironment(), ...env },
    stdio: ['ignore', 'inherit', onLine === undefined ? (log ?? 'inherit') : 'pipe', 'ipc'],
    serialization: 'json',
    detached,
  });
  if (child.stderr !== null && onLine !== undefined) {
    createInterface({ input: child.stderr }).on('line', onLine);
  }
  let reason: string | undefined;
  child.on('message', (message) => {
    if (kindOf(message) === servingMessage.kind) events.onServing();
    if (kindOf(message) === failedKind) ({ reason } = message as { readonly reason: string });
  });
  let hasExited = false;
  const end = (code: number | null, signal: string | null): void => {
    if (hasExited) return;
    hasExited = true;
    events.onEnd({ code, signal, reason });
  };
  child.on('exit', end);
  child.on('error', () => {
    // A message that could not be sent raises this event too. Only a process without a pid fails without `exit`.
    if (child.pid === undefined) end(null, null);
  });
  return {
    pid: child.pid ?? 0,
    stop: () => void (child.connected && child.send(stopRequest)),
    reload: () => void (child.connected && child.send(reloadRequest)),
    kill: () => void child.kill('SIGKILL'),
  };
}

export interface WorkerChannel {
  /** Reports that this worker takes requests. */
  serving(): void;
}

/** Opens the worker's side of the channel. Throws `UsageFailure` if no main process has started this one. */
export function openWorkerChannel(events: {
  readonly onStop: () => void;
  readonly onReload: () => void;
  /** The main process is gone. */
  readonly onOrphaned: () => void;
}): WorkerChannel {
  const send = process.send?.bind(process);
  if (send === undefined) {
    throw new UsageFailure('--worker is for the process that starts the workers: give --workers instead.');
  }
  process.on('message', (message) => {
    if (kindOf(message) === stopRequest.kind) events.onStop();
    if (kindOf(message) === reloadRequest.kind) events.onReload();
  });
  process.on('disconnect', events.onOrphaned);
  if (!process.connected) events.onOrphaned();
  // An open channel would keep a worker alive that fails to start.
  process.channel?.unref();
  return {
    // If the main process is gone, `disconnect` reports it.
    serving: () => void send(servingMessage, undefined, undefined, () => undefined),
  };
}

/** Tells the main process why this worker can't start. Resolves once the message is on its way. */
export function tellFailure(reason: string): Promise<void> {
  return new Promise((resolve) => {
    if (process.send === undefined || !process.connected) return resolve();
    process.send({ kind: failedKind, reason }, undefined, undefined, () => resolve());
  });
}

function kindOf(message: unknown): unknown {
  return typeof message === 'object' && message !== null && 'kind' in message ? message.kind : undefined;
}
