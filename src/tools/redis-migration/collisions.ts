/**
 * Finds the data that a sync would destroy although no earlier run of `follow` has written it. Such foreign keys and function libraries belong
 * to another application, or have been written since a cut-over, so the cluster has their only copy.
 */

import { CommandFailure } from '../../program/command-failure.ts';
import { forEachConcurrently } from '../retrying-client.ts';
import type { CheckpointStore } from './checkpoint-store.ts';
import { findConflict, type Conflict } from './compare-stores.ts';
import type { DatabaseClients } from './database-clients.ts';
import { KeySource } from './key-source.ts';
import type { NodeClients } from './node-clients.ts';
import { scanClusterKeys } from './scan-keys.ts';
import { formatKey, type RedisKey } from './store-keys.ts';

/** Continuing would destroy data that exists only in the cluster, and the user has not passed `--accept-loss`. */
export class UnconfirmedLossError extends CommandFailure {
  constructor(reason: string) {
    super(
      `${reason}\nNothing was deleted or replaced. To continue and lose this data in the cluster, add --accept-loss.`,
    );
  }
}

export interface Sides {
  readonly server: DatabaseClients;
  readonly node: NodeClients;
  /** It must have read the saved position. */
  readonly checkpointStore: CheckpointStore;
}

/** Lists the colliding keys of the scope: the foreign keys that have another value on the server. */
export async function listCollisions(sides: Sides): Promise<readonly RedisKey[]> {
  const collisions: RedisKey[] = [];
  for await (const keys of scanClusterKeys(sides.node, sides.server.scope)) {
    const foreignKeys = await sides.checkpointStore.selectForeign(keys);
    collisions.push(...(await selectConflicts(foreignKeys, sides)).collisions);
  }
  return collisions;
}

/** Each key gets one verdict. So a key that the server keeps creating and deleting, such as a queue, is either extra or a collision. */
export async function selectConflicts(
  foreignKeys: readonly RedisKey[],
  { server, node }: Sides,
): Promise<Readonly<Record<'extraKeys' | 'collisions' | 'equalKeys', readonly RedisKey[]>>> {
  const source = new KeySource(server);
  const missing = new Set(await source.findMissing(foreignKeys));
  const conflicts = new Map<RedisKey, Conflict>();
  await forEachConcurrently(foreignKeys, async (key) => {
    conflicts.set(key, missing.has(key) ? 'extra' : await findConflict(key, { source, cluster: node }));
  });
  const select = (kind: Conflict): RedisKey[] => foreignKeys.filter((key) => conflicts.get(key) === kind);
  return { extraKeys: select('extra'), collisions: select('collision'), equalKeys: select('equal') };
}

const namedKeysMax = 20;

/** Names the first keys, one on each line. */
export function formatKeyList(keys: readonly RedisKey[]): string {
  const rest = keys.length > namedKeysMax ? [`and ${keys.length - namedKeysMax} more`] : [];
  return [...keys.slice(0, namedKeysMax).map(formatKey), ...rest].map((line) => `\n  ${line}`).join('');
}

export const scopeAdvice =
  'If the cluster serves other applications, give this one a database or prefix of its own, for example with --db 0:3.';
