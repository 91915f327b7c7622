/**
 * Checks that an actor (a node's identity as a writer) issues increasing timestamps and never reuses a dot (version id). This must hold
 * across restarts and jumps of the wall clock. A node whose disk was lost or rolled back is a new actor.
 */

import { formatDot } from '../../core/record/dot.ts';
import { compareTimes } from '../../core/clock/hybrid-logical-clock.ts';
import { mintedDot, type Operation } from '../clients/history.ts';
import { grouped, type Violation } from './broken-promise.ts';
import { VersionFloor } from './version-floor.ts';

const guarantee = 'clocks-never-run-back';

export function clocksNeverRunBack(evidence: { readonly history: readonly Operation[] }): Violation[] {
  const broken: Violation[] = [];
  const byDot = new Map<string, Operation>();
  const stamped = evidence.history.filter((operation) => mintedDot(operation) !== undefined);
  for (const [actor, operations] of grouped(stamped, (operation) => mintedDot(operation)?.actor)) {
    const floor = new VersionFloor(operations, mintedDot);
    for (const operation of operations) {
      const dot = mintedDot(operation);
      if (dot === undefined) continue;
      const name = formatDot(dot);
      const twin = byDot.get(name);
      if (twin !== undefined) {
        broken.push({
          guarantee,
          key: operation.key,
          message: `#${twin.id} and #${operation.id} have the same version id ${name}`,
        });
      }
      byDot.set(name, operation);
      // Overlapping writes may get their timestamps in either order, so only finished writes constrain the next write.
      const before = floor.before(operation.startMicros);
      if (before === undefined || compareTimes(dot, before.dot) > 0) continue;
      const message = `${actor} gave #${operation.id} the timestamp ${name}, although it had already given #${before.operation.id} the timestamp ${formatDot(before.dot)}`;
      broken.push({ guarantee, key: operation.key, message });
    }
  }
  return broken;
}
