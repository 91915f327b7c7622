/** Preloaded into the coordinator by allocations.ts. Runs V8's sampling heap profiler from one IPC message to the next. */

import type { HeapProfiler } from 'node:inspector';
import { Session } from 'node:inspector/promises';
import { isMainThread } from 'node:worker_threads';

/** The bytes that were allocated, including those already collected, by function. Background tasks are summed up as `background`. */
export type AllocatedBytes = Record<string, number>;

/** The tasks that run at intervals. What they allocate depends on the time that passes, not on the commands. */
const backgroundTasks = /\/replica\/(?:repair|operator)\//;

/** Adds up a profile. What a built-in function allocates is counted for its caller. */
function addUp(
  { callFrame: { functionName, url }, selfSize, children }: HeapProfiler.SamplingHeapProfileNode,
  caller: string,
  sums: AllocatedBytes,
): AllocatedBytes {
  let name = url === '' ? caller : `${url.replace(/.*\/src\//, '')} ${functionName}`;
  if (caller === 'background' || backgroundTasks.test(url)) name = 'background';
  sums[name] = (sums[name] ?? 0) + selfSize;
  for (const child of children) addUp(child, name, sums);
  return sums;
}

const session = new Session();
const sampling = {
  samplingInterval: 4_096,
  includeObjectsCollectedByMajorGC: true,
  includeObjectsCollectedByMinorGC: true,
};

async function answer(message: unknown): Promise<AllocatedBytes> {
  if (message === 'stop')
    return addUp((await session.post('HeapProfiler.stopSampling')).profile.head, 'V8', {});
  await session.post('HeapProfiler.startSampling', sampling);
  return {};
}

if (isMainThread) {
  session.connect();
  process.on('message', (message) => void answer(message).then((bytes) => process.send?.(bytes)));
}
