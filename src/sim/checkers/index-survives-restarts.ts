/**
 * Checks that a node's index matches its disk: the index is unchanged by a restart from the checkpoint, and by a restart from the log
 * alone.
 */

import type { Violation } from './broken-promise.ts';

/** A node's index in a fixed order, with one line for each version or hint. */
export interface IndexOfNode {
  readonly node: string;
  readonly lines: readonly string[];
}

export function indexSurvivesRestarts(evidence: {
  readonly before: readonly IndexOfNode[];
  readonly after: readonly IndexOfNode[];
  /** The source from which the nodes rebuilt their indexes, such as the log. Used in the violation message. */
  readonly startedFrom: string;
}): Violation[] {
  const broken: Violation[] = [];
  for (const { node, lines } of evidence.before) {
    const now = evidence.after.find((index) => index.node === node)?.lines ?? [];
    const gone = lines.filter((line) => !now.includes(line));
    const come = now.filter((line) => !lines.includes(line));
    if (gone.length + come.length === 0) continue;
    const message =
      `after a restart from ${evidence.startedFrom}, the index of ${node} ` +
      `lost [${gone.join(', ')}] and gained [${come.join(', ')}]`;
    broken.push({ guarantee: 'index-survives-restarts', key: undefined, message });
  }
  return broken;
}
