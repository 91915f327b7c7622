/**
 * The name of a tree consists of the token of its key and the version that created it. So a later tree
 * of the same key has a different name.
 *
 *   .tree <16 hexadecimal digits of the token> <24 of the version>
 *
 * A store keeps the pages in a key space with this name. Other key spaces are named after nodes, whose ids can't begin with a period.
 */

import { textOfToken, type Token } from '../ring/token.ts';
import { versionNameBytes } from './page-name.ts';

export type TreeName = string & { readonly __brand: 'TreeName' };

const form = new RegExp(`^\\.tree[0-9a-f]{16}[0-9a-f]{${2 * versionNameBytes}}$`);
const tokenStart = '.tree'.length;
const textOfByte = Array.from({ length: 256 }, (_, byte) => byte.toString(16).padStart(2, '0'));

/** `began` is the result of `versionName`. */
export function treeName(token: Token, began: Uint8Array): TreeName {
  let version = '';
  for (const byte of began) version += textOfByte[byte] ?? '';
  return `.tree${textOfToken(token)}${version}` as TreeName;
}

export function isTreeName(name: string): name is TreeName {
  return form.test(name);
}

/** The token of the tree's key. */
export function tokenOfTree(name: TreeName): Token {
  const half = (start: number): number => Number.parseInt(name.slice(start, start + 8), 16);
  return { high: half(tokenStart), low: half(tokenStart + 8) };
}
