/** What the scenarios with several workers share. */

import assert from 'node:assert/strict';

/** One address for each worker. */
export const workerAddresses = process.argv
  .slice(4)
  .map((port) => ({ host: '127.0.0.1', port: Number(port) }));

/**
 * Runs batches of work until the standard input ends, and then the batch that is timed. Meanwhile the nodes warm up, and run-scenario.ts may
 * add a key group. `runBatch` resolves to what it observed, which must be the same each time. Exits the process.
 */
export async function runBatches(runBatch: () => Promise<string>): Promise<never> {
  process.stdin.resume();
  console.log('warming up');
  const observations = new Set<string>();
  do observations.add(await runBatch());
  while (!process.stdin.readableEnded);
  console.log(`result warmed up: ${[...observations].join('; ')}`);
  console.log(`result ${await runBatch()}`);
  assert.equal(observations.size, 1);
  process.exit(0);
}

/** Fails the scenario. Libraries catch what their error listeners throw. */
export function exitWithError(error: unknown): never {
  // The other fields of a reply error hold the whole script, which would push the message out of the log.
  console.error(error instanceof Error ? error.stack : error);
  process.exit(1);
}
