/** Converts command arguments to collection elements (fields, members and list items), and elements to size-limited replies. */

import { estimateTreeBytes } from '../../../core/btree/tree-value.ts';
import { clientLimits } from '../../client-limits.ts';
import type { AnyCollection } from '../../values/collections/collection.ts';
import type { BinaryText } from '../../values/text-codec.ts';
import type { KeyCell } from '../engine/key-cell.ts';
import {
  arrayReply,
  itemBytesMin,
  nullReply,
  replyBytesOf,
  replyTooLarge,
  type LazyReply,
  type Reply,
  type ReplyShape,
} from '../protocol/reply.ts';

const { clientOutputBytesMax: bytesMax } = clientLimits;
/** The heap that an element takes in a JavaScript `Map` or `Set`, or in an array of objects, not counting its content. */
const elementHeapBytes = 128;
/** The size of a reply with fewer elements than this is not estimated. */
const estimatedCountMin = 64;

/** Converts an argument to the string form that collections store, with one character per byte. */
export function textOf(arg: Buffer | undefined): BinaryText {
  return arg?.toString('latin1') ?? '';
}

/** The reply for a field, value, member or item; null if it is missing. */
export function elementReply(element: BinaryText | undefined): Reply {
  return element === undefined ? nullReply : { kind: 'text', text: element, encoding: 'latin1' };
}

/**
 * A reply that is encoded page by page while `elements` is iterated; see `LazyReply`. Use it if the size of the reply depends on the data.
 * `itemsOf` must not change any key.
 */
export function lazyReply<Element, Shape extends ReplyShape>(
  shape: Shape,
  elements: Iterable<Element>,
  itemsOf: (element: Element) => Shape extends 'map' | 'pairs' ? readonly [Reply, Reply] : Reply,
  expectedBytes = 0,
): Reply {
  return { kind: 'lazy', shape, elements, itemsOf: itemsOf as LazyReply['itemsOf'], expectedBytes };
}

/**
 * Estimates the size of a reply with `count` elements of a collection, without reading them. Throws `CommandError` if so many elements
 * cannot fit in a reply.
 */
export function expectedBytesOf(collection: AnyCollection, count = collection.size): number {
  checkReplyCount(count);
  if (count < estimatedCountMin || collection.size === 0) return 0;
  return Math.ceil(Math.max(count * itemBytesMin, (contentBytesOf(collection) * count) / collection.size));
}

/**
 * Like `expectedBytesOf`, for `count` random elements; a negative count allows repeats. Also reserves the heap for remembering which
 * elements have been chosen.
 */
export function expectedOfChoice(cell: KeyCell, collection: AnyCollection, count: number): number {
  const chosen = collection.size === 0 ? 0 : count < 0 ? -count : Math.min(count, collection.size);
  const bytes = expectedBytesOf(collection, chosen);
  if (count > 0 && bytes > 0) cell.operation.meter?.reserveScratch((chosen * elementHeapBytes) / 2);
  return bytes;
}

function contentBytesOf(collection: AnyCollection): number {
  const [tree] = collection.isLong ? collection.trees : [];
  if (tree === undefined) return 0;
  // The tree of a hash also holds its expired fields.
  return (
    estimateTreeBytes(tree.pages) *
    (collection.kind === 'hash' ? collection.size / Math.max(1, tree.length) : 1)
  );
}

/** Reserves the heap for holding every element of these collections at once, as sorting or set algebra does. May abort the operation. */
export function reserveElements(cell: KeyCell, collections: readonly AnyCollection[]): void {
  const bytesOf = (each: AnyCollection): number =>
    each.isLong ? each.size * elementHeapBytes + contentBytesOf(each) : 0;
  cell.operation.meter?.reserveScratch(collections.reduce((sum, each) => sum + bytesOf(each), 0));
}

/** An array reply with one item per element, built at once. Throws `CommandError` if the reply grows too large. */
export function arrayOf<Element>(elements: Iterable<Element>, replyOf: (element: Element) => Reply): Reply {
  return arrayReply(bounded(elements, (element) => [replyOf(element)]).flat());
}

/** Like `arrayOf`, but each element becomes a pair: a name, and its value or score. */
export function pairsOf<Element>(
  elements: Iterable<Element>,
  pairOf: (element: Element) => readonly [Reply, Reply],
): Reply {
  return { kind: 'pairs', entries: bounded(elements, pairOf) };
}

/** Collects the elements that a command pops from a collection. Throws `CommandError` if they are too large for the reply. */
export function takenOf(elements: Iterable<BinaryText>): BinaryText[] {
  const taken: BinaryText[] = [];
  let bytes = 0;
  for (const element of elements) {
    bytes += element.length + itemBytesMin;
    if (bytes > bytesMax && taken.length > 0) throw replyTooLarge();
    taken.push(element);
  }
  return taken;
}

/** Reserves the heap for `count` elements that a command pops, and for their replies. May abort the operation. */
export function reserveTaken(cell: KeyCell, collection: AnyCollection, count: number): void {
  const taken = Math.min(count, collection.size);
  const bytes = expectedBytesOf(collection, taken);
  if (bytes > 0) cell.operation.meter?.reserveScratch(Math.min(bytes, bytesMax) + taken * elementHeapBytes);
}

/** Throws `CommandError` if a reply with `count` elements would be too large even if every element were empty. */
export function checkReplyCount(count: number): void {
  if (count * itemBytesMin > bytesMax) throw replyTooLarge();
}

/**
 * Converts elements to replies. Throws `CommandError` if their total size exceeds the client output limit. A single element is always
 * allowed.
 */
function bounded<Element, Replies extends readonly Reply[]>(
  elements: Iterable<Element>,
  repliesOf: (element: Element) => Replies,
): Replies[] {
  const items: Replies[] = [];
  let bytes = 0;
  for (const element of elements) {
    const replies = repliesOf(element);
    for (const reply of replies) bytes += replyBytesOf(reply) + itemBytesMin;
    if (bytes > bytesMax && items.length > 0) throw replyTooLarge();
    items.push(replies);
  }
  return items;
}
