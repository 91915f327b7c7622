/** The CPU use of this process. */

import { performance } from 'node:perf_hooks';
import type { CpuMeter } from '../ports/cpu-meter.ts';

export const systemCpuMeter: CpuMeter = {
  read() {
    const { user, system } = process.cpuUsage();
    return { cpuMs: (user + system) / 1_000, activeMs: performance.eventLoopUtilization().active };
  },
};
