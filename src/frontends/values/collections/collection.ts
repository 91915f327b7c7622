/**
 * The interface of all collections. A small collection is loaded whole. A large collection is stored as trees of small pages
 * (core/pages/page-tree.ts), and only the needed pages are read. Commands see no difference.
 *
 * To add a kind of collection, write a class in this folder and register it in collection-codec.ts.
 */

import type { PageTree } from '../../../core/pages/page-tree.ts';
import type { BinaryText } from '../text-codec.ts';

export interface AnyCollection {
  readonly kind: string;
  /** The number of fields, members, items or entries. */
  readonly size: number;
  readonly isLong: boolean;
  /** The content as B+trees. A small collection rebuilds them on each call. */
  readonly trees: readonly PageTree[];
  /** The whole content serialized as a single value, in the format of collection-codec.ts. */
  readonly inOnePiece: OnePiece;
}

export interface OnePiece {
  readonly text: BinaryText;
  /** Numbers that follow the text. */
  readonly scores?: readonly number[];
  /** The version of the format, if it is not the first. */
  readonly format?: number;
}

/** A field with its value and its expiry, a member and its score, or a member or item alone. */
export type Element = readonly [
  name: BinaryText,
  value?: BinaryText | number | undefined,
  expiresAtMs?: number,
];

/** Elements with access by position. For a small collection this is an array. */
export interface Positioned<Value> {
  readonly length: number;
  at(position: number): Value | undefined;
  slice(start: number, end: number): readonly Value[];
}

/** A batch of elements, and the cursor at which the scan continues; 0 at the end. */
export interface ScanPart<Value> {
  readonly elements: readonly Value[];
  readonly next: number;
}
