/**
 * Checks that a key is a linearizable register, which strict majority quorums guarantee whatever the clocks.
 *
 * Uses the zone algorithm of Gibbons and Korach (1997). It also reports a write whose timestamp is below a version that was known before the
 * write began (an overtaken write), even if no read has revealed the loss.
 */

import { formatDot } from '../../core/record/dot.ts';
import type { Operation } from '../clients/history.ts';
import { checkByZones } from '../linearizability/check-by-zones.ts';
import { KeyRegister } from '../linearizability/key-register.ts';
import { groupByKey, type Violation } from './violation.ts';

const guarantee = 'keys-are-registers';

export function checkKeysAreRegisters(input: { readonly history: readonly Operation[] }): Violation[] {
  const zoneViolations = [...groupByKey(input.history)].flatMap(([key, operations]) => {
    const verdict = checkByZones(new KeyRegister(operations).operations());
    return verdict.linearizable ? [] : { guarantee, key, message: verdict.message };
  });
  return [...checkNoOvertakenWrites(input), ...zoneViolations];
}

/** The part of the check that also works where tombstones are purged, so that a read cannot name the delete that it saw. */
export function checkNoOvertakenWrites(input: { readonly history: readonly Operation[] }): Violation[] {
  return [...groupByKey(input.history)].flatMap(([key, operations]) => {
    const [overtakenWrite] = new KeyRegister(operations).overtakenWrites();
    if (overtakenWrite === undefined) return [];
    const { id, dot, newerVersion } = overtakenWrite;
    const message =
      `#${newerVersion.operation.id} (${newerVersion.operation.kind}) returned ${formatDot(newerVersion.dot)}, but the later write #${id} was ` +
      `given the earlier timestamp ${formatDot(dot)}`;
    return { guarantee, key, message };
  });
}
