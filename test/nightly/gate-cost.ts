/**
 * Fails if the gate takes more than `ratioMax` times the CPU time of `make test`. Each starts with empty caches, as in a fresh clone. The
 * whole machine's CPU time is counted, because nodes outlive the commands that start them. So the machine must be otherwise idle.
 */

import assert from 'node:assert/strict';
import { execSync } from 'node:child_process';
import { rmSync } from 'node:fs';
import { cpus } from 'node:os';

const ratioMax = 5;

const testSeconds = measureCpuSeconds('make test');
const ratio = measureCpuSeconds('.ci/run') / testSeconds;
console.log(`the gate takes ${ratio.toFixed(1)} times the CPU time of make test`);
assert.ok(ratio <= ratioMax, `the limit is ${ratioMax}; COSTS=1 .ci/run shows the CPU time of each file`);

function measureCpuSeconds(command: string): number {
  rmSync('node_modules/.cache', { recursive: true, force: true });
  const [startedMs, busyBeforeMs] = [performance.now(), readBusyMs()];
  execSync(command, { stdio: 'inherit' });
  const cpuSeconds = (readBusyMs() - busyBeforeMs) / 1_000;
  const seconds = (performance.now() - startedMs) / 1_000;
  console.log(`${command}: ${seconds.toFixed(0)} s, and ${cpuSeconds.toFixed(0)} s of CPU time`);
  return cpuSeconds;
}

function readBusyMs(): number {
  return cpus().reduce((sum, { times }) => sum + times.user + times.nice + times.sys, 0);
}
