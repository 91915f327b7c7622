/**
 * The values that a key can hold, as Redis' commands see them, and the forms in which the store keeps them.
 *
 * Collections are distinguished by their content types (collection-codec.ts). A small collection is an ordinary value, read and
 * written whole. A large collection is stored as trees.
 */

import { StoreError } from '../../core/errors.ts';
import type { PageTree } from '../../core/pages/page-tree.ts';
import { storedBytes } from '../../core/pages/tree-value.ts';
import {
  collectionKinds,
  decodeCollection,
  encodeCollection,
  kinds,
  type Collection,
  type StoredValue,
} from './collection-codec.ts';

interface StringValue {
  readonly kind: 'string';
  readonly bytes: Uint8Array;
  readonly contentType: string;
}

export type KeyValue = StringValue | Collection;
export type ValueKind = KeyValue['kind'];

/** A large collection as the store keeps it. */
export interface StoredTrees {
  readonly trees: readonly PageTree[];
  readonly contentType: string;
}

/** Whether a collection is empty, so that its key is deleted. Strings and streams may be empty and stay. */
export function isEmptyValue(value: KeyValue): boolean {
  return value.kind !== 'string' && value.kind !== 'stream' && value.size === 0;
}

/** Throws `VALUE_TOO_LARGE` for a collection over its limit. */
export function encodeValue(value: KeyValue): StoredValue {
  if (value.kind === 'string') return { value: value.bytes, contentType: value.contentType };
  return encodeCollection(value);
}

/** Bytes that are not a valid collection decode as a string, even under a collection's content type. */
export function decodeValue(stored: StoredValue): KeyValue {
  const { value: bytes, contentType } = stored;
  const collection = contentType === '' ? undefined : decodeCollection(stored);
  return collection ?? { kind: 'string', bytes, contentType };
}

/**
 * The stored form of a value. A collection of more than `treesFromBytes` becomes trees. Without that option,
 * throws `VALUE_TOO_LARGE` for a collection over its limit.
 */
export function storedOf(value: KeyValue, treesFromBytes = Infinity): StoredValue | LaterTrees {
  if (value.kind === 'string') return encodeValue(value);
  // Nodes that run an older release would mistake a stream for a string.
  if (value.kind === 'stream' && treesFromBytes === Infinity) throw tooEarly();
  // Each element takes at least one byte, so a collection with more elements than `treesFromBytes` cannot fit.
  if (!value.isLong && value.size <= treesFromBytes) {
    const stored = encodeCollection(value, treesFromBytes === Infinity ? undefined : Infinity);
    if (stored.value.length <= treesFromBytes) return stored;
  }
  return new LaterTrees(value);
}

/**
 * A collection's trees, built on first use. Building them may require pages that are not loaded yet. The object is also the `Change` that
 * stores them. It is a class because an object literal with a getter would live in V8's old generation, and keep its request alive there.
 */
class LaterTrees implements StoredTrees {
  readonly kind = 'put-trees';
  readonly contentType: string;
  expiresAtMs = 0;
  readonly #collection: Collection;
  #made: readonly PageTree[] | undefined;

  constructor(collection: Collection) {
    this.contentType = collectionKinds[collection.kind].contentType;
    this.#collection = collection;
  }

  get trees(): readonly PageTree[] {
    return (this.#made ??= this.#collection.trees);
  }
}

/** About how many bytes the store keeps of a value. */
export function storedBytesOf(value: KeyValue): number {
  const stored = storedOf(value, Number.MAX_VALUE);
  if ('value' in stored) return stored.value.length;
  return stored.trees.reduce((sum, { pages }) => sum + storedBytes(1 + pages), 0);
}

/** The kind of a value. */
export function kindOf({
  value,
  contentType,
  isTree,
}: StoredValue & { readonly isTree?: boolean }): ValueKind {
  if (isTree === true) return kinds.get(contentType) ?? 'string';
  return decodeCollection({ value, contentType })?.kind ?? 'string';
}

/** Decodes a value that is stored in either form. */
export function valueIn(held: StoredValue & { readonly trees?: StoredTrees['trees'] | undefined }): KeyValue {
  const { trees, contentType } = held;
  return trees === undefined ? decodeValue(held) : longValueOf({ trees, contentType });
}

/** A large collection, of which only the needed pages are read. */
export function longValueOf({ trees, contentType }: StoredTrees): KeyValue {
  const kind = kinds.get(contentType);
  if (kind === undefined) return { kind: 'string', bytes: new Uint8Array(0), contentType };
  return collectionKinds[kind].create(trees);
}

function tooEarly(): StoreError {
  return new StoreError(
    'NOT_SUPPORTED',
    'streams need compatibility level 2, which the cluster reaches once all nodes run this release (mini-dynamo members)',
  );
}
