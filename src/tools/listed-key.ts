/** The form in which `keys` prints a key, and in which `restore --key` takes it. */

import { isUtf8 } from 'node:buffer';

const base64Prefix = 'base64:';

/** A key that is not printable text becomes `base64:…`, so that each line is one key and no key can control the terminal. */
export function formatListedKey(key: Buffer): string {
  const text = key.toString();
  const isPlain = isUtf8(key) && !text.startsWith(base64Prefix) && !/\p{Cc}/u.test(text);
  return isPlain ? text : base64Prefix + key.toString('base64');
}

/** The inverse of `formatListedKey`. Text that it would never print, such as `base64:logo.png`, is the key itself. */
export function parseListedKey(text: string): Buffer {
  const decoded = Buffer.from(text.slice(base64Prefix.length), 'base64');
  return formatListedKey(decoded) === text ? decoded : Buffer.from(text);
}
