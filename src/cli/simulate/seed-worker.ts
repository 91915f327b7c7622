/**
 * The worker thread of `simulate`. It runs and checks one block of seeds at a time, and posts a report for each seed.
 *
 * A simulation run is a single synchronous call. Running it in a separate thread puts it on another core, and allows a hung run to be
 * terminated.
 */

import { parentPort } from 'node:worker_threads';

import { inMacrotask } from '../../sim/kernel/drain.ts';
import { runSeed } from '../../sim/plans/run-seed.ts';
import type { SeedMessage, SeedTask } from './seed-runner.ts';

const port = parentPort;
if (port === null) throw new Error('seed-worker.ts must run as a worker thread of `mini-dynamo simulate`');
port.on('message', (task: SeedTask) => void runSeeds(task, (message) => port.postMessage(message)));

async function runSeeds(task: SeedTask, post: (message: SeedMessage) => void): Promise<void> {
  const { plan } = task;
  for (let seed = task.from; seed < task.from + task.count; seed++) {
    const { coverage, ...result } = await inMacrotask(() => runSeed(seed, { plan }));
    const shouldRerun = task.twiceOneIn > 0 && seed % task.twiceOneIn === 0 && result.violations.length === 0;
    const second = shouldRerun ? await inMacrotask(() => runSeed(seed, { plan })) : undefined;
    post({
      kind: 'report',
      report: { ...result, counts: coverage.entries(), secondTraceHash: second?.traceHash },
    });
  }
  post({ kind: 'done' });
}
