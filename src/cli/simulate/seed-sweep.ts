/**
 * Runs and checks a range of seeds (a sweep) on all cores. Each thread runs blocks of seeds, and the reports are aggregated here.
 *
 * The result does not depend on the number of threads. After a failure, all lower seeds are still checked, so the lowest failing seed is
 * always the one reported. The digest hashes the traces in seed order.
 */

import { createHash } from 'node:crypto';

import { Coverage } from '../../sim/coverage.ts';
import type { SwarmPlan } from '../../sim/plans/swarm-plan.ts';
import { SeedRunner, type SeedReport } from './seed-runner.ts';

export interface SweepOptions {
  readonly firstSeed: number;
  /** The number of seeds to run, or Infinity to run until the deadline. */
  readonly seedCount: number;
  /** The deadline, as a `performance.now()` value. No block of seeds starts after it. */
  readonly deadlineMs: number;
  readonly jobs: number;
  readonly plan: SwarmPlan | undefined;
  readonly rerunEvery: number;
  /**
   * Names of coverage counters that must become nonzero. If one is still zero after `seedCount` seeds, more seeds are run, up to
   * `coverageSeedCount` in total.
   */
  readonly requiredCounters?: readonly string[];
  readonly onProgress?: (totals: SweepTotals) => void;
  /** Creates a runner for blocks of seeds. The default runner uses a worker thread. */
  readonly createRunner?: () => Pick<SeedRunner, 'run' | 'stop'>;
}

export interface SweepTotals {
  seeds: number;
  operations: number;
  acknowledged: number;
  faults: number;
  virtualMicros: number;
  /** The number of seeds that were run twice to check determinism. */
  reruns: number;
  readonly coverage: Coverage;
}

export interface SweepResult {
  readonly totals: SweepTotals;
  /** The report of the lowest seed that violated a guarantee, if any. */
  readonly failure: SeedReport | undefined;
  /** A hash (16 hex digits) of the traces of all seeds. It is the same on every machine and with any number of threads. */
  readonly digest: string;
}

/**
 * Maximum seeds per block: enough to make the cost of inter-thread messages negligible. A short sweep uses smaller blocks, so that every
 * thread has work.
 */
const blockSizeMax = 8;
/** The number of seeds within which every rare code path must be reached. The rarest occur once in a few hundred seeds. */
export const coverageSeedCount = 2_000;

/** Runs and checks the seeds. Stops early once the lowest failing seed is known. */
export async function sweepSeeds(options: SweepOptions): Promise<SweepResult> {
  const totals: SweepTotals = {
    seeds: 0,
    operations: 0,
    acknowledged: 0,
    faults: 0,
    virtualMicros: 0,
    reruns: 0,
    coverage: new Coverage(),
  };
  const hashes = new Map<number, string>();
  const endSeed = options.firstSeed + options.seedCount;
  const coverageEnd = options.firstSeed + Math.max(options.seedCount, coverageSeedCount);
  let nextSeed = options.firstSeed;
  let failure: SeedReport | undefined;
  const onReport = (report: SeedReport): void => {
    addToTotals(totals, report);
    if (report.seed < endSeed) hashes.set(report.seed, report.traceHash);
    const checked = checkDeterminism(report);
    if (checked.violations.length > 0 && report.seed < (failure?.seed ?? Infinity)) failure = checked;
    options.onProgress?.(totals);
  };
  const blockSize = Math.min(blockSizeMax, Math.ceil(options.seedCount / (4 * options.jobs)));
  const needsCoverage = (): boolean =>
    nextSeed < coverageEnd &&
    options.requiredCounters?.some((name) => totals.coverage.read(name) === 0) === true;
  const runBlocks = async (runner: Pick<SeedRunner, 'run'>): Promise<void> => {
    while (
      failure === undefined &&
      (nextSeed < endSeed || needsCoverage()) &&
      performance.now() < options.deadlineMs
    ) {
      const firstSeed = nextSeed;
      const count = Math.min(blockSize, Math.max(endSeed - firstSeed, 1));
      nextSeed += count;
      await runner.run(
        { from: firstSeed, count, plan: options.plan, twiceOneIn: options.rerunEvery },
        onReport,
      );
    }
  };
  const jobs = Math.min(options.jobs, options.seedCount);
  const createRunner = options.createRunner ?? ((): SeedRunner => new SeedRunner());
  const runners = Array.from({ length: jobs }, createRunner);
  await Promise.all(runners.map(runBlocks));
  await Promise.all(runners.map((runner) => runner.stop()));
  return { totals, failure, digest: computeDigest(hashes) };
}

function addToTotals(totals: SweepTotals, report: SeedReport): void {
  totals.seeds += 1;
  totals.operations += report.operations;
  totals.acknowledged += report.acknowledged;
  totals.faults += report.faults;
  totals.virtualMicros += report.virtualMicros;
  totals.reruns += report.secondTraceHash === undefined ? 0 : 1;
  for (const [name, count] of report.counts) totals.coverage.count(name, count);
}

/** Adds a violation if two runs of one seed differ, because one seed must always give the same history. */
function checkDeterminism(report: SeedReport): SeedReport {
  const { traceHash, secondTraceHash, violations } = report;
  if (secondTraceHash === undefined || secondTraceHash === traceHash) return report;
  const message = `two runs produced different traces (${traceHash} and ${secondTraceHash}): the simulation is not deterministic`;
  return {
    ...report,
    violations: [...violations, { guarantee: 'one-seed-is-one-history', key: undefined, message }],
  };
}

function computeDigest(hashes: ReadonlyMap<number, string>): string {
  const digest = createHash('sha256');
  for (const [seed, hash] of [...hashes].toSorted(([left], [right]) => left - right)) {
    digest.update(`${seed} ${hash}\n`);
  }
  return digest.digest('hex').slice(0, 16);
}
