/**
 * A mark in the cluster, which says that the last `follow --check` has found differing keys. The replication stream does not reveal such
 * keys. So while the mark exists, the follower does not report that it has caught up, and its next run copies all keys again and removes
 * the mark. That run still resumes the stream, so that it meets any flush, and any command that crosses the scope.
 *
 * The mark belongs to a scope and its hash slots, not to the server's address, since a master may be compared while its replica is followed.
 * It is no part of the saved position (checkpoint-store.ts): a running follower would overwrite it there, and the time of the position tells
 * which keys other clients have written.
 */

import { createHash, randomUUID } from 'node:crypto';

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

/** Returns the id of the failed check; undefined if there is no mark, or the user may not read it. */
export async function readFailedCheck({ server, node }: Clients): Promise<string | undefined> {
  return (await readFollowerState(node, await formatMarkKey(server)))?.toString();
}

export function saveFailedCheck(clients: Clients): Promise<void> {
  return writeMark(clients, Buffer.from(randomUUID()));
}

/** Removes the mark. With `checkId`, the mark of a later check stays. */
export async function clearFailedCheck(clients: Clients, checkId?: string): Promise<void> {
  const savedId = await readFailedCheck(clients);
  if (savedId !== undefined && savedId === (checkId ?? savedId)) await writeMark(clients, undefined);
}

/** Prints a warning if the cluster refuses the write, as it does for a user who is not an admin. */
async function writeMark(clients: Clients, value: Buffer | undefined): Promise<void> {
  const key = Buffer.from(await formatMarkKey(clients.server));
  try {
    await clients.node.withFailover((node) => writeFollowerState(node, { key, value }));
  } catch (error) {
    if (!(error instanceof KeyRefusedError)) throw error;
    printDiagnostic(`The result of --check can't be saved, so follow will not learn of it: ${error.message}`);
  }
}

async function formatMarkKey(server: DatabaseClients): Promise<string> {
  const hash = createHash('sha256').update(`${server.scope.id}\n${(await server.getSlots()).id}`);
  return `${followerStatePrefix.toString()}failed-check/${hash.digest('hex').slice(0, 16)}`;
}
