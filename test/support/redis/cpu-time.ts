import type { TestContext } from 'node:test';

/** Makes each reading of this process's CPU time 900 ms higher than the last. Returns the function that undoes this. */
export function hurryProcessorTime(context: TestContext): () => void {
  let usedMs = 0;
  const usage = (): NodeJS.CpuUsage => ({ user: (usedMs += 900) * 1_000, system: 0 });
  const name = Object.hasOwn(process, 'threadCpuUsage') ? 'threadCpuUsage' : 'cpuUsage';
  const { mock } = context.mock.method(process, name, usage);
  return () => mock.restore();
}
