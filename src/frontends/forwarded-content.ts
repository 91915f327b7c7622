/**
 * The encoding of requests and replies that frontends forward between regions (replica/regions/home-requests.ts): a JSON head,
 * followed by binary parts.
 *
 *   u32 length · head (JSON) · for each part: u32 length · bytes
 */

import { FieldReader, FieldWriter } from '../core/field-bytes.ts';
import { StoreError } from '../core/errors.ts';
import type { NodeApi } from '../replica/node-api.ts';

export interface ForwardedContent<Head> {
  readonly head: Head;
  readonly parts: readonly Uint8Array[];
}

const encoder = new TextEncoder();
const decoder = new TextDecoder();

export function packed<Head extends object>({ head, parts }: ForwardedContent<Head>): Uint8Array {
  const pieces = [encoder.encode(JSON.stringify(head)), ...parts];
  const length = pieces.reduce((sum, piece) => sum + 4 + piece.length, 0);
  const writer = new FieldWriter(new Uint8Array(length));
  for (const piece of pieces) writer.uint32(piece.length).bytes(piece);
  return writer.frame;
}

/** The parts are views. Throws `FRAME_INVALID` for bytes that `packed` has not made. */
export function unpacked<Head extends object>(content: Uint8Array): ForwardedContent<Head> {
  const reader = new FieldReader(
    content,
    0,
    (fault) => new StoreError('FRAME_INVALID', `a request ${fault}`),
  );
  const head = JSON.parse(decoder.decode(reader.bytes(reader.uint32()))) as Head;
  const parts: Uint8Array[] = [];
  while (reader.restBytes > 0) parts.push(reader.bytes(reader.uint32()));
  return { head, parts };
}

/**
 * The home region of these keys, which executes their writes; undefined if that is the local region. `keys` are store-level keys. Throws
 * `BAD_REQUEST` if the keys have different home regions.
 */
export function homeAwayOf(node: NodeApi, keys: readonly Uint8Array[]): string | undefined {
  const { home } = node.members.regions;
  if (!home.isAway) return undefined;
  const homes = new Set(keys.map((key) => home.awayOf(node.groupOf(key) ?? key)));
  const [region] = homes;
  if (homes.size < 2) return region;
  throw new StoreError(
    'BAD_REQUEST',
    'these keys have different home regions, so one request cannot update them all',
  );
}
