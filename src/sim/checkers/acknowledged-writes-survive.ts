/**
 * Checks that an acknowledged write is readable again once its replicas are available, despite all faults in between.
 *
 * After the last fault and a quiet phase, every key is read. The result must be the acknowledged write with the highest dot,
 * or a later version. So a deleted key must also stay deleted. A write is exempt if the configured durability level allows it to be lost in
 * a power loss (`durability-bounds.ts`).
 */

import { compareDots, formatDot, type Dot } from '../../core/record/dot.ts';
import {
  acknowledgedDot,
  returnedDot,
  isWrite,
  type Operation,
  type ReadOperation,
  type WriteOperation,
} from '../clients/history.ts';
import { groupByKey, type Violation } from './violation.ts';

const guarantee = 'acknowledged-writes-survive';

/** All `finalReads` must have started after every write in `history` had finished and every node was up. */
export function checkAcknowledgedWritesSurvive(input: {
  readonly history: readonly Operation[];
  readonly finalReads: readonly ReadOperation[];
  /** Whether an acknowledged write may be lost; by default none may. */
  readonly mayBeLost?: (write: WriteOperation) => boolean;
}): Violation[] {
  const violations: Violation[] = [];
  const mayBeLost = input.mayBeLost ?? ((): boolean => false);
  const operationsByKey = groupByKey(
    input.history.filter((operation) => !isWrite(operation) || !mayBeLost(operation)),
  );
  for (const read of input.finalReads) {
    const write = findNewestAcknowledged(operationsByKey.get(read.key) ?? []);
    if (write === undefined) continue;
    const readDot = returnedDot(read);
    if (readDot !== undefined && compareDots(readDot, write.dot) >= 0) continue;
    const result = readDot === undefined ? (read.end?.outcome.kind ?? 'nothing') : formatDot(readDot);
    const message =
      `#${write.operation.id} (${write.operation.kind} ${formatDot(write.dot)}) was acknowledged, ` +
      `but the final read #${read.id} at ${read.node} returned ${result}`;
    violations.push({ guarantee, key: read.key, message });
  }
  return violations;
}

function findNewestAcknowledged(
  operations: readonly Operation[],
): { readonly operation: Operation; readonly dot: Dot } | undefined {
  let newest: { operation: Operation; dot: Dot } | undefined;
  for (const operation of operations) {
    const dot = acknowledgedDot(operation);
    if (dot !== undefined && (newest === undefined || compareDots(dot, newest.dot) > 0)) {
      newest = { operation, dot };
    }
  }
  return newest;
}
