/** Checks that a write with a causal context gets a later timestamp than the version in that context, even if clocks are wrong. */

import { compareDots, formatDot } from '../../core/record/dot.ts';
import { isWrite, assignedDot, type Operation } from '../clients/history.ts';
import type { Violation } from './violation.ts';

export function checkCausalOrder(input: { readonly history: readonly Operation[] }): Violation[] {
  const violations: Violation[] = [];
  for (const write of input.history) {
    const dot = assignedDot(write);
    if (!isWrite(write) || dot === undefined || write.context === undefined) continue;
    if (compareDots(dot, write.context) > 0) continue;
    const message =
      `#${write.id} had the causal context ${formatDot(write.context)}, but ${write.node} gave it the timestamp ${formatDot(dot)}, ` +
      'which is not later';
    violations.push({ guarantee: 'causally-later-wins', key: write.key, message });
  }
  return violations;
}
