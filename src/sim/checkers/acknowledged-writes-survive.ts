/**
 * Checks that an acknowledged write is readable again once its replicas are available, despite all faults in between.
 *
 * After the last fault and a quiet phase, every key is read. The result must be the acknowledged write with the highest dot (version id),
 * or a later version. So a deleted key must also stay deleted. A write is exempt if the configured durability level allows it to be lost in
 * a power loss (`losses-stay-within-the-level.ts`).
 */

import { compareDots, formatDot, type Dot } from '../../core/record/dot.ts';
import {
  acknowledgedDot,
  dotRead,
  isWrite,
  type Operation,
  type ReadOperation,
  type WriteOperation,
} from '../clients/history.ts';
import { byKey, type Violation } from './broken-promise.ts';

const guarantee = 'acknowledged-writes-survive';

/** All `finalReads` must have started after every write in `history` had finished and every node was up. */
export function acknowledgedWritesSurvive(evidence: {
  readonly history: readonly Operation[];
  readonly finalReads: readonly ReadOperation[];
  /** Whether an acknowledged write may be lost; by default none may. */
  readonly mayBeLost?: (write: WriteOperation) => boolean;
}): Violation[] {
  const broken: Violation[] = [];
  const mayBeLost = evidence.mayBeLost ?? ((): boolean => false);
  const operationsByKey = byKey(evidence.history.filter((one) => !isWrite(one) || !mayBeLost(one)));
  for (const read of evidence.finalReads) {
    const write = newestAcknowledged(operationsByKey.get(read.key) ?? []);
    if (write === undefined) continue;
    const seen = dotRead(read);
    if (seen !== undefined && compareDots(seen, write.dot) >= 0) continue;
    const answer = seen === undefined ? (read.end?.outcome.kind ?? 'nothing') : formatDot(seen);
    const message =
      `#${write.operation.id} (${write.operation.kind} ${formatDot(write.dot)}) was acknowledged, ` +
      `but the final read #${read.id} at ${read.node} returned ${answer}`;
    broken.push({ guarantee, key: read.key, message });
  }
  return broken;
}

function newestAcknowledged(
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
