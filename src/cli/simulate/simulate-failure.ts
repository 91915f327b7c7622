/**
 * Describes a seed that violated a guarantee. The seed is rerun with a `Narrator`, which produces a human-readable event log. Runs are
 * deterministic, so the log shows the same failure.
 */

import { inMacrotask } from '../../sim/kernel/drain.ts';
import { Narrator } from '../../sim/narrator.ts';
import { runSeed } from '../../sim/plans/run-seed.ts';
import type { SwarmPlan } from '../../sim/plans/swarm-plan.ts';
import { formatCommandLine } from '../../program/command-line.ts';
import { formatGuarantee } from './guarantee-names.ts';
import type { SeedReport } from './seed-runner.ts';

/** Number of lines to print from the end of the event log, where the violation occurs. */
const logLinesMax = 150;

/** Formats the seed's first violation, the event log of the affected key, and commands that reproduce the failure. */
export async function describeFailure(parameters: {
  readonly failure: SeedReport;
  /** Overrides the fault plan that would be generated from the seed. */
  readonly plan: SwarmPlan | undefined;
  readonly options: { readonly key?: string; readonly scenario?: string };
}): Promise<string> {
  const { failure, plan, options } = parameters;
  const { seed, violations, traceHash } = failure;
  const first = violations[0];
  const key = options.key ?? violations.find((violation) => violation.key !== undefined)?.key;
  const source = options.scenario === undefined ? '' : ` under ${options.scenario}`;
  const keySuffix = first?.key === undefined ? '' : ` for ${first.key}`;
  const guarantee = formatGuarantee(first?.guarantee ?? '');
  const lines = [`\n✘ seed ${seed}${source} breaks ${guarantee}${keySuffix}: ${first?.message}`];
  if (violations.length > 1) lines.push(`  and ${violations.length - 1} more`);
  // Don't rerun a seed that timed out, because it would hang this thread too.
  if (failure.isTimedOut !== true) {
    const narrator = new Narrator(new TextEncoder().encode(key ?? ''));
    const rerun = await inMacrotask(() => runSeed(seed, { plan, narrator }));
    lines.push(`\nEvent log of ${key ?? 'the nodes'} (last ${logLinesMax} lines):`);
    lines.push(...narrator.lines.slice(-logLinesMax));
    if (rerun.traceHash !== traceHash) {
      lines.push('The second run differed: this seed is not deterministic.');
    }
  }
  const scenarioArgs = options.scenario === undefined ? [] : ['--scenario', options.scenario];
  const args = ['simulate', '--seed', String(seed), ...scenarioArgs];
  lines.push(
    `\nRun it again:     ${formatCommandLine(...args, ...(key === undefined ? [] : ['--key', key]))}`,
    `Print scenario:   ${formatCommandLine(...args, '--print')}`,
    `Trace all events: ${formatCommandLine(...args, '--trace', 'run.jsonl')}`,
    `Make it smaller:  ${formatCommandLine(...args, '--shrink', 'small.json')}`,
  );
  return lines.join('\n');
}
