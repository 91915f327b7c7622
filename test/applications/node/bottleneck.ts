/**
 * Bottleneck: limiters share a quota of calls. Each of its scripts declares the same eight keys, such as `b_api_settings`.
 *
 * Bottleneck forgets a slow limiter, which then fails, because it does not recognise the error text of Redis 7. To be independent of the
 * machine's load, the scenario raises `clientTimeout`, and does without `maxConcurrent`, which allows a limiter only one second.
 */

import assert from 'node:assert/strict';

import Bottleneck from 'bottleneck';
import { Redis } from 'ioredis';

import { exitWithError, runBatches, workerAddresses } from './fleet.ts';

const callsPerWorker = 50;
const options = { id: 'api', reservoir: 0, clientTimeout: 600_000, datastore: 'ioredis', Redis };

const limiters = workerAddresses.map((clientOptions) => new Bottleneck({ ...options, clientOptions }));
for (const limiter of limiters) limiter.on('error', exitWithError);
await Promise.all(limiters.map((limiter) => limiter.ready()));
const first = limiters[0] ?? assert.fail();

await runBatches(async () => {
  let callCount = 0;
  const call = (): Promise<number> => Promise.resolve(callCount++);
  const doneBefore = await first.done();
  await first.incrementReservoir(limiters.length * callsPerWorker);
  await Promise.all(
    limiters.flatMap((limiter) => Array.from({ length: callsPerWorker }, () => limiter.schedule(call))),
  );
  return `ran ${callCount}, counted ${(await first.done()) - doneBefore}, ${await first.currentReservoir()} left of the quota`;
});
