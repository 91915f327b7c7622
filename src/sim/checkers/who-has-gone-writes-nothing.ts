/**
 * Checks that a write's timestamp is never later than the time at which its client timed out or disconnected. Otherwise the write could
 * overwrite a value that the client has since written through another node.
 *
 * Such a write gets no reply, so its timestamp is known only if a read returns it.
 */

import { formatDot } from '../../core/record/dot.ts';
import { isWrite, type Operation } from '../clients/history.ts';
import { writerOf } from '../clients/unique-value.ts';
import { simulationStartWallMs } from '../kernel/sim-clock.ts';
import type { Violation } from './broken-promise.ts';

const guarantee = 'who-has-gone-writes-nothing';

export function whoHasGoneWritesNothing(evidence: {
  /** Operations on nodes whose clocks never jumped. */
  readonly history: readonly Operation[];
  /** The maximum time by which the nodes' clocks may be ahead of simulation time. */
  readonly toleranceMs: number;
}): Violation[] {
  const givenUp = new Map(
    evidence.history.flatMap((one) =>
      isWrite(one) && one.end?.outcome.kind === 'lost' ? [[one.id, one.end.micros] as const] : [],
    ),
  );
  const broken: Violation[] = [];
  for (const read of evidence.history) {
    const outcome = read.end?.outcome;
    if (outcome?.kind !== 'found') continue;
    const { value, dot } = outcome.version;
    const write = writerOf(value) ?? 0;
    const goneMicros = givenUp.get(write);
    if (goneMicros === undefined) continue;
    const lateMs = dot.wallMs - simulationStartWallMs - goneMicros / 1_000;
    if (lateMs <= evidence.toleranceMs) continue;
    const message = `#${write} got the timestamp ${formatDot(dot)}, ${Math.floor(lateMs)} ms after its client had given up`;
    broken.push({ guarantee, key: read.key, message });
    givenUp.delete(write);
  }
  return broken;
}
