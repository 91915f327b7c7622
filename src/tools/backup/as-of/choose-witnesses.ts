/** Chooses the nodes whose histories a recovery reads. Each acknowledged write is on W nodes, so fewer than W may be left out. */

import type { InspectedNode } from '../../../program/api-client/health-check.ts';
import { CommandFailure } from '../../../program/command-failure.ts';
import { formatInstant } from './parse-instant.ts';

export interface NodeHistory {
  readonly node: InspectedNode;
  /** Undefined if the node has no history. */
  readonly startMs: number | undefined;
}

/** The history of a busy cluster moves on, so the time that a refusal names is rounded up to this. */
const roundingMs = 1_000;

/** Returns the nodes whose histories reach back to the time. Throws `CommandFailure`, with the earliest time that works, if they are too few. */
export function chooseWitnesses(
  histories: readonly NodeHistory[],
  { asOfMs, canSpare }: { readonly asOfMs: number; readonly canSpare: (names: readonly string[]) => boolean },
): readonly NodeHistory[] {
  const listLacking = (timeMs: number): readonly NodeHistory[] =>
    histories.filter(({ startMs = Infinity }) => startMs > timeMs);
  const isCovered = (timeMs: number): boolean => canSpare(listLacking(timeMs).map(({ node }) => node.name));
  const lacking = listLacking(asOfMs);
  if (isCovered(asOfMs)) return histories.filter((history) => !lacking.includes(history));
  const earliestMs = Math.min(...histories.flatMap(({ startMs }) => startMs ?? []).filter(isCovered));
  const causes = lacking.map(({ node, startMs }) =>
    startMs === undefined
      ? `${node.name} has no history`
      : `the history of ${node.name} starts at ${formatInstant(startMs)}`,
  );
  const advice = Number.isFinite(earliestMs)
    ? `The earliest time that works is ${formatInstant(Math.ceil(earliestMs / roundingMs) * roundingMs)}\nFor an earlier one, restore a backup.`
    : 'No time works at present. A node keeps no history while it fetches data, before an upgrade is finished, or if historyHours is 0.';
  throw new CommandFailure(
    `Too few nodes have a history of that time, so nothing was written:\n${causes.map((cause) => `  ${cause}\n`).join('')}${advice}`,
  );
}
