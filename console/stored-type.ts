/** Names the stored type of a string value. The content type decides, as it does for the client library, whatever the value looks like. */

import { formatSize } from '../src/core/text/format-size.ts';
import { chooseDecoding } from '../src/client/value-encoding.ts';

/** Whether clients parse a value of this content type as JSON. */
export function isJsonType(contentType: string | undefined): boolean {
  return chooseDecoding(contentType ?? '', '') === 'json';
}

/** Describes a value, such as `Text, 11 bytes`. `contentType` is undefined if the writer gave none, as Redis clients do. */
export function describeStoredValue({
  contentType,
  bytes,
  isUtf8,
}: {
  readonly contentType: string | undefined;
  readonly bytes: number;
  readonly isUtf8: boolean;
}): string {
  const size = formatSize(bytes);
  if (!isUtf8) return `Binary data, ${size}, ${contentType ?? 'no content type'}`;
  if (contentType === undefined) return `Text, ${size}, no content type`;
  const kind = { json: 'JSON', text: 'Text', bytes: 'Binary data, as text' }[chooseDecoding(contentType, '')];
  const isUsualType = /^(?:application\/json|text\/plain)\s*(?:;|$)/i.test(contentType);
  return isUsualType ? `${kind}, ${size}` : `${kind}, ${size}, ${contentType}`;
}
