/** Long sweeps of seeds or cluster sizes. `make test` runs a sample of each, and every other way of running a file runs all of it. */

/** Returns the first `sampleSize` cases under `make test`, and otherwise all. A file that calls this is in `make test-system` too. */
export function sweep<Case>(cases: readonly Case[], sampleSize = 1): readonly Case[] {
  return process.env['MINI_DYNAMO_SWEEPS'] === 'sample' ? cases.slice(0, sampleSize) : cases;
}

/** A `sweep` of `count` seeds, which start at `FIRST_SEED` or at 1. */
export function seedSweep(count: number, sampleSize = 1): readonly number[] {
  const firstSeed = Number(process.env['FIRST_SEED'] ?? 1);
  const seeds = Array.from({ length: count }, (_, index) => firstSeed + index);
  return sweep(seeds, sampleSize);
}
