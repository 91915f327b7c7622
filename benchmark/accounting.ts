/**
 * Measures the share of a pipelined `GET`'s and `SET`'s CPU time that goes to finding hot keys, and to all of recent/traffic.ts.
 *
 * One node runs alone, which makes a command cheapest and the share largest. Two processes differ by more than the cost to be measured, so
 * the same process alternates between short runs with and without the accounting. The result compares their mean CPU times.
 *
 *   node benchmark/accounting.ts [--seconds 40]
 */

import { spawn, type ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { connect, type Socket } from 'node:net';
import { join } from 'node:path';
import { parseArgs } from 'node:util';

import { defaultQuorumFor } from '../src/config/cluster-settings.ts';
import { childEnvironment } from '../src/program/compile-cache.ts';
import { mainPath } from '../src/program/process-flags.ts';
import { waitUntil } from '../src/program/wait-until.ts';
import { TemporaryCluster } from '../src/testing/temporary-cluster.ts';
import type { AccountingMode } from './accounting-probe.ts';
import { ProcessRegistry } from './server-process.ts';
import { isSettled } from './suite/store-cluster.ts';

const { values } = parseArgs({ options: { seconds: { type: 'string', default: '40' } } });
const keyCount = 5_000;
const warmUpRuns = 30;
const value = 'v'.repeat(100);
const encodeBulk = (text: string): string => `$${text.length}\r\n${text}\r\n`;
const loads = [
  { name: 'SET', args: [value], reply: '+OK\r\n' },
  { name: 'GET', args: [], reply: encodeBulk(value) },
];

/** Selects a mode, and resolves to the node's CPU time in microseconds. */
async function select(node: ChildProcess, mode: AccountingMode): Promise<number> {
  node.send(mode);
  return Number((await once(node, 'message'))[0]);
}

function send(socket: Socket, pipeline: Buffer, replyBytes: number): Promise<void> {
  socket.write(pipeline);
  return new Promise((resolve) => {
    socket.removeAllListeners('data').on('data', ({ length }) => {
      if ((replyBytes -= length) <= 0) resolve();
    });
  });
}

async function measure(
  node: ChildProcess,
  socket: Socket,
  { name, args, reply }: (typeof loads)[number],
): Promise<void> {
  const encode = (key: number): string =>
    `*${args.length + 2}\r\n${[name, `key:${key}`, ...args].map(encodeBulk).join('')}`;
  const pipeline = Buffer.from(Array.from({ length: keyCount }, (_, key) => encode(key)).join(''));
  const runs: Record<AccountingMode, number[]> = { all: [], 'no keys': [], none: [] };
  const endMs = performance.now() + Number(values.seconds) * 1_000;
  for (let run = -warmUpRuns; performance.now() < endMs; run++) {
    // The order is random, so that periodic garbage collections favour no mode.
    const mode = (['all', 'no keys', 'none'] as const)[Math.floor(Math.random() * 3)] ?? 'all';
    const startMicros = await select(node, mode);
    await send(socket, pipeline, keyCount * reply.length);
    if (run >= 0) runs[mode].push(((await select(node, mode)) - startMicros) / keyCount);
  }
  const all = summarize(runs.all);
  const shares = [runs['no keys'], runs.none].map(summarize).map(({ mean, error }) => {
    const toPercent = (micros: number): string => ((100 * micros) / all.mean).toFixed(1);
    return `${toPercent(all.mean - mean)} ± ${toPercent(Math.hypot(all.error, error))} %`;
  });
  console.log(`| ${name} | ${all.mean.toFixed(2)} µs | ${shares.join(' | ')} |`);
}

/** The mean and its standard error. The slowest tenth of the runs is left out, since a compaction or a full garbage collection hit them. */
function summarize(runs: readonly number[]): { readonly mean: number; readonly error: number } {
  const samples = runs.toSorted((left, right) => left - right).slice(0, Math.ceil(0.9 * runs.length));
  const mean = samples.reduce((sum, sample) => sum + sample, 0) / samples.length;
  return { mean, error: Math.hypot(...samples.map((sample) => sample - mean)) / samples.length };
}

const started = new ProcessRegistry();
try {
  const cluster = await TemporaryCluster.create({ nodes: 1, settings: { ...defaultQuorumFor(1) } });
  await started.start(() => Promise.resolve({ stop: () => cluster.remove() }));
  for (const { id, address } of cluster.nodes) {
    const probe = ['--import', join(import.meta.dirname, 'accounting-probe.ts')];
    const serve = ['serve', '--id', id, '-c', cluster.local.configPath, '-d', cluster.dataDirectory(id)];
    const node = spawn(process.execPath, [...probe, mainPath(), ...serve], {
      env: childEnvironment(),
      stdio: ['ignore', 'ignore', 'ignore', 'ipc'],
    });
    await started.start(() => Promise.resolve({ stop: () => Promise.resolve(void node.kill('SIGKILL')) }));
    const url = new URL(`http://${address.host}:${address.port}`);
    if (!(await waitUntil(() => isSettled(url).catch(() => false), { timeoutMs: 60_000 })))
      throw new Error('the node did not start');
    const socket = connect(address.port, address.host).setNoDelay();
    console.log('| command | CPU time | hot keys | all accounting |\n|---|---|---|---|');
    for (const load of loads) await measure(node, socket, load);
    socket.destroy();
  }
} finally {
  await started.stop();
}
