/**
 * Checks that a node's index matches its disk: the index is unchanged by a restart from the checkpoint, and by a restart from the log
 * alone.
 */

import type { Violation } from './violation.ts';

/** A node's index in a fixed order, with one line for each version or hint. */
export interface NodeIndex {
  readonly node: string;
  readonly lines: readonly string[];
}

export function checkIndexSurvivesRestarts(input: {
  readonly before: readonly NodeIndex[];
  readonly after: readonly NodeIndex[];
  /** The source from which the nodes rebuilt their indexes, such as the log. Used in the violation message. */
  readonly recoverySource: string;
  /** Whether a cache has evicted the version in this line. A restart may be followed by an eviction. */
  readonly isEvicted?: (line: string) => boolean;
}): Violation[] {
  const violations: Violation[] = [];
  for (const { node, lines } of input.before) {
    const linesAfter = input.after.find((index) => index.node === node)?.lines ?? [];
    const removed = lines.filter((line) => !linesAfter.includes(line) && input.isEvicted?.(line) !== true);
    const added = linesAfter.filter((line) => !lines.includes(line));
    if (removed.length + added.length === 0) continue;
    const message =
      `after a restart from ${input.recoverySource}, the index of ${node} ` +
      `lost [${removed.join(', ')}] and gained [${added.join(', ')}]`;
    violations.push({ guarantee: 'index-survives-restarts', key: undefined, message });
  }
  return violations;
}
