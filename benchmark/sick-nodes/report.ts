/** Turns the results of the trials into text, and decides whether the matrix has passed. */

import { isCounterRight, type Cell, type Counter } from './cell-verdict.ts';
import type { StatusRun } from './status-verdict.ts';

export interface TrialResult {
  readonly name: string;
  readonly description: string;
  readonly isControl: boolean;
  /** What shows that the sickness or control took effect. */
  readonly evidence: string;
  readonly cells: readonly Cell[];
  readonly counters: readonly Counter[];
  /** The master at the onset, and each later change. The id is null while no master is named. */
  readonly masters: readonly { readonly sinceMs: number; readonly id: string | null }[];
  readonly status: StatusRun;
  readonly statusFaults: readonly string[];
  /** Whether the sick node became ready and requests stopped suffering after the healing. */
  readonly hasCalmed: boolean;
  readonly exits: readonly string[];
  /** The longest pause of the load generator. A long one means that the machine was too busy to trust the result. */
  readonly ownPauseMs: number;
  /** The share of the machine's CPU time that was idle during the sickness. Near zero, the healthy nodes are overloaded too. */
  readonly idleShare: number;
}

/** The contended scripts in the first seconds of a healthy cluster. */
export interface StartResult {
  readonly slowestMs: number;
  readonly failures: number;
}

const badCellsMax = 2;
const startScriptMsMax = 2_000;

export function isStartBad({ slowestMs, failures }: StartResult): boolean {
  return slowestMs > startScriptMsMax || failures > 0;
}

/** The reasons why the matrix fails. It passes if there are none. */
export function listFailures(results: readonly TrialResult[]): readonly string[] {
  const badCells = results.flatMap(listBadCells).length;
  const perTrial = results.flatMap((result) => {
    const { name, isControl, masters, counters, hasCalmed, statusFaults } = result;
    const lasting = listBadCells(result).filter(({ lacksRecovery }) => lacksRecovery);
    return [
      ...(lasting.length > 0 ? [`no recovery of ${lasting.map(({ activity }) => activity).join(', ')}`] : []),
      ...(hasCalmed ? [] : ['no recovery after the healing']),
      ...counters.flatMap((counter) =>
        isCounterRight(counter) ? [] : `wrong counter ${JSON.stringify(counter)}`,
      ),
      ...(isControl && masters.length > 1 ? ['the master did not stay'] : []),
      ...(statusFaults.length > 0 ? [`status: ${statusFaults.join(', ')}`] : []),
    ].map((failure) => `${name}: ${failure}`);
  });
  return [...(badCells > badCellsMax ? [`more than ${badCellsMax} cells are bad`] : []), ...perTrial];
}

/** The details of one trial: its bad cells, its masters, and what `status` said. */
export function formatTrial(result: TrialResult): string {
  const { evidence, masters, status, exits, ownPauseMs, idleShare } = result;
  const { findings = [], advice = [] } = status.report ?? {};
  const lines = [
    `effect: ${evidence}`,
    ...listBadCells(result).map(formatBadCell),
    `master: ${masters.map(({ sinceMs, id }) => `${id ?? 'none'} at ${formatSeconds(sinceMs)}`).join(', ')}`,
    `status: ${formatStatus(result)}`,
    ...[...findings.map(({ summary }) => summary), ...advice].map((sentence) => `  - ${sentence}`),
    `exits: ${exits.join(', ') || 'none'}; longest pause of the load: ${ownPauseMs} ms; idle CPU time: ${Math.round(100 * idleShare)} %`,
  ];
  return lines.map((line) => `  ${line}`).join('\n');
}

/** A Markdown table with a row for each trial, and the totals. */
export function formatSummary(results: readonly TrialResult[]): string {
  const rows = results.map((result) => [
    `\`${result.name}\`: ${result.description}`,
    result.isControl ? 'control' : String(listBadCells(result).length),
    formatMoves(result),
    formatStatus(result),
  ]);
  const titles = ['condition', 'bad cells', 'master moved after', '`status`'];
  const judged = results.flatMap(({ isControl, cells }) => (isControl ? [] : cells));
  const cellCount = judged.filter(({ activity }) => !activity.startsWith('sick/')).length;
  const rightCount = results.filter(({ statusFaults }) => statusFaults.length === 0).length;
  return [
    `| ${titles.join(' | ')} |`,
    '|---|---|---|---|',
    ...rows.map((row) => `| ${row.join(' | ')} |`),
    '',
    `Bad cells: ${results.flatMap(listBadCells).length} of ${cellCount}. \`status\` was right in ${rightCount} of ${results.length} trials.`,
  ].join('\n');
}

function listBadCells({ isControl, cells }: TrialResult): readonly Cell[] {
  return isControl ? [] : cells.filter(({ isBad }) => isBad);
}

function formatBadCell(cell: Cell): string {
  const { activity, suffered, requests, failures, baselineMs, medianMs, worstMs, lacksRecovery } = cell;
  const codes = failures.length > 0 ? ` (${failures.join(', ')})` : '';
  const latencies = `baseline ${baselineMs} ms, median ${medianMs} ms, worst ${worstMs} ms`;
  return `BAD ${activity}: ${suffered} of ${requests} suffered${codes}; ${latencies}${lacksRecovery ? '; no recovery' : ''}`;
}

/** A time without a master is no move by itself. */
function formatMoves({ masters }: TrialResult): string {
  const named = masters.filter(({ id }) => id !== null);
  const moves = named.filter(({ id }, index) => index > 0 && id !== named[index - 1]?.id);
  const [first] = moves;
  if (first === undefined)
    return named.length === masters.length ? 'never' : 'never, but none was named for a time';
  return `${formatSeconds(first.sinceMs)}${moves.length > 1 ? `, ${moves.length} moves` : ''}`;
}

function formatStatus({ status, statusFaults }: TrialResult): string {
  return `${formatSeconds(status.durationMs)}, ${statusFaults.join(', ') || 'right'}`;
}

function formatSeconds(durationMs: number): string {
  return `${(durationMs / 1_000).toFixed(1)} s`;
}
