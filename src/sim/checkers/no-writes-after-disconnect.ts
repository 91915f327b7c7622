/**
 * Checks that a write's timestamp is never later than the time at which its client timed out or disconnected. Otherwise the write could
 * overwrite a value that the client has since written through another node.
 *
 * Such a write gets no reply, so its timestamp is known only if a read returns it.
 */

import { formatDot } from '../../core/record/dot.ts';
import { isWrite, type Operation } from '../clients/history.ts';
import { parseWriterId } from '../clients/unique-value.ts';
import { simulationStartWallMs } from '../kernel/sim-clock.ts';
import type { Violation } from './violation.ts';

const guarantee = 'who-has-gone-writes-nothing';

export function checkNoWritesAfterDisconnect(input: {
  /** Operations on nodes whose clocks never jumped. */
  readonly history: readonly Operation[];
  /** The maximum time by which the nodes' clocks may be ahead of simulation time. */
  readonly toleranceMs: number;
}): Violation[] {
  const abandonedMicrosById = new Map(
    input.history.flatMap((operation) =>
      isWrite(operation) && operation.end?.outcome.kind === 'lost'
        ? [[operation.id, operation.end.micros] as const]
        : [],
    ),
  );
  const violations: Violation[] = [];
  for (const read of input.history) {
    const outcome = read.end?.outcome;
    if (outcome?.kind !== 'found') continue;
    const { value, dot } = outcome.version;
    const writeId = parseWriterId(value) ?? 0;
    const abandonedMicros = abandonedMicrosById.get(writeId);
    if (abandonedMicros === undefined) continue;
    const lateMs = dot.wallMs - simulationStartWallMs - abandonedMicros / 1_000;
    if (lateMs <= input.toleranceMs) continue;
    const message = `#${writeId} got the timestamp ${formatDot(dot)}, ${Math.floor(lateMs)} ms after its client had given up`;
    violations.push({ guarantee, key: read.key, message });
    abandonedMicrosById.delete(writeId);
  }
  return violations;
}
