/**
 * Checks that a value is readable until its expiry time and never after, and that a value without an expiry time never expires. The expiry
 * time is part of the version, so it is the same on all replicas.
 *
 * The coordinator of a read uses its estimate of the cluster's time. The checker therefore uses that estimate too, sampled when the read
 * arrives and when it is answered. Between the two samples, the estimate may have stepped back as the node received clock readings from
 * more members.
 */

import { formatDot } from '../../core/record/dot.ts';
import { isWrite, type Operation, type ReadOperation } from '../clients/history.ts';
import { parseWriterId } from '../clients/unique-value.ts';
import type { Violation } from './violation.ts';

const guarantee = 'values-expire-on-time';

export function checkValuesExpireOnTime(input: { readonly history: readonly Operation[] }): Violation[] {
  const byId = new Map(input.history.map((operation) => [operation.id, operation]));
  const violations: Violation[] = [];
  for (const read of input.history) {
    const problem = isWrite(read) ? undefined : findProblem(read, byId);
    if (problem === undefined) continue;
    violations.push({ guarantee, key: read.key, message: `read #${read.id} at ${read.node} ${problem}` });
  }
  return violations;
}

function findProblem(read: ReadOperation, byId: ReadonlyMap<number, Operation>): string | undefined {
  const outcome = read.end?.outcome;
  const { wallRangeMs } = read;
  const [firstMs, lastMs] =
    wallRangeMs === undefined
      ? [-Infinity, Infinity]
      : [Math.min(wallRangeMs.from, wallRangeMs.to), Math.max(wallRangeMs.from, wallRangeMs.to)];
  if (outcome?.kind === 'found') {
    const { dot, expiresAtMs, value } = outcome.version;
    const write = byId.get(parseWriterId(value) ?? 0);
    if (write?.kind === 'put' && (write.expiresAtMs ?? 0) !== expiresAtMs) {
      return `returned ${formatDot(dot)} with expiry time ${expiresAtMs}, but #${write.id} had set ${write.expiresAtMs}`;
    }
    if (expiresAtMs !== 0 && expiresAtMs <= firstMs) {
      return `returned ${formatDot(dot)}, which had expired ${firstMs - expiresAtMs} ms before the read arrived`;
    }
  }
  if (outcome?.kind === 'missing' && outcome.fingerprint?.tombstone === false) {
    const { dot, expiresAtMs } = outcome.fingerprint;
    if (expiresAtMs === 0) return `treated ${formatDot(dot)} as expired, although it has no expiry`;
    if (expiresAtMs > lastMs) {
      return `treated ${formatDot(dot)} as expired, ${expiresAtMs - lastMs} ms too early`;
    }
  }
  return undefined;
}
