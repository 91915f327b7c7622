/** Runs a node as a child process of the test, so that the test can choose its flags and observe how it exits. */

import { spawn, type ChildProcess } from 'node:child_process';
import { closeSync, openSync } from 'node:fs';

import { childEnvironment } from '../../src/program/compile-cache.ts';
import { findRunningProcess } from '../../src/server/pid-file.ts';
import type { TemporaryCluster } from '../../src/testing/temporary-cluster.ts';
import { waitUntil } from '../../src/program/wait-until.ts';
import { waitTimeoutMs } from './wait-timeout.ts';
import { mainPath, startCommand, type CommandResult } from './run-command.ts';

export interface ServedNode {
  readonly child: ChildProcess;
  readonly ended: Promise<CommandResult>;
}

/** The arguments of `mini-dynamo` that run one node of the cluster. */
export function serveArgs(
  cluster: TemporaryCluster,
  id: string,
  dataDirectory = cluster.dataDirectory(id),
): readonly string[] {
  return ['serve', '--id', id, '--config', cluster.local.configPath, '--data-dir', dataDirectory];
}

/** Starts `serve` for one node and waits until the node replies. If the process exits first, throws an error that includes its output. */
export async function serveNode(
  cluster: TemporaryCluster,
  id: string,
  ...options: readonly string[]
): Promise<ServedNode> {
  const dataDirectory = cluster.dataDirectory(id);
  const { child, result } = startCommand([...serveArgs(cluster, id), ...options]);
  const answers = await waitUntil(
    async () => {
      if (child.exitCode !== null || child.signalCode !== null) return true;
      return (
        (await findRunningProcess(dataDirectory))?.pid === child.pid &&
        (await cluster.client(id).get('any')).kind === 'answered'
      );
    },
    { timeoutMs: waitTimeoutMs },
  );
  if (!answers || child.exitCode !== null || child.signalCode !== null) {
    child.kill('SIGKILL');
    const { code, stdout, stderr } = await result;
    throw new Error(`serve ${id} did not start (exit code ${code}):\n${stdout}${stderr}`);
  }
  return { child, ended: result };
}

/** Starts a node that appends its output to a file. Does not wait for the node, and does not limit how long it runs. */
export function spawnNode(
  args: readonly string[],
  options: {
    readonly logPath: string;
    /** A command that runs Node.js, such as `nsenter` with its flags. */
    readonly prefix?: readonly string[];
    /** The path of the entry script, for running another release. */
    readonly main?: string | undefined;
    readonly cwd?: string;
    /** Additional environment variables. */
    readonly env?: NodeJS.ProcessEnv | undefined;
  },
): ChildProcess {
  const { logPath, prefix = [], main = mainPath, cwd, env } = options;
  const [command, ...words] = [...prefix, process.execPath, main];
  const log = openSync(logPath, 'a');
  try {
    return spawn(command, [...words, ...args], {
      cwd,
      stdio: ['ignore', log, log],
      env: { ...childEnvironment(), ...env },
    });
  } finally {
    closeSync(log);
  }
}
