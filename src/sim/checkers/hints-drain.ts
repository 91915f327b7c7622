/** Checks that every hint is delivered after the last fault, so that no node has hints left. */

import type { HintSummary } from '../../storage/store.ts';
import type { Violation } from './broken-promise.ts';

export interface HintsOfNode {
  readonly node: string;
  readonly hints: readonly HintSummary[];
}

export function hintsDrain(evidence: { readonly hints: readonly HintsOfNode[] }): Violation[] {
  return evidence.hints.flatMap(({ node, hints }) =>
    hints
      .filter((hint) => hint.count > 0)
      .map((hint) => ({
        guarantee: 'hints-drain',
        key: undefined,
        message: `${node} still has ${hint.count} hints for ${hint.target} long after the last fault`,
      })),
  );
}
