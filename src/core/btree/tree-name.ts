/**
 * The name of the B+tree that stores a large collection. It consists of the key's token and the id of the version that created the
 * tree, so a later tree under the same key gets a different name.
 *
 *   .tree <16 hexadecimal digits of the token> <24 hexadecimal digits of the version id>
 *
 * A store keeps the pages in a key space with this name. Other key spaces are named after nodes. A node id cannot begin with a full stop,
 * so the names cannot collide.
 */

import { formatToken, type Token } from '../ring/token.ts';
import { versionIdBytes } from './page-id.ts';

export type TreeName = string & { readonly __brand: 'TreeName' };

const pattern = new RegExp(`^\\.tree[0-9a-f]{16}[0-9a-f]{${2 * versionIdBytes}}$`);
const tokenStart = '.tree'.length;
const hexDigits = Array.from({ length: 256 }, (_, byte) => byte.toString(16).padStart(2, '0'));

/** Builds a tree name. `createdBy` is the id of the version that created the tree, as encoded by `encodeVersionId`. */
export function formatTreeName(token: Token, createdBy: Uint8Array): TreeName {
  let versionHex = '';
  for (const byte of createdBy) versionHex += hexDigits[byte] ?? '';
  return `.tree${formatToken(token)}${versionHex}` as TreeName;
}

export function isTreeName(name: string): name is TreeName {
  return pattern.test(name);
}

/** The token of the tree's key. */
export function parseTreeToken(name: TreeName): Token {
  const parseHalf = (start: number): number => Number.parseInt(name.slice(start, start + 8), 16);
  return { high: parseHalf(tokenStart), low: parseHalf(tokenStart + 8) };
}
