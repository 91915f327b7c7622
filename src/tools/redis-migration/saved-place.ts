/**
 * The position that the follower (follower.ts) has reached in a Redis replication stream, saved in the target cluster. It is valid while
 * the cluster still has the keys that were copied up to there, and no other client has written them. Otherwise the follower starts a full
 * sync and overwrites them.
 */

import * as z from 'zod';

import { compareDots, type Dot } from '../../core/record/dot.ts';
import { keptPrefix } from '../../frontends/redis/database.ts';
import { latestOfEntityTags } from '../../frontends/http/kv/entity-tag.ts';
import { formatAddress, type Address } from '../../program/address.ts';
import { keyPath } from '../../program/api-client/node-client.ts';
import { parseReply } from '../../program/api-client/reply-fields.ts';
import { forEachAtOnce, KeyRefused } from '../retrying-client.ts';
import { writeVersion } from '../version-writer.ts';
import type { NodeClients } from './node-clients.ts';
import { isStorable, storeKeyOf, type RedisKey } from './store-keys.ts';

const placeSchema = z.object({
  /** The replication id to which the offset belongs. */
  id: z.string(),
  offset: z.number(),
  /** The database of the next command. */
  database: z.number(),
  /** Changes up to this offset were several seconds old when it was saved. A server that lacks any of them has lost data. */
  settled: z.number().optional(),
  /** The server was rolled back: it lacked some of the changes up to `settled`. */
  wasSetBack: z.boolean().optional(),
  /** The number of keys that the server had. */
  keys: z.number().optional(),
  /** The names of keys that the cluster rejected. */
  refused: z.array(z.string()).optional(),
  /** The cluster has keys that the server lacks. */
  hasExtra: z.boolean().optional(),
  /** The follower stopped cleanly, and has written nothing since. */
  isEnd: z.boolean().optional(),
});
export type FollowedPlace = z.infer<typeof placeSchema>;

/** A killed follower may have kept copying for this long after it last saved its position. Writes in that period count as its own. */
const unsavedMsMax = 10_000;

export class SavedPlace {
  readonly #key: Buffer;
  readonly #node: NodeClients;
  #version: Dot | undefined;

  constructor(node: NodeClients, server: Address) {
    this.#node = node;
    this.#key = Buffer.concat([keptPrefix, Buffer.from(`follow/${formatAddress(server)}`)]);
  }

  async read(): Promise<FollowedPlace | undefined> {
    const request = { method: 'GET', path: keyPath(this.#key) };
    const { status, headers, body } = await this.#node.ask(({ client }) => client.send(request));
    if (status !== 200) return undefined;
    this.#version = latestOfEntityTags(headers.etag ?? '');
    return parseReply(body, placeSchema);
  }

  /** Throws `KeyRefused`. */
  async write(place: FollowedPlace): Promise<void> {
    await writeVersion(this.#node.client, { key: this.#key, value: Buffer.from(JSON.stringify(place)) });
  }

  async delete(): Promise<void> {
    try {
      await this.#node.ask(({ client }) => writeVersion(client, { key: this.#key, value: undefined }));
    } catch (error) {
      // A cluster that refuses the delete has refused to save the position too.
      if (!(error instanceof KeyRefused)) throw error;
    }
  }

  /** The keys that have disappeared, and the keys that other clients have written, since the position was saved. */
  async changesOf(
    keys: readonly RedisKey[],
    { isEnd = false }: Pick<FollowedPlace, 'isEnd'> = {},
  ): Promise<{ readonly missing: readonly RedisKey[]; readonly written: readonly RedisKey[] }> {
    const missing: RedisKey[] = [];
    const written: RedisKey[] = [];
    const { actor = '', counter = 0, wallMs = 0 } = this.#version ?? {};
    const last = { actor, counter, wallMs: wallMs + (isEnd ? 0 : unsavedMsMax) };
    const storable = keys.filter((key) => isStorable(key));
    await forEachAtOnce(storable, async (key) => {
      const request = { method: 'HEAD', path: keyPath(storeKeyOf(key)) };
      const { status, headers } = await this.#node.ask(({ client }) => client.send(request));
      const version = latestOfEntityTags(headers.etag ?? '');
      if (status === 404) missing.push(key);
      else if (version !== undefined && compareDots(version, last) > 0) written.push(key);
    });
    return { missing, written };
  }
}
