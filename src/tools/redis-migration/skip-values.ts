/**
 * Skips parts of an RDB snapshot without holding them in memory. A layout string describes the bytes to skip:
 *
 *   s   a string          n   a length          1, 4, 8   that many bytes
 *   f   a score that is written as text         v   values of a module, up to their end marker
 *   a   an element of an array: its index, its kind and its value
 *   *   a count; the rest of the layout repeats that many times
 */

import { isStreamType } from '../../frontends/redis/keys/dump-stream-codec.ts';
import { readLength, readStringHeader } from '../../frontends/redis/keys/dump-primitives.ts';
import type { IncrementalReader } from './incremental-reader.ts';

/** The layout of each value type, by RDB type code. */
const layouts: ReadonlyMap<number, string> = new Map([
  [0, 's'],
  [1, '*s'],
  [2, '*s'],
  [3, '*sf'],
  [4, '*ss'],
  [5, '*s8'],
  [7, 'nv'],
  ...[9, 10, 11, 12, 13, 16, 17, 20].map((type) => [type, 's'] as const),
  [14, '*s'],
  [18, '*ns'],
  // Hashes with expiring fields: one type of Valkey 9, and two types of Redis 7.4 and later.
  [22, '*ss8'],
  [24, '8*nss'],
  [25, '8s'],
]);

type Skipper = (bytes: IncrementalReader) => Promise<void>;

const skippers: Readonly<Record<string, Skipper>> = {
  s: async (bytes) => bytes.skip(await bytes.read(readStringHeader)),
  n: async (bytes) => void (await bytes.read(readLength)),
  f: async (bytes) => {
    const length = await bytes.read((reader) => reader.byte());
    // The length bytes 253 to 255 encode NaN and the infinities, and no text follows them.
    if (length < 0xfd) await bytes.skip(length);
  },
  v: async (bytes) => {
    for (let kind = await bytes.read(readLength); kind !== 0; kind = await bytes.read(readLength)) {
      const layout = ['', 'n', 'n', '4', '8', 's'][kind];
      if (layout === undefined) throw new RangeError('unknown opcode in module data');
      await skipLayout(bytes, layout);
    }
  },
  a: async (bytes) => {
    await skipLayout(bytes, 'n');
    const layout = ['s', '8', '8', 's'][await bytes.read(readLength)];
    if (layout === undefined) throw new RangeError('unknown array element type');
    await skipLayout(bytes, layout);
  },
};

const arrayType = 28;

/** Skips a value. Throws `RangeError` for an unknown type. */
export async function skipValue(bytes: IncrementalReader, type: number): Promise<void> {
  if (type === arrayType) {
    const count = await bytes.read(readLength);
    const hasNextIndex = (await bytes.read(readLength)) === 1;
    await skipLayout(bytes, hasNextIndex ? 'n' : '');
    for (let remaining = count; remaining > 0; remaining--) await skipLayout(bytes, 'a');
    return;
  }
  await skipLayout(bytes, layoutOf(type));
}

/** Skips the next element or packed node of a length-prefixed collection. */
export async function skipElement(bytes: IncrementalReader, type: number): Promise<void> {
  await skipLayout(bytes, layoutOf(type).replace(/^.*\*/, ''));
}

/** Whether the layout of this type is known, so that its values can be skipped. */
export function isKnownType(type: number): boolean {
  return layouts.has(type) || type === arrayType || isStreamType(type);
}

function layoutOf(type: number): string {
  const layout = isStreamType(type) ? '*ss' : layouts.get(type);
  if (layout === undefined) throw new RangeError(`unknown value type ${type}`);
  return layout;
}

/** Skips the bytes that a layout describes. */
export async function skipLayout(bytes: IncrementalReader, layout: string): Promise<void> {
  for (let index = 0; index < layout.length; index++) {
    const part = layout.charAt(index);
    if (part === '*') {
      for (let remaining = await bytes.read(readLength); remaining > 0; remaining--)
        await skipLayout(bytes, layout.slice(index + 1));
      return;
    }
    await (skippers[part]?.(bytes) ?? bytes.skip(Number(part)));
  }
}
