/** A hash of what a client can read of a value. It is the same however a collection is stored, and however it is split into parts. */

import { createHash, hash } from 'node:crypto';

import { splitIntoChunks } from '../../../values/collection-chunks.ts';
import { decodeCollection } from '../../../values/collection-codec.ts';
import type { ValuePart } from '../../denied-admin-key.ts';

const defaultContentType = 'application/octet-stream';

/** Leaves out the fields of a hash that expire by `cutoffMs`. */
export async function digestContent(
  parts: Iterable<ValuePart> | AsyncIterable<ValuePart>,
  cutoffMs: number,
): Promise<string> {
  const ordered = createHash('sha256');
  let [unordered, type] = [0n, ''];
  for await (const { value = new Uint8Array(0), contentType = '' } of parts) {
    type = contentType === defaultContentType ? '' : contentType;
    const collection = decodeCollection({ value, contentType }, Infinity);
    if (collection === undefined) ordered.update(value);
    else if (collection.kind === 'list' || collection.kind === 'stream')
      for (const chunk of splitIntoChunks(collection)) ordered.update(chunk.value);
    else {
      const elements =
        collection.kind === 'hash' && collection.hasExpiries
          ? collection.hideExpired(cutoffMs).elementsWithExpiry(0, collection.size)
          : collection.elements.slice(0, collection.size);
      for (const [name, content, expiresAtMs = 0] of elements)
        unordered ^= BigInt(`0x${hash('sha256', JSON.stringify([name, String(content), expiresAtMs]))}`);
    }
  }
  return `${type} ${ordered.digest('hex')} ${unordered}`;
}
