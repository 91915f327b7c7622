/** Checks liveness: after the last fault, every node starts and answers every request within a time limit. */

import type { Operation } from '../clients/history.ts';
import type { Violation } from './broken-promise.ts';

const guarantee = 'everything-is-served';

export function everythingIsServed(evidence: {
  /** Error messages for nodes that failed to start or were not ready in time. */
  readonly troubles: readonly string[];
  readonly finalOperations: readonly Operation[];
  /** The time limit for each of `finalOperations`, which run without faults; unlimited by default. */
  readonly withinMicros?: number;
}): Violation[] {
  const { withinMicros = Infinity } = evidence;
  const broken: Violation[] = evidence.troubles.map((message) => ({ guarantee, key: undefined, message }));
  for (const operation of evidence.finalOperations) {
    const outcome = operation.end?.outcome;
    const name = `${operation.kind} #${operation.id} at ${operation.node}`;
    if (outcome?.kind === 'found' || outcome?.kind === 'missing' || outcome?.kind === 'stored') {
      const tookMicros = (operation.end?.micros ?? 0) - operation.startMicros;
      if (tookMicros <= withinMicros) continue;
      const message = `${name} took ${tookMicros / 1_000} ms; expected at most ${withinMicros / 1_000} ms`;
      broken.push({ guarantee, key: operation.key, message });
      continue;
    }
    const why = outcome !== undefined && 'message' in outcome ? `: ${outcome.message}` : '';
    broken.push({
      guarantee,
      key: operation.key,
      message: `${name} failed with outcome ${outcome?.kind}${why}`,
    });
  }
  return broken;
}
