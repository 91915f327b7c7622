/**
 * The encoding of requests and replies that frontends forward between regions and workers (replica/peers/forwarded-requests.ts): a JSON
 * header (`head`), followed by binary parts.
 *
 *   u32 length · head (JSON) · for each part: u32 length · bytes
 */

import { FieldReader, FieldWriter } from '../../core/bytes/field-io.ts';
import { StoreError } from '../../core/errors.ts';
import type { NodeApi } from '../../replica/node-api.ts';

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

/** Decodes the output of `packed`. The parts are views into `content`, not copies. Throws `FRAME_INVALID` if the bytes are truncated. */
export function unpacked<Head extends object>(content: Uint8Array): ForwardedContent<Head> {
  const reader = new FieldReader(
    content,
    0,
    (fault) => new StoreError('FRAME_INVALID', `a forwarded message ${fault}`),
  );
  const head = JSON.parse(decoder.decode(reader.bytes(reader.uint32()))) as Head;
  const parts: Uint8Array[] = [];
  while (reader.restBytes > 0) parts.push(reader.bytes(reader.uint32()));
  return { head, parts };
}

/**
 * Returns the home region of these keys: the region that executes their writes. Returns undefined if that is the local region. `keys` must
 * be in their stored form. Throws `BAD_REQUEST` if the keys have different home regions.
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
