/**
 * Rewrites append-only file (AOF) commands that mini-dynamo would reject, so that it can run them with the same effect. A server logs a
 * command only if the command took effect, so its conditions can be dropped on replay.
 */

import { toKeyword, type Args } from '../../frontends/redis/command/command-args.ts';

/** The commands to send for one command of the file. */
export function replayedWords(words: Args): readonly Args[] {
  switch (toKeyword(words[0])) {
    case 'xadd':
    case 'xtrim':
      return [withoutStreamOptions(words)];
    case 'set':
      return [withoutDigest(words)];
    case 'msetex':
      return setsOf(words);
    default:
      return [words];
  }
}

/**
 * The options of `XADD` and `XTRIM`, each with the number of arguments that it occupies, including the option name. A `=` or `~` before a
 * threshold is one more argument.
 */
const streamOptions = new Map([
  ...['nomkstream', 'keepref', 'delref', 'acked'].map((name) => [name, 1] as const),
  ...['maxlen', 'minid', 'limit', 'idmpauto'].map((name) => [name, 2] as const),
  ['idmp', 3],
]);

/**
 * Removes the unsupported options `IDMP` and `IDMPAUTO`, which deduplicate a producer's entries. Also removes `LIMIT` if the threshold is
 * exact (`=`). Redis logs an approximate (`~`) trim as the exact trim that it performed, and ignores `LIMIT` on replay.
 */
function withoutStreamOptions(words: Args): Args {
  const options: Args[] = [];
  let at = 2;
  for (let count; (count = streamOptions.get(toKeyword(words[at]))) !== undefined; at += count) {
    if (/^m(?:axlen|inid)$/.test(toKeyword(words[at])) && /^[=~]$/.test(toKeyword(words[at + 1]))) count++;
    options.push(words.slice(at, at + count));
  }
  const isRewritten = options.some(([, sign]) => toKeyword(sign) === '=');
  const kept = options.filter(
    ([name]) => !toKeyword(name).startsWith('idmp') && !(isRewritten && toKeyword(name) === 'limit'),
  );
  return [...words.slice(0, 2), ...kept.flat(), ...words.slice(at)];
}

/** Removes the conditions `IFDEQ` and `IFDNE`, which compare a digest that mini-dynamo does not compute. */
function withoutDigest(words: Args): Args {
  const at = words.findIndex((word, index) => index > 2 && /^if(?:d?eq|d?ne)$/.test(toKeyword(word)));
  return toKeyword(words[at]).startsWith('ifd') ? words.toSpliced(at, 2) : words;
}

/** Splits `MSETEX` into one `SET` per key, so that each key's expiry can be deferred separately (held-expiries.ts). */
function setsOf(words: Args): readonly Args[] {
  const count = Number(words[1]);
  if (!Number.isInteger(count) || count < 1 || 2 + 2 * count > words.length) return [words];
  const options = words.slice(2 + 2 * count).filter((word) => !/^[nx]x$/.test(toKeyword(word)));
  return Array.from({ length: count }, (_, index) => [
    Buffer.from('SET'),
    ...words.slice(2 + 2 * index, 4 + 2 * index),
    ...options,
  ]);
}
