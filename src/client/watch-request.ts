/**
 * The body of `POST /keys/watch` for all that a client watches.
 *
 * A node takes a limited number of keys and prefixes for one stream. More than that are shortened to fewer prefixes that cover
 * them, and the client drops the events of other keys.
 */

import type { Key } from './found.ts';
import { keyFieldsOf } from './transaction.ts';

/** Keys to watch, or the prefix of some. */
export type Watched = { readonly keys: readonly Key[] } | { readonly prefix: string };

/** The limits of a node: so many keys, and as many prefixes, in a body of 1 MiB. A character takes up to three bytes. */
const namesMax = 1_000;
const bodyLengthMax = 300_000;
/** A node compares each changed key with all prefixes. */
const coveringPrefixesMax = 100;
const coveringLengthMax = 256;

/**
 * The requests to try, from the most exact one to that for all keys which the user may read. A node may refuse one for its
 * size, or for a prefix of which the user may read only a part. Empty if nothing is watched.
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

/** The longest prefixes of these names of which there are few enough. */
function coveringPrefixes(names: readonly string[]): readonly string[] {
  let covering = [''];
  for (let length = 1; length <= coveringLengthMax; length++) {
    // Half a surrogate pair has no bytes.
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
