/** Diffs two values line by line, and proposes a merged value. */

import {
  isObjectNode,
  normalizeString,
  prettyJson,
  stringifyJsonTree,
  parseJsonTree,
  type JsonTree,
} from './json-text.ts';

/** A row of a side-by-side diff. A side is undefined if the line occurs only in the other value. */
export interface DiffRow {
  readonly left: string | undefined;
  readonly right: string | undefined;
}

/**
 * The maximum number of lines to diff, since the cost is the product of the two line counts. In longer texts, lines are paired by line
 * number.
 */
const linesMax = 1_500;

/** Aligns the lines of two texts by their longest common subsequence. */
export function diffLines(left: string, right: string): readonly DiffRow[] {
  const [leftLines, rightLines] = [left.split('\n'), right.split('\n')];
  if (leftLines.length > linesMax || rightLines.length > linesMax) {
    return Array.from({ length: Math.max(leftLines.length, rightLines.length) }, (_, at) => ({
      left: leftLines[at],
      right: rightLines[at],
    }));
  }
  const width = rightLines.length + 1;
  /** For each pair of line positions, the length of the longest common subsequence of the remaining lines. */
  const common = new Uint16Array((leftLines.length + 1) * width);
  const at = (row: number, column: number): number => common[row * width + column] ?? 0;
  for (let row = leftLines.length - 1; row >= 0; row--) {
    for (let column = rightLines.length - 1; column >= 0; column--) {
      common[row * width + column] =
        leftLines[row] === rightLines[column]
          ? at(row + 1, column + 1) + 1
          : Math.max(at(row + 1, column), at(row, column + 1));
    }
  }
  const pairs: DiffRow[] = [];
  for (let row = 0, column = 0; row < leftLines.length || column < rightLines.length;) {
    if (row < leftLines.length && column < rightLines.length && leftLines[row] === rightLines[column])
      pairs.push({ left: leftLines[row++], right: rightLines[column++] });
    else if (
      column >= rightLines.length ||
      (row < leftLines.length && at(row + 1, column) >= at(row, column + 1))
    )
      pairs.push({ left: leftLines[row++], right: undefined });
    else pairs.push({ left: undefined, right: rightLines[column++] });
  }
  return pairChangedLines(pairs);
}

/** Puts changed lines side by side. A block of differing lines is paired up only if both sides have the same number of lines. */
function pairChangedLines(pairs: readonly DiffRow[]): readonly DiffRow[] {
  const joined: DiffRow[] = [];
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

/**
 * Merges values, which must be ordered oldest first. JSON objects are merged by field, arrays are combined, and the newest scalar wins.
 * Other texts keep the lines of all values.
 */
export function mergeTexts(texts: readonly string[]): string {
  const trees = texts.map(parseJsonTree).filter((tree) => tree !== undefined);
  if (trees.length === texts.length) return prettyJson(stringifyJsonTree(trees.reduce(mergeTrees))) ?? '';
  // Some values are not JSON, so all are merged line by line.
  return texts.reduce((earlier, later) =>
    diffLines(earlier, later)
      .flatMap(({ left, right }) => [...new Set([left ?? [], right ?? []].flat())])
      .join('\n'),
  );
}

function mergeTrees(earlier: JsonTree, later: JsonTree): JsonTree {
  if (typeof earlier === 'string' || typeof later === 'string') return later;
  if (!isObjectNode(earlier) && !isObjectNode(later)) {
    const existing = new Set(earlier.map((item) => stringifyJsonTree(item, normalizeString)));
    return [...earlier, ...later.filter((item) => !existing.has(stringifyJsonTree(item, normalizeString)))];
  }
  if (!isObjectNode(earlier) || !isObjectNode(later)) return later;
  const fields = new Map(earlier);
  for (const [name, value] of later) fields.set(name, mergeTrees(earlier.get(name) ?? '', value));
  return fields;
}
