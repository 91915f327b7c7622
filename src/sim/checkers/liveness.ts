/** Checks liveness: after the last fault, every node starts and answers every request within a time limit. */

import type { Operation } from '../clients/history.ts';
import type { Violation } from './violation.ts';

const guarantee = 'everything-is-served';

export function checkLiveness(input: {
  /** Error messages for nodes that failed to start or were not ready in time. */
  readonly startErrors: readonly string[];
  readonly finalOperations: readonly Operation[];
  /** The time limit for each of `finalOperations`, which run without faults; unlimited by default. */
  readonly timeoutMicros?: number;
}): Violation[] {
  const { timeoutMicros = Infinity } = input;
  const violations: Violation[] = input.startErrors.map((message) => ({
    guarantee,
    key: undefined,
    message,
  }));
  for (const operation of input.finalOperations) {
    const outcome = operation.end?.outcome;
    const name = `${operation.kind} #${operation.id} at ${operation.node}`;
    if (outcome?.kind === 'found' || outcome?.kind === 'missing' || outcome?.kind === 'stored') {
      const elapsedMicros = (operation.end?.micros ?? 0) - operation.startMicros;
      if (elapsedMicros <= timeoutMicros) continue;
      const message = `${name} took ${elapsedMicros / 1_000} ms; expected at most ${timeoutMicros / 1_000} ms`;
      violations.push({ guarantee, key: operation.key, message });
      continue;
    }
    const detail = outcome !== undefined && 'message' in outcome ? `: ${outcome.message}` : '';
    violations.push({
      guarantee,
      key: operation.key,
      message: `${name} failed with outcome ${outcome?.kind}${detail}`,
    });
  }
  return violations;
}
