/**
 * The common side of all collections, short or long. A short one is in memory as a whole; a long one is trees over small pages
 * (core/pages/page-tree.ts), of which only the needed ones are read. Commands see no difference.
 *
 * A new kind of collection is a class like those beside this file, and a line in collection-codec.ts.
 */

import type { PageTree } from '../../../core/pages/page-tree.ts';
import type { BinaryText } from '../text-codec.ts';

export interface AnyCollection {
  readonly kind: string;
  /** The number of fields, members, items or entries. */
  readonly size: number;
  readonly isLong: boolean;
  /** The content as trees, made anew for a short collection. */
  readonly trees: readonly PageTree[];
  /** The content in one piece, as collection-codec.ts stores it. */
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

/** Elements that are found by their positions. For a short collection this is an array. */
export interface Positioned<Value> {
  readonly length: number;
  at(position: number): Value | undefined;
  slice(start: number, end: number): readonly Value[];
}

/** Some elements, and where a scan goes on; 0 at the end. */
export interface ScanPart<Value> {
  readonly elements: readonly Value[];
  readonly next: number;
}
