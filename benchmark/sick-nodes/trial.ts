/**
 * Plays one sickness or control on a new cluster, and writes `result.json` and `samples.jsonl` beside the nodes' logs. main.ts runs it as
 * process 1 of private namespaces, so the nodes, links, rules and mounts all end with it.
 *
 *   start ── warm-up ── baseline, 4 s ── sick for 15 s, with `status` after 8 s ── healed, until calm for 4 s
 */

import { writeFileSync } from 'node:fs';
import { cpus } from 'node:os';
import { join } from 'node:path';
import { monitorEventLoopDelay } from 'node:perf_hooks';
import { setTimeout as sleep } from 'node:timers/promises';

import { waitUntil } from '../../src/program/wait-until.ts';
import { exitWithParent, isInNetworkNamespace } from '../../test/e2e/faults/network-namespace.ts';
import { baselineMs, judgeCells, violatesLimit } from './cell-verdict.ts';
import { controls } from './controls.ts';
import { Load } from './load.ts';
import type { TrialResult } from './report.ts';
import { SickCluster, sickId, type ClusterPlan } from './sick-cluster.ts';
import { sicknesses } from './sicknesses.ts';
import { judgeStatus } from './status-verdict.ts';

const warmUpMs = 4_000;
const sickMs = 15_000;
const statusAfterMs = 8_000;
const calmWaitMsMax = 30_000;
const trialMsMax = 180_000;

if (!isInNetworkNamespace()) throw new Error('start this through main.ts, which makes the namespaces');
exitWithParent();
setTimeout(() => {
  throw new Error('the trial did not end in time');
}, trialMsMax);

const [name = '', planJson = ''] = process.argv.slice(2);
const plan = JSON.parse(planJson) as ClusterPlan;
const condition = [...sicknesses, ...controls].find((candidate) => candidate.name === name);
if (condition === undefined) throw new Error(`no sickness or control is named ${name}`);

const cluster = new SickCluster(plan);
await condition.prepare?.(cluster);
await cluster.startAll();
const load = new Load(cluster, plan.requestsPerSecond);
await load.start();
await sleep(warmUpMs);
if (!(await waitForCalm())) {
  const last = load.listSamples().findLast(violatesLimit);
  throw new Error(`requests suffer before the sickness: ${JSON.stringify(last)}`);
}
if ((await cluster.findMaster()) !== sickId) throw new Error('the master moved before the sickness');

const onsetMs = performance.now();
console.log(`  onset: ${new Date().toISOString()}`);
const ownPauses = monitorEventLoopDelay();
ownPauses.enable();
const masters: TrialResult['masters'][number][] = [{ sinceMs: 0, id: sickId }];
void followMaster();
const asking = sleep(statusAfterMs).then(() => cluster.runStatus());
const idleBeforeMs = measureIdleMs();
const evidence = await condition.run(cluster, AbortSignal.timeout(sickMs));
const healedMs = performance.now() - onsetMs;
const idleShare = (measureIdleMs() - idleBeforeMs) / healedMs;
const hasCalmed = await waitForCalm();
await load.stop();

const { description, diagnosis } = condition;
const status = await asking;
const samples = load.listSamples().map((sample) => ({ ...sample, startMs: sample.startMs - onsetMs }));
const result: TrialResult = {
  name,
  description,
  isControl: diagnosis === undefined,
  evidence,
  cells: judgeCells(samples, healedMs),
  counters: await load.readCounters(),
  masters,
  status,
  statusFaults: judgeStatus(status, diagnosis && { ...diagnosis, id: sickId }),
  hasCalmed,
  exits: cluster.exits,
  ownPauseMs: Math.round(ownPauses.max / 1e6),
  idleShare,
};
writeFileSync(
  join(plan.logFolder, 'samples.jsonl'),
  samples.map((sample) => `${JSON.stringify(sample)}\n`).join(''),
);
writeFileSync(join(plan.logFolder, 'result.json'), JSON.stringify(result, undefined, 1));
process.exit(0);

/** Waits until the sick node is ready, and no judged request has suffered for the length of a baseline. */
async function waitForCalm(): Promise<boolean> {
  await sleep(baselineMs);
  const isCalm = async (): Promise<boolean> => {
    const sinceMs = performance.now() - baselineMs;
    const recent = load.listSamples().filter(({ startMs, durationMs }) => startMs + durationMs > sinceMs);
    return !recent.some(violatesLimit) && (await cluster.isReady(sickId));
  };
  return await waitUntil(isCalm, { timeoutMs: calmWaitMsMax, intervalMs: 250 });
}

/** The idle time of the average core since the machine started. */
function measureIdleMs(): number {
  const cores = cpus();
  return cores.reduce((sum, { times }) => sum + times.idle, 0) / cores.length;
}

async function followMaster(): Promise<never> {
  for (;;) {
    const id = await cluster.findMaster();
    if (id !== undefined && id !== masters.at(-1)?.id)
      masters.push({ sinceMs: Math.round(performance.now() - onsetMs), id });
    await sleep(100);
  }
}
