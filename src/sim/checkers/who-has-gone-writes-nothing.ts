/**
 * Checks that a write gets no timestamp later than the moment at which its client gave up. Otherwise the write would replace a value that
 * the client has since written through another node.
 *
 * The client never got a reply, so only a read reveals the timestamp of such a write.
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
  /** Maximum time by which these clocks may be ahead. */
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
