/** Long sweeps of seeds or cluster sizes. `make test` runs a sample of each, and every other way of running a file runs all of it. */

/** Returns the first `sampleSize` cases under `make test`, and otherwise all. A file that calls this is in `make test-system` too. */
export function sweep<Case>(cases: readonly Case[], sampleSize = 1): readonly Case[] {
  return process.env['MINI_DYNAMO_SWEEPS'] === 'sample' ? cases.slice(0, sampleSize) : cases;
}

/** A `sweep` of the seeds from 1 to `count`. */
export function seedSweep(count: number, sampleSize = 1): readonly number[] {
  const seeds = Array.from({ length: count }, (_, index) => index + 1);
  return sweep(seeds, sampleSize);
}
