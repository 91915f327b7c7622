/** Diffs two values line by line, and proposes a merged value. */

import { isFields, normalString, prettyJson, textOfTree, treeOf, type JsonTree } from './json-text.ts';

/** A row of a side-by-side diff. A side is undefined if the line occurs only in the other value. */
export interface Pair {
  readonly left: string | undefined;
  readonly right: string | undefined;
}

/**
 * The maximum number of lines to diff, since the cost is the product of the two line counts. In longer texts, lines are paired by line
 * number.
 */
const linesMax = 1_500;

/** Aligns the lines of two texts by their longest common subsequence. */
export function aligned(left: string, right: string): readonly Pair[] {
  const [one, other] = [left.split('\n'), right.split('\n')];
  if (one.length > linesMax || other.length > linesMax) {
    return Array.from({ length: Math.max(one.length, other.length) }, (_, at) => ({
      left: one[at],
      right: other[at],
    }));
  }
  const width = other.length + 1;
  /** For each pair of line positions, the length of the longest common subsequence of the remaining lines. */
  const common = new Uint16Array((one.length + 1) * width);
  const at = (row: number, column: number): number => common[row * width + column] ?? 0;
  for (let row = one.length - 1; row >= 0; row--) {
    for (let column = other.length - 1; column >= 0; column--) {
      common[row * width + column] =
        one[row] === other[column]
          ? at(row + 1, column + 1) + 1
          : Math.max(at(row + 1, column), at(row, column + 1));
    }
  }
  const pairs: Pair[] = [];
  for (let row = 0, column = 0; row < one.length || column < other.length;) {
    if (row < one.length && column < other.length && one[row] === other[column])
      pairs.push({ left: one[row++], right: other[column++] });
    else if (column >= other.length || (row < one.length && at(row + 1, column) >= at(row, column + 1)))
      pairs.push({ left: one[row++], right: undefined });
    else pairs.push({ left: undefined, right: other[column++] });
  }
  return withChangedLines(pairs);
}

/** Puts changed lines side by side. A block of differing lines is paired up only if both sides have the same number of lines. */
function withChangedLines(pairs: readonly Pair[]): readonly Pair[] {
  const joined: Pair[] = [];
  for (let at = 0; at < pairs.length;) {
    let end = at;
    while (end < pairs.length && pairs[end]?.left !== pairs[end]?.right) end++;
    const differing = pairs.slice(at, end);
    const left = differing.flatMap((pair) => pair.left ?? []);
    const right = differing.flatMap((pair) => pair.right ?? []);
    if (left.length === right.length)
      joined.push(...left.map((line, index) => ({ left: line, right: right[index] })));
    else joined.push(...differing);
    joined.push(...pairs.slice(end, end + 1));
    at = end + 1;
  }
  return joined;
}

/** Merges values, which must be ordered oldest first. JSON objects are merged by field, arrays are combined, and the newest scalar wins. */
export function mergedText(texts: readonly string[]): string {
  const trees = texts.map(treeOf).filter((tree) => tree !== undefined);
  if (trees.length === texts.length) return prettyJson(textOfTree(trees.reduce(mergedTree))) ?? '';
  // Some values are not JSON, so all are merged line by line.
  return texts.reduce((earlier, later) =>
    aligned(earlier, later)
      .map((pair) => pair.right ?? pair.left)
      .join('\n'),
  );
}

function mergedTree(earlier: JsonTree, later: JsonTree): JsonTree {
  if (typeof earlier === 'string' || typeof later === 'string') return later;
  if (!isFields(earlier) && !isFields(later)) {
    const known = new Set(earlier.map((item) => textOfTree(item, normalString)));
    return [...earlier, ...later.filter((item) => !known.has(textOfTree(item, normalString)))];
  }
  if (!isFields(earlier) || !isFields(later)) return later;
  const fields = new Map(earlier);
  for (const [name, value] of later) fields.set(name, mergedTree(earlier.get(name) ?? '', value));
  return fields;
}
