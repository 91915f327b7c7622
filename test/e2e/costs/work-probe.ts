/**
 * Preloaded into a node by `probed-cluster.ts`, which controls it over IPC. This keeps the instrumentation out of production code.
 *
 * Calls come from V8's precise coverage. Bytes come from its heap profiler, which is set to sample every object. What a built-in function or
 * Node allocates is charged to its nearest caller in `src`. The contents of large buffers lie outside the heap, and are not counted.
 */

import { Session, type HeapProfiler } from 'node:inspector/promises';
import { Socket } from 'node:net';
import { setImmediate as nextTick, setTimeout as sleep } from 'node:timers/promises';
import { advanceClocks, fireDueTimers, installManualTime } from './manual-time.ts';
import { installUsualDraws } from './usual-draws.ts';
import { addWork, type Work } from './work.ts';

export type ProbeRequest =
  | { readonly kind: 'advance'; readonly ms: number }
  | { readonly kind: 'settle' | 'start-counting' | 'stop-counting' };

const internals = process as unknown as Record<'_getActiveRequests' | '_getActiveHandles', () => unknown[]>;
const everyObject = {
  samplingInterval: 1,
  includeObjectsCollectedByMajorGC: true,
  includeObjectsCollectedByMinorGC: true,
};

const session = new Session();
session.connect();
await session.post('Profiler.enable');
await session.post('Profiler.startPreciseCoverage', { callCount: true, detailed: false });
installManualTime();
installUsualDraws();
process.on(
  'message',
  (request: ProbeRequest) => void serve(request).then((result) => process.send?.({ result })),
);
process.on('disconnect', () => process.exit(1));

async function serve(request: ProbeRequest): Promise<unknown> {
  switch (request.kind) {
    case 'advance':
      return advanceClocks(request.ms);
    case 'settle':
      return settle();
    case 'start-counting':
      await session.post('Profiler.takePreciseCoverage');
      return session.post('HeapProfiler.startSampling', everyObject);
    case 'stop-counting':
      return stopCounting();
  }
}

/** Runs until the node waits only for the network or for time to pass. Returns the number of bytes that its sockets have sent. */
async function settle(): Promise<number> {
  fireDueTimers();
  for (;;) {
    await nextTick();
    await nextTick();
    if (internals['_getActiveRequests']().length > 0) await sleep(1);
    else if (!process.getActiveResourcesInfo().includes('Immediate')) break;
  }
  const sockets = internals['_getActiveHandles']().filter((handle) => handle instanceof Socket);
  return sockets.reduce((sum, socket) => sum + socket.bytesWritten, 0);
}

async function stopCounting(): Promise<Work> {
  const work: Work = {};
  const { profile } = await session.post('HeapProfiler.stopSampling');
  addAllocations(work, profile.head, undefined);
  const { result } = await session.post('Profiler.takePreciseCoverage');
  for (const { url, functions } of result) {
    for (const { functionName, ranges } of functions) {
      const [name, calls] = [nameFunction({ url, functionName }), ranges[0]?.count ?? 0];
      if (name !== undefined && calls > 0) addWork(work, name, { calls, bytes: 0 });
    }
  }
  return work;
}

function addAllocations(
  work: Work,
  node: HeapProfiler.SamplingHeapProfileNode,
  caller: string | undefined,
): void {
  const name = nameFunction(node.callFrame) ?? caller;
  if (name !== undefined && node.selfSize > 0) addWork(work, name, { calls: 0, bytes: node.selfSize });
  for (const child of node.children) addAllocations(work, child, name);
}

/** A name without a line number, so that it survives edits. Undefined for a function that is not counted. */
function nameFunction({ url, functionName }: Record<'url' | 'functionName', string>): string | undefined {
  if (url.startsWith(new URL('.', import.meta.url).href))
    return /^read\w+Clock$/.test(functionName) ? `(runtime) ${functionName}` : undefined;
  const file = /^file:.*\/(?:src|node_modules)\/(.*)/.exec(url)?.[1];
  return file && `${file} ${functionName || '(anonymous)'}`;
}
