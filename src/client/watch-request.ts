/**
 * Builds the body of `POST /keys/watch` for all watches of a client.
 *
 * A node limits the number of keys and prefixes per stream. Above that limit, the client asks for fewer, shorter prefixes that
 * cover them, and drops the events of unwatched keys.
 */

import type { Key } from './found.ts';
import { keyFieldsOf } from './transaction.ts';

/** The keys to watch, or their prefix. */
export type Watched = { readonly keys: readonly Key[] } | { readonly prefix: string };

/** A node accepts 1,000 keys and 1,000 prefixes in a body of 1 MiB. `bodyLengthMax` counts characters, of up to three bytes each. */
const namesMax = 1_000;
const bodyLengthMax = 300_000;
/** The number of prefixes is kept low because a node compares each changed key with every prefix. */
const coveringPrefixesMax = 100;
const coveringLengthMax = 256;

/**
 * The request bodies to try, from the most exact to the broadest, which covers all keys that the user may read. A node may reject
 * a request for its size, or for a prefix that the user may read only in part. Empty if nothing is watched.
 */
export function watchRequestsOf(watched: readonly Watched[]): readonly string[] {
  const keys = [...new Set(watched.flatMap((each) => ('keys' in each ? each.keys : [])))];
  const prefixes = [...new Set(watched.flatMap((each) => ('prefix' in each ? [each.prefix] : [])))];
  if (keys.length + prefixes.length === 0) return [];
  const covering = coveringPrefixes([...keys.map(textPrefixOf), ...prefixes]);
  const wider = [covering, ['']].map((each) => JSON.stringify({ keys: [], prefixes: each }));
  if (keys.length > namesMax || prefixes.length > namesMax) return wider;
  const exact = JSON.stringify({ keys: keys.map(keyFieldsOf), prefixes });
  return exact.length > bodyLengthMax ? wider : [exact, ...wider];
}

/** Truncates the names to the greatest length that leaves at most `coveringPrefixesMax` distinct prefixes. */
function coveringPrefixes(names: readonly string[]): readonly string[] {
  let covering = [''];
  for (let length = 1; length <= coveringLengthMax; length++) {
    // A lone surrogate has no UTF-8 encoding.
    const longer = new Set(names.map((name) => name.slice(0, length).replace(/[\uD800-\uDBFF]$/, '')));
    if (longer.size > coveringPrefixesMax) break;
    covering = [...longer];
    if (names.every((name) => name.length <= length)) break;
  }
  return covering;
}

/** Prefixes are text, so a binary key is covered by its leading ASCII characters. */
function textPrefixOf(key: Key): string {
  if (typeof key === 'string') return key;
  const end = key.findIndex((byte) => byte > 0x7f);
  return String.fromCharCode(...key.subarray(0, Math.min(end < 0 ? key.length : end, coveringLengthMax)));
}
