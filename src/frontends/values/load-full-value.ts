/** Assembles large collections into one value, for HTTP reads. They are converted part by part, from one version, within a reservation. */

import { StoreError } from '../../core/errors.ts';
import { estimateTreeBytes } from '../../core/btree/tree-value.ts';
import { sizeText } from '../../core/text/format-size.ts';
import type { KeyValueApi } from '../../replica/node-api.ts';
import type { ReadOutcome } from '../../replica/requests/api/request-outcomes.ts';
import { pagesUnavailable, withPages, type TreePages } from '../../replica/pages/tree-pages.ts';
import { clientLimits } from '../client-limits.ts';
import type { ReadMeter } from '../memory/metered-read.ts';
import { nextSlice } from '../operations/time-slices.ts';
import { decodeCollection, encodeCollection, type Collection } from './collection-codec.ts';
import { partFrom, type CollectionPart } from './collection-chunks.ts';
import { expiringHashOf } from './field-expiry.ts';
import { jsonOf, shownFormOf, type ReadValue } from './json-value.ts';
import { longValueOf } from './redis-value.ts';
import { bytesOf, numberText } from './text-codec.ts';

const { clientOutputBytesMax: bytesMax } = clientLimits;
/** Lower bound on the bytes of element data in a page, used to estimate a collection's size. */
const pageBytesMin = 256;
/** The heap that an element takes while a whole collection is encoded at once. */
const elementHeapBytes = 256;
/** The heap that a stream entry takes while its page is decoded and converted, and the most that one reader reserves for that. */
const entryHeapBytes = 1_024;
const entriesHeapBytesMax = 16 * 2 ** 20;
const scoreBytes = 8;

/** The result of a read, with a value that is complete and can be sent to a client. */
export type ShownRead =
  | Exclude<ReadOutcome, { readonly kind: 'found' }>
  | (Extract<ReadOutcome, { readonly kind: 'found' }> & {
      readonly version: Pick<ReadValue, 'json' | 'isCollection'>;
    });

export interface WholeValueOptions {
  /** The request's `Accept` header. */
  readonly accept: string | undefined;
  /** JSON omits the hash fields that have expired by this time. */
  readonly nowMs: number;
  readonly meter: ReadMeter;
}

/**
 * If a read found a large collection, loads it in full, in the format that the `Accept` header requests. Throws `VALUE_TOO_LARGE` if the
 * value exceeds the client output limit, and `QUORUM_NOT_MET` if a page cannot be fetched.
 */
export async function withWholeValue(
  node: Pick<KeyValueApi, 'pagesOf'>,
  outcome: ReadOutcome,
  { accept, nowMs, meter }: WholeValueOptions,
): Promise<ShownRead> {
  if (outcome.kind !== 'found') return outcome;
  const { dot, tombstone, contentType, expiresAtMs, checksum, value, isTree } = outcome.version;
  const shown = { dot, tombstone, contentType, expiresAtMs, checksum, value };
  const { isJson } = shownFormOf(contentType, accept);
  const pages = isTree === true ? node.pagesOf(outcome) : undefined;
  if (pages === undefined) {
    meter.require(value.length);
    const hash = isJson ? expiringHashOf(outcome.version) : undefined;
    if (hash === undefined) return outcome;
    return { ...outcome, version: { ...shown, json: Buffer.from(jsonOf(hash.hideExpired(nowMs))) } };
  }
  const reader = new PartReader(pages, contentType, meter);
  if (isJson) return { ...outcome, version: { ...shown, json: await jsonInParts(reader, nowMs) } };
  return { ...outcome, version: { ...shown, value: await storedInParts(reader), isCollection: true } };
}

/** Reads one version of a large collection, and charges what is built from it. */
class PartReader {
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
    const count = pages.trees[0]?.pages ?? 0;
    // Use the page count to refuse an oversized value before its pages are loaded.
    if (count * pageBytesMin > bytesMax) throw tooLong();
    this.expectedBytes = Math.min(estimateTreeBytes(count), bytesMax);
    this.require(2 * this.expectedBytes);
  }

  require(bytes: number, growing?: 'growing'): void {
    this.#meter.require(this.#heapBytes + bytes, growing);
  }

  /** Reserves memory for decoded elements, in addition to the reply. */
  reserveHeap(bytes: number): void {
    this.#heapBytes = bytes;
    this.require(2 * this.expectedBytes);
  }

  /** Charges one more piece of the reply. It counts twice, because the pieces are joined at the end. */
  charge(piece: Uint8Array): Uint8Array {
    this.#bytes += piece.length;
    this.require(2 * this.#bytes, 'growing');
    return piece;
  }

  /** Runs `read` on the collection, loading the pages that it needs. */
  async read<Result>(read: (collection: Collection) => Result): Promise<Result> {
    const pages = this.#pages;
    const done = await withPages(this.#meter.meterPages(pages), () => {
      const value = longValueOf({ trees: pages.trees, contentType: this.#contentType });
      return value.kind === 'string' ? undefined : { result: read(value) };
    });
    if (done?.result === undefined) throw outOfReach();
    return done.result.result;
  }

  /** Yields the parts in order, each in its own time slice. If most fields of a hash have expired by `nowMs`, those are skipped. */
  async *parts(nowMs = 0): AsyncGenerator<CollectionPart> {
    let bytes = 0;
    for (let start = 0; ;) {
      await nextSlice();
      const { part, size } = await this.read((whole) => {
        if (whole.kind === 'hash' && !(whole.hideExpired(nowMs).isMostlyExpired && whole.size > 0))
          whole.hideExpired(0);
        return { part: partFrom(whole, start), size: whole.size };
      });
      bytes += part.value.length;
      if (bytes > bytesMax) throw tooLong();
      yield part;
      start = part.end;
      if (start >= size) return;
    }
  }
}

async function jsonInParts(reader: PartReader, nowMs: number): Promise<Uint8Array> {
  const entries = await reader.read((whole) => (whole.kind === 'stream' ? whole.size : 0));
  reader.reserveHeap(Math.min(entries * entryHeapBytes, entriesHeapBytesMax));
  const pieces: Uint8Array[] = [];
  let ending: string | undefined;
  for await (const part of reader.parts(nowMs)) {
    const collection = decodeCollection(part);
    if (collection?.kind === 'hash') collection.hideExpired(nowMs);
    const text = collection === undefined ? '[]' : jsonOf(collection);
    // A stream's entries are the first field of an object. The first part has the other fields.
    const isStream = collection?.kind === 'stream';
    const [start, end] = isStream
      ? [text.indexOf('[') + 1, text.indexOf('],"last_id":')]
      : [1, text.length - 1];
    if (ending === undefined) pieces.push(Buffer.from(text.slice(0, start)));
    ending ??= text.slice(end);
    if (end > start)
      pieces.push(reader.charge(Buffer.from((pieces.length > 1 ? ',' : '') + text.slice(start, end))));
  }
  return Buffer.concat([...pieces, Buffer.from(ending ?? '')]);
}

/** Encodes the collection in the format of collection-codec.ts. */
async function storedInParts(reader: PartReader): Promise<Uint8Array> {
  const { kind, size, isJoinable } = await reader.read((whole) => ({
    kind: whole.kind,
    size: whole.size,
    isJoinable: whole.kind !== 'stream' && !(whole.kind === 'hash' && whole.hasExpiries),
  }));
  if (!isJoinable) {
    reader.require(2 * reader.expectedBytes + size * elementHeapBytes);
    await nextSlice();
    return await reader.read((whole) => encodeCollection(whole, bytesMax).value);
  }
  const [entries, scores]: [Uint8Array[], Uint8Array[]] = [[], []];
  let format: Uint8Array = new Uint8Array(0);
  for await (const { value, start, end } of reader.parts()) {
    const scoresAt = reader.charge(value).length - (kind === 'zset' ? scoreBytes * (end - start) : 0);
    format = value.subarray(0, 1);
    entries.push(value.subarray(1 + numberText(end - start).length, scoresAt));
    scores.push(value.subarray(scoresAt));
  }
  return Buffer.concat([format, bytesOf(numberText(size)), ...entries, ...scores]);
}

/** Creates the retryable error for a page that cannot be fetched. */
export function outOfReach(): StoreError {
  return new StoreError(pagesUnavailable.code, pagesUnavailable.message, { retryable: true });
}

function tooLong(): StoreError {
  return new StoreError(
    'VALUE_TOO_LARGE',
    `this collection exceeds the reply size limit of ${sizeText(bytesMax)}; read it in parts, for example with HSCAN or LRANGE`,
  );
}
