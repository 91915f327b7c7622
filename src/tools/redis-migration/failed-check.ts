/**
 * A mark in the cluster, which says that the last `follow --check` has found differing keys. The replication stream does not reveal such
 * keys. So while the mark exists, the follower does not report that it has caught up, and it starts with a full sync, which removes the mark.
 *
 * The mark belongs to a scope and its hash slots, not to the server's address, since a master may be compared while its replica is followed.
 * It is no part of the saved position (checkpoint-store.ts): a running follower would overwrite it there, and the time of the position tells
 * which keys other clients have written.
 */

import { createHash } from 'node:crypto';

import { printDiagnostic } from '../../program/terminal.ts';
import { KeyRefusedError } from '../retrying-client.ts';
import type { DatabaseClients } from './database-clients.ts';
import type { NodeClients } from './node-clients.ts';
import { readFollowerState, writeFollowerState } from './ownership-log.ts';
import { followerStatePrefix } from './store-keys.ts';

interface Clients {
  readonly server: DatabaseClients;
  readonly node: NodeClients;
}

export async function hasFailedCheck({ server, node }: Clients): Promise<boolean> {
  return (await readFollowerState(node, await formatMarkKey(server))) !== undefined;
}

/** Sets or removes the mark. Prints a warning if the cluster refuses that, as it does for a user who may only read. */
export async function saveCheckResult(
  clients: Clients,
  { isFailed }: { readonly isFailed: boolean },
): Promise<void> {
  if (!isFailed && !(await hasFailedCheck(clients))) return;
  const key = Buffer.from(await formatMarkKey(clients.server));
  try {
    await clients.node.withFailover((node) =>
      writeFollowerState(node, { key, value: isFailed ? Buffer.from('1') : undefined }),
    );
  } catch (error) {
    if (!(error instanceof KeyRefusedError)) throw error;
    printDiagnostic(`The result of --check can't be saved, so follow will not learn of it: ${error.message}`);
  }
}

async function formatMarkKey(server: DatabaseClients): Promise<string> {
  const hash = createHash('sha256').update(`${server.scope.id}\n${(await server.getSlots()).id}`);
  return `${followerStatePrefix.toString()}failed-check/${hash.digest('hex').slice(0, 16)}`;
}
