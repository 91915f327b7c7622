/** Shared by the tests of `restore --as-of`. */

import { setTimeout as sleep } from 'node:timers/promises';

import { callRouteOrUndefined } from '../../src/program/api-client/typed-request.ts';
import type { TemporaryCluster } from '../../src/testing/temporary-cluster.ts';
import { until } from '../support/wait.ts';
import { runCommand, type CommandResult } from './run-command.ts';

/** Returns an ISO time after all earlier writes and before all later ones, which the history of every node covers. */
export async function markTime({ nodes }: TemporaryCluster): Promise<string> {
  let timeMs = 0;
  await until(async () => {
    const pages = await Promise.all(
      nodes.map(({ address }) => callRouteOrUndefined(address, 'GET /debug/persist')),
    );
    timeMs = Math.max(...pages.map((page) => page?.history?.now_ms ?? 0));
    return pages.every((page) => (page?.history?.start_ms ?? Infinity) <= timeMs);
  }, 'a node has no history');
  await sleep(Math.max(0, timeMs - Date.now()) + 20);
  return new Date(timeMs).toISOString();
}

export function restoreAsOf(cluster: TemporaryCluster, ...args: readonly string[]): Promise<CommandResult> {
  return runCommand(['restore', '--as-of', ...args, '--config', cluster.local.configPath]);
}
