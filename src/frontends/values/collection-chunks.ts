/**
 * Splits large collections into parts, so that exports and imports never hold a whole collection in memory. Positions follow the
 * collection's stored order. The first part of a stream also includes the stream's consumer groups.
 */

import { collectionOf, encodeCollection, type Collection, type StoredValue } from './collection-codec.ts';
import type { Element } from './collections/collection.ts';
import { joinStream } from './streams/stream-content.ts';

/** A range of elements, encoded with the content type of the whole collection. */
export interface CollectionPart extends StoredValue {
  /** The position of the part's first element in the collection. `end` is exclusive. */
  readonly start: number;
  readonly end: number;
}

type OfElements = Exclude<Collection, { readonly kind: 'stream' }>;

/**
 * The maximum number of elements in a part. An import appends each part in one atomic update, which may write a B+tree page per element.
 */
const partElementsMax = 5_000;
export const partBytesMax = 256 * 1024;
const elementsAtOnce = 256;

/** Returns the part that begins at position `start`, which must be within the collection. */
export function partFrom(collection: Collection, start: number): CollectionPart {
  return partsOf(collection, start).next().value as CollectionPart;
}

/** Yields the parts from position `first` to the end. A small collection has only one part. */
export function* partsOf(collection: Collection, first = 0): Generator<CollectionPart> {
  const { size } = collection;
  const cut = collection.kind === 'stream' ? streamCut(collection) : elementsCut(collection);
  let start = first;
  do {
    const part = cut(start);
    const end = start + part.size;
    yield { ...encodeCollection(part, Infinity), start, end };
    start = end;
  } while (start < size);
}

/** Appends the elements of a part. Mutates `collection`, so the caller must own it. */
export function withPart(collection: Collection, part: Collection): Collection {
  if (collection.kind !== 'stream') {
    if (collection.kind === 'hash' && part.kind === 'hash') collection.end = part.end;
    return part.kind === 'stream' ? collection : collection.append(slicerOf(part)(0, part.size));
  }
  if (part.kind === 'stream') joinStream(collection, part);
  return collection;
}

/**
 * The expiry to set on the stored record after `part` is appended. If every field of a hash has an expiry, the record must expire when the
 * last field does. Each part of such a hash therefore carries the latest field expiry.
 */
export function expiryWithPart(expiresAtMs: number, part: Collection): number {
  const endMs = part.kind === 'hash' ? part.end?.recordMs : undefined;
  return endMs !== undefined && (expiresAtMs === 0 || endMs < expiresAtMs) ? endMs : expiresAtMs;
}

function slicerOf(collection: OfElements): (start: number, end: number) => readonly Element[] {
  if (collection.kind === 'hash' && collection.hasExpiries)
    return (...range) => collection.expiringElements(...range);
  const { elements } = collection;
  return (...range) => elements.slice(...range);
}

function streamCut(stream: Extract<Collection, { readonly kind: 'stream' }>): (start: number) => Collection {
  return (start) => stream.part({ start, end: Math.min(start + partElementsMax, stream.size) }, partBytesMax);
}

function elementsCut(collection: OfElements): (start: number) => Collection {
  const slice = slicerOf(collection);
  const partOf = (elements: readonly Element[]): Collection => {
    const part = collectionOf(collection.kind, elements);
    if (part.kind === 'hash' && collection.kind === 'hash') part.end = collection.end;
    return part;
  };
  return (start) => {
    const elements: Element[] = [];
    let bytes = 0;
    for (;;) {
      const from = start + elements.length;
      const next = slice(from, from + elementsAtOnce);
      for (const element of next) {
        bytes += lengthOf(element);
        // An element that exceeds the size limit gets a part of its own.
        const isFull = elements.length >= partElementsMax || bytes > partBytesMax;
        if (isFull && elements.length > 0) return partOf(elements);
        elements.push(element);
      }
      if (next.length === 0) return partOf(elements);
    }
  };
}

function lengthOf([name, value]: Element): number {
  return name.length + (typeof value === 'string' ? value.length : 8);
}
