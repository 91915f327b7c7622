/** Converts command arguments to collection elements (fields, members and list items), and elements to size-limited replies. */

import { clientLimits } from '../../client-limits.ts';
import type { BinaryText } from '../../values/text-codec.ts';
import { argumentOverheadBytes } from '../redis-limits.ts';
import { arrayReply, CommandError, nullReply, replyBytesOf, type Reply } from '../reply.ts';
import { sizeText } from '../../../core/size-text.ts';

const { clientOutputBytesMax: bytesMax } = clientLimits;

/** Converts an argument to the string form that collections store, with one character per byte. */
export function textOf(word: Buffer | undefined): BinaryText {
  return word?.toString('latin1') ?? '';
}

/** The reply for a field, value, member or item; null if it is missing. */
export function elementReply(element: BinaryText | undefined): Reply {
  return element === undefined ? nullReply : { kind: 'text', text: element, encoding: 'latin1' };
}

/** An array reply with one item per element, duplicates included. Throws `CommandError` if the reply grows too large. */
export function arrayOf<Element>(elements: Iterable<Element>, replyOf: (element: Element) => Reply): Reply {
  return arrayReply(bounded(elements, (element) => [replyOf(element)]).flat());
}

/** Like `arrayOf`, but each element becomes a pair: a name, and its value or score. */
export function pairsOf<Element>(
  elements: Iterable<Element>,
  pairOf: (element: Element) => readonly [Reply, Reply],
): Reply {
  return { kind: 'pairs', entries: boundedPairs(elements, pairOf) };
}

/** Like `pairsOf`, but returns the bare pairs instead of a reply. */
export function boundedPairs<Element>(
  elements: Iterable<Element>,
  pairOf: (element: Element) => readonly [Reply, Reply],
): (readonly [Reply, Reply])[] {
  return bounded(elements, pairOf);
}

/** Collects the elements that a command pops from a collection. Throws `CommandError` if they are too large for the reply. */
export function takenOf(elements: Iterable<BinaryText>): BinaryText[] {
  return bounded(elements, (element) => [{ kind: 'text', text: element }] as const).map(([{ text }]) => text);
}

/** Throws `CommandError` if a reply with `count` elements would be too large even if every element were empty. */
export function checkReplyCount(count: number): void {
  if (count * argumentOverheadBytes > bytesMax) throw tooMuch();
}

function tooMuch(): CommandError {
  return new CommandError(`ERR the reply exceeds ${sizeText(bytesMax)}; request fewer elements at once`);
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
    for (const reply of replies) bytes += replyBytesOf(reply) + argumentOverheadBytes;
    if (bytes > bytesMax && items.length > 0) throw tooMuch();
    items.push(replies);
  }
  return items;
}
