/**
 * Checks that a key is a linearizable register if any two quorums of its replicas intersect. There is one exception: a write whose
 * timestamp is below an already known version (an overtaken write) may be ordered earlier.
 *
 * Uses the zone algorithm of Gibbons and Korach (1997). No write is overtaken if every write carries the newest known version of the key as
 * its causal context, or if all writes go through one node. With `timestampsFollowTime`, the checker also verifies that no write was overtaken.
 */

import { formatDot } from '../../core/record/dot.ts';
import type { Operation } from '../clients/history.ts';
import { checkByZones } from '../linearizability/check-by-zones.ts';
import { KeyRegister } from '../linearizability/key-register.ts';
import { groupByKey, type Violation } from './violation.ts';

const guarantee = 'keys-are-registers';

export function checkKeysAreRegisters(input: {
  readonly history: readonly Operation[];
  /** Whether the workload gives every write a timestamp above all versions known before it. */
  readonly timestampsFollowTime: boolean;
}): Violation[] {
  const violations: Violation[] = [];
  for (const [key, operations] of groupByKey(input.history)) {
    const register = new KeyRegister(operations);
    const overtakenWrite = input.timestampsFollowTime ? register.overtakenWrites()[0] : undefined;
    if (overtakenWrite !== undefined) {
      const { id, dot, newerVersion } = overtakenWrite;
      const message =
        `#${newerVersion.operation.id} (${newerVersion.operation.kind}) returned ${formatDot(newerVersion.dot)}, but the later write #${id} was ` +
        `given the earlier timestamp ${formatDot(dot)}`;
      violations.push({ guarantee, key, message });
    }
    const verdict = checkByZones(
      input.timestampsFollowTime ? register.operations() : register.relaxedOperations(),
    );
    if (!verdict.linearizable) violations.push({ guarantee, key, message: verdict.message });
  }
  return violations;
}
