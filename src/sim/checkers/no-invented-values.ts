/**
 * Checks that no read returns a value that was never written. It reports torn or mixed values, values of other keys, values of writes that
 * were refused or had not started, and values returned with the wrong dot (version id).
 */

import { compareDots, formatDot } from '../../core/record/dot.ts';
import { isWrite, mayHaveTakenEffect, type Operation, type ReadOperation } from '../clients/history.ts';
import { writerOf } from '../clients/unique-value.ts';
import type { Violation } from './broken-promise.ts';

const guarantee = 'no-invented-values';

export function noInventedValues(evidence: { readonly history: readonly Operation[] }): Violation[] {
  const byId = new Map(evidence.history.map((operation) => [operation.id, operation]));
  const broken: Violation[] = [];
  for (const read of evidence.history) {
    if (isWrite(read)) continue;
    const problem = problemOf(read, byId);
    if (problem !== undefined) {
      broken.push({
        guarantee,
        key: read.key,
        message: `read #${read.id} at ${read.node} returned ${problem}`,
      });
    }
  }
  return broken;
}

function problemOf(read: ReadOperation, byId: ReadonlyMap<number, Operation>): string | undefined {
  const outcome = read.end?.outcome;
  if (outcome?.kind !== 'found') return undefined;
  const { value, dot } = outcome.version;
  const write = byId.get(writerOf(value) ?? 0);
  if (write?.kind !== 'put') return `${value.length} bytes that nobody wrote`;
  if (write.key !== read.key) return `the value of #${write.id}, which wrote ${write.key}`;
  if (!mayHaveTakenEffect(write))
    return `the value of #${write.id}, whose outcome was ${write.end?.outcome.kind}`;
  if (write.startMicros > (read.end?.micros ?? 0)) return `the value of #${write.id} before it was written`;
  const given = write.end?.outcome;
  if (given !== undefined && 'dot' in given && compareDots(given.dot, dot) !== 0) {
    return `the value of #${write.id} with version id ${formatDot(dot)} instead of ${formatDot(given.dot)}`;
  }
  return undefined;
}
