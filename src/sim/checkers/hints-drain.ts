/** Checks that every hint is delivered after the last fault, so that no node has hints left. */

import type { HintSummary } from '../../storage/store.ts';
import type { Violation } from './violation.ts';

export interface NodeHints {
  readonly node: string;
  readonly hints: readonly HintSummary[];
}

export function checkHintsDrained(input: { readonly hints: readonly NodeHints[] }): Violation[] {
  return input.hints.flatMap(({ node, hints }) =>
    hints
      .filter((hint) => hint.count > 0)
      .map((hint) => ({
        guarantee: 'hints-drain',
        key: undefined,
        message: `${node} still has ${hint.count} hints for ${hint.target} long after the last fault`,
      })),
  );
}
