/**
 * Builds the body of `POST /keys/watch` for all watches of a client.
 *
 * A node limits the number of keys and prefixes per stream. Above that limit, the client subscribes to a few short prefixes that cover all
 * watched keys, and ignores events for other keys.
 */

import type { Key } from './read-result.ts';
import { toKeyFields } from './transaction.ts';

/** The target of a watch: a list of keys, or a key prefix. */
export type WatchTarget = { readonly keys: readonly Key[] } | { readonly prefix: string };

/**
 * Request limits. A node accepts up to 1,000 keys and 1,000 prefixes, in a body of up to 1 MiB. `bodyLengthMax` is in characters, each of
 * which may take three bytes.
 */
const targetsMax = 1_000;
const bodyLengthMax = 300_000;
/** Maximum number of covering prefixes. It is low because a node compares each changed key with every prefix. */
const coveringPrefixesMax = 100;
const prefixLengthMax = 256;

/**
 * Returns the request bodies to try, from the most specific to the broadest, or an empty list if nothing is watched. The broadest covers
 * all keys that the user may read. The fallbacks are needed because a node may reject a request: it may be too large, or the user may be
 * allowed to read only some of the keys under one of its prefixes.
 */
export function buildWatchRequests(targets: readonly WatchTarget[]): readonly string[] {
  const keys = [...new Set(targets.flatMap((entry) => ('keys' in entry ? entry.keys : [])))];
  const prefixes = [...new Set(targets.flatMap((entry) => ('prefix' in entry ? [entry.prefix] : [])))];
  if (keys.length + prefixes.length === 0) return [];
  const coveringPrefixes = computeCoveringPrefixes([...keys.map(toTextPrefix), ...prefixes]);
  const fallbacks = [coveringPrefixes, ['']].map((entry) => JSON.stringify({ keys: [], prefixes: entry }));
  if (keys.length > targetsMax || prefixes.length > targetsMax) return fallbacks;
  const exactBody = JSON.stringify({ keys: keys.map(toKeyFields), prefixes });
  return exactBody.length > bodyLengthMax ? fallbacks : [exactBody, ...fallbacks];
}

/** Truncates keys and prefixes to a common length: the longest for which at most `coveringPrefixesMax` distinct prefixes remain. */
function computeCoveringPrefixes(names: readonly string[]): readonly string[] {
  let coveringPrefixes = [''];
  for (let length = 1; length <= prefixLengthMax; length++) {
    // Do not split a surrogate pair: a lone surrogate has no UTF-8 encoding.
    const longerPrefixes = new Set(
      names.map((name) => name.slice(0, length).replace(/[\uD800-\uDBFF]$/, '')),
    );
    if (longerPrefixes.size > coveringPrefixesMax) break;
    coveringPrefixes = [...longerPrefixes];
    if (names.every((name) => name.length <= length)) break;
  }
  return coveringPrefixes;
}

/** The text prefix that covers a key. Prefixes must be text, so for a binary key this is its leading ASCII characters. */
function toTextPrefix(key: Key): string {
  if (typeof key === 'string') return key;
  const end = key.findIndex((byte) => byte > 0x7f);
  return String.fromCharCode(...key.subarray(0, Math.min(end < 0 ? key.length : end, prefixLengthMax)));
}
