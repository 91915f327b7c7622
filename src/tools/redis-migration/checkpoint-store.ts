/**
 * The position that the follower (follower.ts) has reached in a Redis replication stream. It is saved in the target cluster. The position
 * is valid only if the cluster still has all keys copied so far, and no other client has written them. If it is invalid, the follower must
 * run a full sync, which overwrites those keys.
 */

import { createHash } from 'node:crypto';

import * as z from 'zod';

import { compareDots, type Dot } from '../../core/record/dot.ts';
import { parseLatestEntityTag } from '../../api/entity-tag.ts';
import { formatAddress, type Address } from '../../program/address.ts';
import { keyPath } from '../../program/api-client/node-client.ts';
import { parseReply } from '../../program/api-client/reply-fields.ts';
import { forEachConcurrently, KeyRefusedError } from '../retrying-client.ts';
import type { DatabaseClients } from './database-clients.ts';
import type { KeyScope } from './key-scope.ts';
import type { NodeClients } from './node-clients.ts';
import { OwnershipLog, writeFollowerState } from './ownership-log.ts';
import { parseInfo } from './server-state.ts';
import { followerStatePrefix, isStorable, toValidStoredKey, type RedisKey } from './store-keys.ts';

const checkpointSchema = z.object({
  /** The replication id to which the offset belongs. */
  id: z.string(),
  offset: z.number(),
  /** The database that is selected at this offset. */
  database: z.number(),
  /** The server's hash slots (`ShardSlots.id`). The position can be resumed only with the same slots. */
  slots: z.string().optional(),
  /**
   * All changes up to this offset were at least several seconds old when the position was saved. A server that lacks any of those changes
   * has lost data.
   */
  settled: z.number().optional(),
  /** Whether the server was found to have been rolled back, because it lacked some of the changes up to `settled`. */
  wasSetBack: z.boolean().optional(),
  /** The server's last known key count. */
  keys: z.number().optional(),
  /** The names of keys that the cluster rejected. */
  refused: z.array(z.string()).optional(),
  /** Whether the cluster has keys that do not exist on the server. */
  hasExtra: z.boolean().optional(),
  /** The names of the function libraries that the follower has copied. */
  libraries: z.array(z.string()).optional(),
  /** The server's `run_id`. It identifies the server after its replication id has changed, as it does after an hour without replicas. */
  runId: z.string().optional(),
  /**
   * Whether a snapshot was being loaded, or too many keys were refused. The position is then invalid, but its time still tells which keys
   * the follower has written.
   */
  isLoading: z.boolean().optional(),
  /** Whether the follower stopped cleanly, so that it wrote nothing after saving this position. */
  isEnd: z.boolean().optional(),
});
export type FollowerCheckpoint = z.infer<typeof checkpointSchema>;

/**
 * A follower that was killed may have kept copying for this long after it last saved its position. Writes in that period are attributed to
 * the follower, not to other clients.
 */
const unsavedWindowMs = 10_000;

export class CheckpointStore {
  /** It is loaded with the position, and flushed before the position is saved. */
  readonly ownershipLog: OwnershipLog;
  readonly #key: Buffer;
  readonly #clients: NodeClients;
  #checkpointVersion: Dot | undefined;
  /** The result of the last `read`, unless it may belong to another server. */
  #saved: FollowerCheckpoint | undefined;

  constructor(clients: NodeClients, server: Address, scope: KeyScope) {
    this.#clients = clients;
    const suffix = scope.isWhole
      ? ''
      : `/${createHash('sha256').update(scope.id).digest('hex').slice(0, 16)}`;
    this.#key = Buffer.concat([followerStatePrefix, Buffer.from(`${formatAddress(server)}${suffix}`)]);
    this.ownershipLog = new OwnershipLog(clients, `${this.#key.toString()}/keys`);
  }

  /**
   * Reads the position that was saved for the server's address. Another server may have that address by now, for example behind a tunnel.
   * So the keys of the earlier run count as foreign, unless the server is the same process or continues the same replication stream.
   */
  async read(server: DatabaseClients): Promise<FollowerCheckpoint | undefined> {
    const position = await this.#readPosition(server);
    await this.ownershipLog.load();
    if (this.#saved === undefined) this.ownershipLog.discard();
    return position;
  }

  async #readPosition(server: DatabaseClients): Promise<FollowerCheckpoint | undefined> {
    const request = { method: 'GET', path: keyPath(this.#key) };
    const { status, headers, body } = await this.#clients.withFailover(({ client }) => client.send(request));
    if (status !== 200) return undefined;
    this.#checkpointVersion = parseLatestEntityTag(headers.etag ?? '');
    const saved = parseReply(body, checkpointSchema);
    if (saved === undefined) return undefined;
    const { runId, offsetsByReplicationId } = parseInfo(
      String(await (await server.get(0)).callOrThrow('INFO')),
    );
    const isSameServer = runId === saved.runId || (saved.id !== '' && offsetsByReplicationId.has(saved.id));
    this.#saved = isSameServer ? saved : undefined;
    return saved;
  }

  /** The names of the function libraries that the run which saved the position has copied from this server. */
  get copiedLibraries(): readonly string[] {
    return this.#saved?.libraries ?? [];
  }

  /** Returns those of the cluster's keys that no run has written, or that another client has written since the position was saved. */
  async selectForeign(keys: readonly RedisKey[]): Promise<readonly RedisKey[]> {
    if (this.#saved === undefined) return keys;
    const loggedKeys = new Set(keys.filter((key) => this.ownershipLog.has(key)));
    const { overwritten } = await this.findDivergedKeys([...loggedKeys], this.#saved);
    for (const key of overwritten) loggedKeys.delete(key);
    return keys.filter((key) => !loggedKeys.has(key));
  }

  /** Saves the position. Throws `KeyRefusedError` if the cluster rejects the write. */
  async write(checkpoint: FollowerCheckpoint): Promise<void> {
    await this.ownershipLog.flush();
    await writeFollowerState(this.#clients, {
      key: this.#key,
      value: Buffer.from(JSON.stringify(checkpoint)),
    });
  }

  /** Like `write`, but fails over until a node replies, because the previous position must not survive. */
  async replace(checkpoint: FollowerCheckpoint): Promise<void> {
    try {
      await this.#clients.withFailover(() => this.write(checkpoint));
    } catch (error) {
      // A cluster that rejects this write has also rejected the earlier ones, so it has no position.
      if (!(error instanceof KeyRefusedError)) throw error;
    }
  }

  /**
   * Checks the given keys in the cluster. Returns the keys that are missing, and the keys that other clients have written since the
   * position was saved.
   */
  async findDivergedKeys(
    keys: readonly RedisKey[],
    { isEnd: isCleanStop = false }: Pick<FollowerCheckpoint, 'isEnd'> = {},
  ): Promise<{ readonly missing: readonly RedisKey[]; readonly overwritten: readonly RedisKey[] }> {
    const missing: RedisKey[] = [];
    const overwritten: RedisKey[] = [];
    const { actor = '', counter = 0, wallMs = 0 } = this.#checkpointVersion ?? {};
    const lastOwnWrite = { actor, counter, wallMs: wallMs + (isCleanStop ? 0 : unsavedWindowMs) };
    const storableKeys = keys.filter((key) => isStorable(key));
    await forEachConcurrently(storableKeys, async (key) => {
      const request = { method: 'HEAD', path: keyPath(toValidStoredKey(key)) };
      const { status, headers } = await this.#clients.withFailover(({ client }) => client.send(request));
      const version = parseLatestEntityTag(headers.etag ?? '');
      if (status === 404) missing.push(key);
      else if (version !== undefined && compareDots(version, lastOwnWrite) > 0) overwritten.push(key);
    });
    return { missing, overwritten };
  }
}
