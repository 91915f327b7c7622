/**
 * A load generator: its own thread, so that there can be several. It does one job after the other, and code that was
 * compiled for one is warm for the next. A job that fails ends the thread with its error.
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
