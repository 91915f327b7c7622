/**
 * Checks that no read returns a value that was never written. It reports torn or mixed values, values of other keys, values of writes that
 * were refused or had not started, and values returned with the wrong dot.
 */

import { compareDots, formatDot } from '../../core/record/dot.ts';
import { isWrite, mayHaveTakenEffect, type Operation, type ReadOperation } from '../clients/history.ts';
import { parseWriterId } from '../clients/unique-value.ts';
import type { Violation } from './violation.ts';

const guarantee = 'no-invented-values';

export function checkNoInventedValues(input: { readonly history: readonly Operation[] }): Violation[] {
  const byId = new Map(input.history.map((operation) => [operation.id, operation]));
  const violations: Violation[] = [];
  for (const read of input.history) {
    if (isWrite(read)) continue;
    const problem = findProblem(read, byId);
    if (problem !== undefined) {
      violations.push({
        guarantee,
        key: read.key,
        message: `read #${read.id} at ${read.node} returned ${problem}`,
      });
    }
  }
  return violations;
}

function findProblem(read: ReadOperation, byId: ReadonlyMap<number, Operation>): string | undefined {
  const outcome = read.end?.outcome;
  if (outcome?.kind !== 'found') return undefined;
  const { value, dot } = outcome.version;
  const write = byId.get(parseWriterId(value) ?? 0);
  if (write?.kind !== 'put') return `${value.length} bytes that nobody wrote`;
  if (write.key !== read.key) return `the value of #${write.id}, which wrote ${write.key}`;
  if (!mayHaveTakenEffect(write))
    return `the value of #${write.id}, whose outcome was ${write.end?.outcome.kind}`;
  if (write.startMicros > (read.end?.micros ?? 0)) return `the value of #${write.id} before it was written`;
  const writeOutcome = write.end?.outcome;
  if (writeOutcome !== undefined && 'dot' in writeOutcome && compareDots(writeOutcome.dot, dot) !== 0) {
    return `the value of #${write.id} with version id ${formatDot(dot)} instead of ${formatDot(writeOutcome.dot)}`;
  }
  return undefined;
}
