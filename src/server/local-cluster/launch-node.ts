/**
 * Starts one node of the local cluster as a background process, and waits until it responds.
 *
 * The process is detached, so it outlives the command and its terminal. If the start fails, the error gives the reason and the last lines
 * of the node's log. A node that does not respond in time is left running, since it may still be starting.
 */

import { spawn, type ChildProcess } from 'node:child_process';
import { closeSync, openSync } from 'node:fs';

import { formatAddress } from '../../program/address.ts';
import { checkHealth } from '../../program/api-client/health-check.ts';
import { tryBind } from '../bind-check.ts';
import { formatNode, listWorkers } from '../../config/cluster-settings.ts';
import type { ClusterNode } from '../../config/cluster-node.ts';
import { childEnvironment } from '../../program/compile-cache.ts';
import { dataDirectoryOf, findMainProcess, type LocalCluster } from './local-cluster.ts';
import { readLastLines, logPathOf, fileSize } from './node-log.ts';
import { mainPath } from '../../program/process-flags.ts';
import { chooseHeapOptions } from '../../program/semi-space.ts';
import { waitUntil } from '../../program/wait-until.ts';

/** The number of log lines to show when a node fails to start. */
const failureLogLines = 15;

export interface LaunchedNode {
  readonly node: ClusterNode;
  readonly pid: number;
  /** Resolves when the node responds or exits, or after `timeoutMs` at the latest. */
  waitUntilResponding(timeoutMs: number): Promise<LaunchOutcome>;
}

type LaunchOutcome = { readonly ok: true } | { readonly ok: false; readonly message: string };

/**
 * Returns an error message if an address of the node or of its workers cannot be bound, or else undefined. The message must include the
 * system error code, because `startCluster` retries on `EADDRINUSE`.
 */
export async function checkPorts(cluster: LocalCluster, node: ClusterNode): Promise<string | undefined> {
  const workerAddresses = listWorkers(cluster.settings, node).flatMap((worker) => [
    worker.address,
    worker.peerAddress,
  ]);
  for (const address of [node.worker?.sharedAddress, ...workerAddresses]) {
    if (address === undefined) continue;
    const code = await tryBind(address);
    const addressText = formatAddress(address);
    if (code === undefined) continue;
    const problem =
      code === 'EADDRINUSE'
        ? `is in use by another program: stop it, or give ${node.id} another address (${code})`
        : `cannot be bound on this machine (${code}): every node of a local cluster needs a local address`;
    return `${addressText}, the address of ${node.id}, ${problem}`;
  }
  return undefined;
}

/** Whether the node and all of its workers respond to a health check. */
async function areAllResponding(cluster: LocalCluster, node: ClusterNode): Promise<boolean> {
  const results = await Promise.all(
    listWorkers(cluster.settings, node).map(({ address }) => checkHealth(address)),
  );
  return results.every(({ kind }) => kind !== 'no-reply');
}

/** Spawns the process of a stopped node. `logOffset` is the log offset at which its output begins, as returned by `prepareLog`. */
export function launchNode(cluster: LocalCluster, node: ClusterNode, logOffset: number): LaunchedNode {
  const dataDirectory = dataDirectoryOf(cluster, node);
  const child = spawnNode(cluster, node, dataDirectory);
  const logPath = logPathOf(dataDirectory);

  async function toFailure(problem: string): Promise<LaunchOutcome> {
    const lines = await readLastLines(logPath, {
      count: failureLogLines,
      startOffset: logOffset,
      endOffset: await fileSize(logPath),
    });
    const output = lines.length === 0 ? ['(no output)'] : lines;
    return {
      ok: false,
      message: [
        `${formatNode(node)} ${problem}. Last lines of ${logPath}:`,
        ...output.map((line) => `  ${line}`),
      ].join('\n'),
    };
  }

  return {
    node,
    pid: child.pid ?? 0,
    async waitUntilResponding(timeoutMs) {
      let isResponding = false;
      await waitUntil(
        async () => {
          if (hasExited(child)) return true;
          // Check the pid too, because another process could be responding on this port.
          isResponding =
            (await findMainProcess(cluster, node))?.pid === child.pid &&
            (await areAllResponding(cluster, node));
          return isResponding;
        },
        { timeoutMs },
      );
      if (isResponding) return { ok: true };
      if (hasExited(child)) return toFailure(`did not start (${describeExit(child)})`);
      const seconds = Math.round(timeoutMs / 1000);
      return toFailure(`has not answered within ${seconds} s and is still starting (pid ${child.pid ?? 0})`);
    },
  };
}

function spawnNode(cluster: LocalCluster, node: ClusterNode, dataDirectory: string): ChildProcess {
  // The nodes of a local cluster share this machine's memory.
  const heapOptions = chooseHeapOptions(cluster.settings.nodes.length);
  const env = { ...childEnvironment(), ...heapOptions.env };
  const logFd = openSync(logPathOf(dataDirectory), 'a');
  try {
    const child = spawn(
      process.execPath,
      [
        ...heapOptions.flags,
        mainPath(),
        'serve',
        '--id',
        node.id,
        '--config',
        cluster.configPath,
        '--data-dir',
        dataDirectory,
      ],
      { detached: true, windowsHide: true, stdio: ['ignore', logFd, logFd], env },
    );
    child.on('error', () => undefined);
    child.unref();
    return child;
  } finally {
    closeSync(logFd);
  }
}

function hasExited(child: ChildProcess): boolean {
  return child.pid === undefined || child.exitCode !== null || child.signalCode !== null;
}

function describeExit(child: ChildProcess): string {
  if (child.signalCode !== null) return `killed by ${child.signalCode}`;
  return child.exitCode === null ? 'the process could not be spawned' : `exit code ${child.exitCode}`;
}
