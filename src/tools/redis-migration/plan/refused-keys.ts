/**
 * Predicts which keys `follow` could not copy to a cluster with the default limits.
 *
 * The size limit applies to a string, or to each element of a collection. A key that uses less memory than the limit cannot exceed it, so
 * only the few larger keys are read.
 */

import { StoreError } from '../../../core/errors.ts';
import { storageLimits } from '../../../storage/storage-limits.ts';
import type { RedisReply } from '../resp.ts';
import { formatKey, toValidStoredKey } from '../store-keys.ts';
import { batchSize, toList, type PacedReader, type TypedKey } from './paced-reader.ts';

const bytesMax = storageLimits.valueBytesDefault;
/** Measuring a key visits all its elements. So a key above this size is measured in a batch of its own. */
const batchedBytesMax = 64 * 1024;
const supportedTypes = new Set(['string', 'hash', 'set', 'zset', 'list', 'stream']);
const sizesSubject = 'the sizes of some values';

/** Returns the refused keys of a batch, each with the reason. */
export async function findRefusedKeys(
  reader: PacedReader,
  keys: readonly TypedKey[],
): Promise<ReadonlyMap<TypedKey, string>> {
  const refused = new Map<TypedKey, string>();
  const largeKeys = new Map<TypedKey, number>();
  const measure = async ({ key }: TypedKey, samples: '5' | '0'): Promise<number> =>
    Number((await reader.read(sizesSubject, 'MEMORY', 'USAGE', key, 'SAMPLES', samples)) ?? 0);
  await Promise.all(
    keys.map(async (key) => {
      const reason = checkNameAndType(key);
      if (reason !== undefined) refused.set(key, reason);
      if (reason !== undefined || key.type === undefined) return;
      let bytes = await measure(key, '5');
      // A sample can miss the one large element.
      if (bytes <= batchedBytesMax && key.type !== 'string') bytes = await measure(key, '0');
      if (bytes > batchedBytesMax) largeKeys.set(key, bytes);
    }),
  );
  for (const [key, bytes] of largeKeys) {
    await reader.rest();
    if (bytes <= bytesMax && (await measure(key, '0')) <= bytesMax) continue;
    const reason = await checkSize(reader, key);
    if (reason !== undefined) refused.set(key, reason);
  }
  return refused;
}

function checkNameAndType(key: TypedKey): string | undefined {
  try {
    toValidStoredKey(key);
  } catch (error) {
    if (error instanceof StoreError) return error.message;
    throw error;
  }
  if (key.type === undefined || supportedTypes.has(key.type)) return undefined;
  return `the value has the type ${key.type}, which is not supported`;
}

async function checkSize(reader: PacedReader, key: TypedKey): Promise<string | undefined> {
  const part = key.type === 'string' ? 'the value' : 'an element';
  if (!reader.canReadValues) {
    reader.unread.set(
      `whether ${part} of ${formatKey(key)} exceeds ${bytesMax} bytes`,
      'the key uses more memory than that, and without CLIENT NO-TOUCH (Redis 7.2) a read would reset its idle time',
    );
    return undefined;
  }
  for await (const sizes of readSizes(reader, key)) {
    // An element is sent with a header, so unlike a string it cannot fill the limit.
    const bytes = sizes.find((size) => (key.type === 'string' ? size > bytesMax : size >= bytesMax));
    if (bytes !== undefined) return `${part} has ${bytes} bytes; valueBytesMax is ${bytesMax} by default`;
  }
  return undefined;
}

/** The size of a string, or the sizes of a collection's elements in batches. */
async function* readSizes(reader: PacedReader, { key, type }: TypedKey): AsyncGenerator<readonly number[]> {
  if (type === 'string') yield [Number(await reader.read(sizesSubject, 'STRLEN', key))];
  else if (type === 'set') {
    for await (const page of reader.readPages(sizesSubject, ['SSCAN', key])) yield page.map(countBytes);
  } else if (type === 'hash' || type === 'zset') {
    for await (const page of reader.readPages(sizesSubject, [type === 'hash' ? 'HSCAN' : 'ZSCAN', key]))
      yield Array.from({ length: page.length / 2 }, (_, pair) =>
        countBytes(page.slice(2 * pair, 2 * pair + 2)),
      );
  } else {
    // The length at the start bounds the work, since producers may append faster than this reads.
    const length = Number(await reader.read(sizesSubject, type === 'list' ? 'LLEN' : 'XLEN', key));
    for (let index = 0, startId = '-'; index < length; index += batchSize) {
      const command =
        type === 'list'
          ? ['LRANGE', key, String(index), String(index + batchSize - 1)]
          : ['XRANGE', key, startId, '+', 'COUNT', String(batchSize)];
      const page = toList(await reader.read(sizesSubject, ...command));
      if (page.length === 0) return;
      yield page.map(countBytes);
      if (type === 'stream') startId = `(${String(toList(page.at(-1))[0])}`;
      await reader.rest();
    }
  }
}

function countBytes(reply: RedisReply): number {
  if (Buffer.isBuffer(reply)) return reply.length;
  return toList(reply).reduce<number>((sum, part) => sum + countBytes(part), 0);
}
