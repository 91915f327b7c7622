/** Runs a node of a throwaway cluster in the foreground, so that a test can observe how its process exits. */

import { findRunningProcess } from '../../src/server/pid-file.ts';
import type { TemporaryCluster } from '../../src/testing/temporary-cluster.ts';
import { waitUntil } from '../../src/program/wait-until.ts';
import { waitTimeoutMs } from './wait-timeout.ts';
import { startCommand, type CommandResult } from './run-command.ts';
import type { ChildProcess } from 'node:child_process';

export interface ServedNode {
  readonly child: ChildProcess;
  readonly ended: Promise<CommandResult>;
}

/** Starts `serve` for one node and waits until the node replies. If the process exits first, throws an error that includes its output. */
export async function serveNode(
  cluster: TemporaryCluster,
  id: string,
  ...options: readonly string[]
): Promise<ServedNode> {
  const dataDirectory = cluster.dataDirectory(id);
  const { child, result } = startCommand([
    'serve',
    '--id',
    id,
    '--config',
    cluster.local.configPath,
    '--data-dir',
    dataDirectory,
    ...options,
  ]);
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
