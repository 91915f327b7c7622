/**
 * Checks that a key is a linearizable register if any two quorums of its replicas intersect. There is one exception: a write whose
 * timestamp is below an already known version (an overtaken write) may be ordered earlier.
 *
 * Uses the zone algorithm of Gibbons and Korach (1997). No write is overtaken if every write carries the newest known version of the key as
 * its causal context, or if all writes go through one node. With `stampsFollowTime`, the checker also verifies that no write was overtaken.
 */

import { formatDot } from '../../core/record/dot.ts';
import type { Operation } from '../clients/history.ts';
import { judgeByZones } from '../linearizability/judge-by-zones.ts';
import { KeyRegister } from '../linearizability/key-register.ts';
import { byKey, type Violation } from './broken-promise.ts';

const guarantee = 'keys-are-registers';

export function keysAreRegisters(evidence: {
  readonly history: readonly Operation[];
  /** Whether the workload gives every write a timestamp above all versions known before it. */
  readonly stampsFollowTime: boolean;
}): Violation[] {
  const broken: Violation[] = [];
  for (const [key, operations] of byKey(evidence.history)) {
    const register = new KeyRegister(operations);
    const overtaken = evidence.stampsFollowTime ? register.overtakenWrites()[0] : undefined;
    if (overtaken !== undefined) {
      const { id, dot, by } = overtaken;
      const message =
        `#${by.operation.id} (${by.operation.kind}) returned ${formatDot(by.dot)}, but the later write #${id} was ` +
        `given the earlier timestamp ${formatDot(dot)}`;
      broken.push({ guarantee, key, message });
    }
    const verdict = judgeByZones(
      evidence.stampsFollowTime ? register.operations() : register.operationsOrderedByStamps(),
    );
    if (!verdict.linearizable) broken.push({ guarantee, key, message: verdict.message });
  }
  return broken;
}
