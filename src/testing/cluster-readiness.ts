/** The one wait between starting a test cluster and using it. A node that responds may still refuse requests. */

import type { ClusterNode } from '../config/cluster-node.ts';
import type { ClusterSettings } from '../config/cluster-settings.ts';
import { CommandFailure } from '../program/command-failure.ts';
import {
  waitForGroupMigration,
  waitForKeyGroups,
  waitUntilConnected,
  waitUntilReady,
} from '../server/local-cluster/bring-up.ts';

export interface StartedCluster {
  readonly settings: ClusterSettings;
  /** The nodes that were just started. */
  readonly started: readonly ClusterNode[];
  /** Those, and the nodes that were running before. */
  readonly running: readonly ClusterNode[];
}

/**
 * Waits until the started nodes reach their quorums, the running nodes see each other, and key groups can be used. The timeout applies to
 * each step. Throws a `CommandFailure` that names the nodes that are not ready or not connected.
 */
export async function waitForReadiness(
  { settings, started, running }: StartedCluster,
  timeoutMs: number,
): Promise<void> {
  await waitUntilReady(started, timeoutMs);
  const problems = await waitUntilConnected(running, timeoutMs);
  if (problems.length > 0) throw new CommandFailure(problems.join('\n'));
  const [first] = started;
  if (first === undefined) return;
  await waitForKeyGroups(settings, first);
  if (started.length === settings.nodes.length) await waitForGroupMigration(first, timeoutMs);
}
