/**
 * The encoding of requests and replies that frontends forward between regions and workers (node/requests/forwarded-requests.ts): a JSON header,
 * followed by binary parts.
 *
 *   u32 length · header (JSON) · for each part: u32 length · bytes
 */

import { FieldReader, FieldWriter } from '../../core/bytes/field-io.ts';
import { StoreError } from '../../core/errors.ts';
import type { NodeApi } from '../../node/node-api.ts';

export interface ForwardedMessage<Header> {
  readonly header: Header;
  readonly parts: readonly Uint8Array[];
}

const encoder = new TextEncoder();
const decoder = new TextDecoder();

export function encodeForwarded<Header extends object>({
  header,
  parts,
}: ForwardedMessage<Header>): Uint8Array {
  const chunks = [encoder.encode(JSON.stringify(header)), ...parts];
  const length = chunks.reduce((sum, chunk) => sum + 4 + chunk.length, 0);
  const writer = new FieldWriter(new Uint8Array(length));
  for (const chunk of chunks) writer.uint32(chunk.length).bytes(chunk);
  return writer.output;
}

/** Decodes the output of `encodeForwarded`. The parts are views into `content`, not copies. Throws `FRAME_INVALID` if the bytes are truncated. */
export function decodeForwarded<Header extends object>(content: Uint8Array): ForwardedMessage<Header> {
  const reader = new FieldReader(
    content,
    0,
    (reason) => new StoreError('FRAME_INVALID', `a forwarded message ${reason}`),
  );
  const header = JSON.parse(decoder.decode(reader.bytes(reader.uint32()))) as Header;
  const parts: Uint8Array[] = [];
  while (reader.remainingBytes > 0) parts.push(reader.bytes(reader.uint32()));
  return { header, parts };
}

/**
 * Returns the home region of these keys. Returns undefined if that is the local region. `keys` must
 * be in their stored form. Throws `BAD_REQUEST` if the keys have different home regions.
 */
export function findRemoteHome(node: NodeApi, keys: readonly Uint8Array[]): string | undefined {
  const { home } = node.members.regions;
  if (!home.hasRemoteHomes) return undefined;
  const homes = new Set(keys.map((key) => home.remoteHomeOf(node.groupOf(key) ?? key)));
  const [region] = homes;
  if (homes.size < 2) return region;
  throw new StoreError(
    'BAD_REQUEST',
    'these keys have different home regions, so one request cannot update them all',
  );
}
