/** Assembles large collections into one value, for HTTP reads. They are converted part by part, from one version, within a reservation. */

import { StoreError } from '../../core/errors.ts';
import { estimateTreeBytes } from '../../core/btree/tree-value.ts';
import { formatSize } from '../../core/text/format-size.ts';
import type { KeyValueApi } from '../../node/requests/api/client-api.ts';
import type { ReadOutcome } from '../../node/requests/api/request-outcomes.ts';
import { pagesUnavailableRefusal, withPages, type TreePages } from '../../node/pages/tree-pages.ts';
import { clientLimits } from '../../serving/client-limits.ts';
import type { ReadMeter } from '../../serving/memory/metered-read.ts';
import { nextSlice } from '../../serving/operations/time-slices.ts';
import {
  decodeCollection,
  encodeCollection,
  isExpiringHash,
  type Collection,
} from '../../values/collection-codec.ts';
import { readChunk, type CollectionChunk } from '../../values/collection-chunks.ts';
import { decodeExpiringHash, withoutExpiredFields } from '../../values/field-expiry.ts';
import { collectionToJson, chooseRepresentation, type ReadValue } from '../../values/json-value.ts';
import { openLargeValue } from '../../values/redis-value.ts';
import { toBytes, encodeVarint } from '../../values/text-codec.ts';

const { clientOutputBytesMax: bytesMax } = clientLimits;
/** Lower bound on the bytes of element data in a page, used to estimate a collection's size. */
const pageBytesMin = 256;
/** The heap that an element takes while a whole collection is encoded at once. */
const elementHeapBytes = 256;
/** The heap that a stream entry takes while its page is decoded and converted, and the most that one reader reserves for that. */
const entryHeapBytes = 1_024;
const readerHeapBytesMax = 16 * 2 ** 20;
const scoreBytes = 8;

/** The result of a read, with a value that is complete and can be sent to a client. */
export type FullRead =
  | Exclude<ReadOutcome, { readonly kind: 'found' }>
  | (Extract<ReadOutcome, { readonly kind: 'found' }> & {
      readonly version: Pick<ReadValue, 'json' | 'isCollection'>;
    });

export interface FullValueOptions {
  /** The request's `Accept` header. */
  readonly accept: string | undefined;
  /** Hash fields that have expired by this time are left out. */
  readonly nowMs: number;
  readonly meter: ReadMeter;
}

/**
 * If a read found a large collection, loads it in full, in the format that the `Accept` header requests. Throws `VALUE_TOO_LARGE` if the
 * value exceeds the client output limit, and `QUORUM_NOT_MET` if a page cannot be fetched.
 */
export async function loadFullValue(
  node: Pick<KeyValueApi, 'pagesOf'>,
  outcome: ReadOutcome,
  { accept, nowMs, meter }: FullValueOptions,
): Promise<FullRead> {
  if (outcome.kind !== 'found') return outcome;
  const { dot, tombstone, contentType, expiresAtMs, checksum, value, isTree } = outcome.version;
  const versionFields = { dot, tombstone, contentType, expiresAtMs, checksum, value };
  const { isJson } = chooseRepresentation(contentType, accept);
  const pages = isTree === true ? node.pagesOf(outcome) : undefined;
  if (pages === undefined) {
    meter.reserveOrThrow(value.length);
    const hash = isJson ? decodeExpiringHash(outcome.version) : undefined;
    if (!isJson && isExpiringHash(versionFields)) {
      const version = withoutExpiredFields(versionFields, nowMs);
      return version === undefined ? toMissing(outcome) : { ...outcome, version };
    }
    if (hash === undefined) return outcome;
    return {
      ...outcome,
      version: { ...versionFields, json: Buffer.from(collectionToJson(hash.hideExpired(nowMs))) },
    };
  }
  const reader = new ChunkReader(pages, contentType, meter);
  if (isJson) return { ...outcome, version: { ...versionFields, json: await buildJson(reader, nowMs) } };
  const storedValue = await buildStoredValue(reader, nowMs);
  if (storedValue === undefined) return toMissing(outcome);
  return { ...outcome, version: { ...versionFields, value: storedValue, isCollection: true } };
}

/** The outcome for a hash whose fields have all expired. An empty hash has no stored form. */
function toMissing({ answered, required }: ReadOutcome): FullRead {
  return { kind: 'missing', fingerprint: undefined, answered, required };
}

/** Reads one version of a large collection, and charges what is built from it. */
class ChunkReader {
  readonly #pages: TreePages;
  readonly #contentType: string;
  readonly #meter: ReadMeter;
  /** The estimated size of the collection's elements. */
  readonly expectedBytes: number;
  #bytes = 0;
  #heapBytes = 0;

  constructor(pages: TreePages, contentType: string, meter: ReadMeter) {
    this.#pages = pages;
    this.#contentType = contentType;
    this.#meter = meter;
    const pageCount = pages.trees[0]?.pages ?? 0;
    // Use the page count to refuse an oversized value before its pages are loaded.
    if (pageCount * pageBytesMin > bytesMax) throw tooLargeError();
    this.expectedBytes = Math.min(estimateTreeBytes(pageCount), bytesMax);
    this.reserve(2 * this.expectedBytes);
  }

  reserve(bytes: number, mayGrow?: 'growing'): void {
    this.#meter.reserveOrThrow(this.#heapBytes + bytes, mayGrow);
  }

  /** Reserves memory for decoded elements, in addition to the reply. */
  reserveHeap(bytes: number): void {
    this.#heapBytes = bytes;
    this.reserve(2 * this.expectedBytes);
  }

  /** Charges one more piece of the reply. It counts twice, because the pieces are joined at the end. */
  charge(fragment: Uint8Array): Uint8Array {
    this.#bytes += fragment.length;
    this.reserve(2 * this.#bytes, 'growing');
    return fragment;
  }

  /** Runs `read` on the collection, loading the pages that it needs. */
  async read<Result>(read: (collection: Collection) => Result): Promise<Result> {
    const pages = this.#pages;
    const outcome = await withPages(this.#meter.meterPages(pages), () => {
      const value = openLargeValue({ trees: pages.trees, contentType: this.#contentType });
      return value.kind === 'string' ? undefined : { result: read(value) };
    });
    if (outcome?.result === undefined) throw pagesUnavailableError();
    return outcome.result.result;
  }

  /** Yields the parts in order, each in its own time slice. If most fields of a hash have expired by `nowMs`, those are skipped. */
  async *chunks(nowMs = 0): AsyncGenerator<CollectionChunk> {
    let bytes = 0;
    for (let start = 0; ;) {
      await nextSlice();
      const { chunk, size } = await this.read((collection) => {
        if (
          collection.kind === 'hash' &&
          !(collection.hideExpired(nowMs).isMostlyExpired && collection.size > 0)
        )
          collection.hideExpired(0);
        return { chunk: readChunk(collection, start), size: collection.size };
      });
      bytes += chunk.value.length;
      if (bytes > bytesMax) throw tooLargeError();
      yield chunk;
      start = chunk.end;
      if (start >= size) return;
    }
  }
}

async function buildJson(reader: ChunkReader, nowMs: number): Promise<Uint8Array> {
  const entryCount = await reader.read((collection) => (collection.kind === 'stream' ? collection.size : 0));
  reader.reserveHeap(Math.min(entryCount * entryHeapBytes, readerHeapBytesMax));
  const fragments: Uint8Array[] = [];
  let suffix: string | undefined;
  for await (const chunk of reader.chunks(nowMs)) {
    const collection = decodeCollection(chunk);
    if (collection?.kind === 'hash') collection.hideExpired(nowMs);
    const text = collection === undefined ? '[]' : collectionToJson(collection);
    // A stream's entries are the first field of an object. The first part has the other fields.
    const isStream = collection?.kind === 'stream';
    const [start, end] = isStream
      ? [text.indexOf('[') + 1, text.indexOf('],"last_id":')]
      : [1, text.length - 1];
    if (suffix === undefined) fragments.push(Buffer.from(text.slice(0, start)));
    suffix ??= text.slice(end);
    if (end > start)
      fragments.push(reader.charge(Buffer.from((fragments.length > 1 ? ',' : '') + text.slice(start, end))));
  }
  return Buffer.concat([...fragments, Buffer.from(suffix ?? '')]);
}

/** Encodes the collection in the format of collection-codec.ts. Resolves to undefined for a hash whose fields have all expired. */
async function buildStoredValue(reader: ChunkReader, nowMs: number): Promise<Uint8Array | undefined> {
  const { kind, size, canConcatenate } = await reader.read((collection) => ({
    kind: collection.kind,
    size: collection.size,
    canConcatenate: collection.kind !== 'stream' && !(collection.kind === 'hash' && collection.hasExpiries),
  }));
  if (!canConcatenate) {
    reader.reserve(2 * reader.expectedBytes + size * elementHeapBytes);
    await nextSlice();
    return await reader.read((collection) =>
      collection.kind === 'hash' && collection.hideExpired(nowMs).size === 0
        ? undefined
        : encodeCollection(collection, bytesMax).value,
    );
  }
  const [entries, scores]: [Uint8Array[], Uint8Array[]] = [[], []];
  let format: Uint8Array = new Uint8Array(0);
  for await (const { value, start, end } of reader.chunks()) {
    const scoresOffset = reader.charge(value).length - (kind === 'zset' ? scoreBytes * (end - start) : 0);
    format = value.subarray(0, 1);
    entries.push(value.subarray(1 + encodeVarint(end - start).length, scoresOffset));
    scores.push(value.subarray(scoresOffset));
  }
  return Buffer.concat([format, toBytes(encodeVarint(size)), ...entries, ...scores]);
}

/** Creates the retryable error for a page that cannot be fetched. */
export function pagesUnavailableError(): StoreError {
  return new StoreError(pagesUnavailableRefusal.code, pagesUnavailableRefusal.message, { retryable: true });
}

function tooLargeError(): StoreError {
  return new StoreError(
    'VALUE_TOO_LARGE',
    `this collection exceeds the reply size limit of ${formatSize(bytesMax)}; read it in parts, for example with HSCAN or LRANGE`,
  );
}
