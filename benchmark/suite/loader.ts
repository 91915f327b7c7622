/**
 * A load generator. It runs in a worker thread, so that several can run in parallel. The thread is reused for successive jobs, which keeps
 * its JIT-compiled code warm. If a job fails, the thread exits with that error.
 */

import { parentPort } from 'node:worker_threads';

import { fill } from './fill.ts';
import type { FillSpec, LoadSpec } from './load-spec.ts';
import { runLoad } from './run-load.ts';

export type LoaderJob = { readonly load: LoadSpec } | { readonly fill: FillSpec };

const port = parentPort;

async function work(job: LoaderJob): Promise<void> {
  const report = 'load' in job ? await runLoad(job.load) : await fill(job.fill);
  port?.postMessage(report);
}

port?.on('message', (job: LoaderJob) => void work(job));
