/**
 * Measures a node's memory use per key, and its read latency when it holds many keys.
 *
 * For each key count, a separate process (`--fill`) writes the keys to a store, and reports the growth of its resident memory after a
 * garbage collection. Then nodes are started normally on that data. Their memory is compared with the node that has the fewest keys, both
 * before and after a read load. The read runs alternate between the nodes.
 *
 *   node benchmark/memory-per-key.ts --keys 100000,5000000 --pairs 3 --json memory-per-key.json
 */

import { execFile } from 'node:child_process';
import { existsSync } from 'node:fs';
import { mkdir, mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { parseArgs, promisify } from 'node:util';

import { childEnvironment } from '../src/program/compile-cache.ts';
import { findFreePorts } from '../src/server/local-cluster/free-ports.ts';
import { fixedSemiSpaceFlags, mainPath } from '../src/program/process-flags.ts';
import { defaultVnodes, choosePartitionCount } from '../src/core/config.ts';
import { encodeRecord } from '../src/core/record/record.ts';
import { latestLevel } from '../src/core/ring/cluster-level.ts';
import { murmur3 } from '../src/core/ring/partitioner.ts';
import { FileDisk } from '../src/platform/disk/file-disk.ts';
import { SystemClock } from '../src/platform/system-clock.ts';
import { SystemRandom } from '../src/platform/system-random.ts';
import { zlibChecksum } from '../src/platform/zlib-checksum.ts';
import { silentObserver } from '../src/ports/observer.ts';
import { openLogStore } from '../src/storage/log-store.ts';
import { ProcessRegistry, startServer, fetchText, type RunningServer } from './server-process.ts';
import { measureAlternately, type PointPlan } from './suite/bench.ts';
import { storeHttp } from './suite/contestants.ts';
import { LoaderPool } from './suite/loader-pool.ts';
import { gets } from './suite/mix.ts';
import { keyText } from './suite/payload.ts';
import { readResidentBytes } from './suite/process-stats.ts';
import type { Run } from './suite/results.ts';
import { round } from './suite/spread.ts';

const { values } = parseArgs({
  options: {
    keys: { type: 'string', default: '100000,5000000' },
    'value-bytes': { type: 'string', default: '100' },
    connections: { type: 'string', default: '64' },
    pairs: { type: 'string', default: '3' },
    duration: { type: 'string', default: '3' },
    json: { type: 'string' },
    /** The data folder, which later runs can reuse. Defaults to a temporary folder. */
    folder: { type: 'string' },
    /** If set, the program only writes `--keys` keys to this data directory, and exits. */
    fill: { type: 'string' },
  },
});

const valueBytes = Number(values['value-bytes']);
const inFlight = 4_096;

interface Filled {
  readonly mergesPerSecond: number;
  readonly residentBytes: number;
}

/** Writes the keys to a store in this process, and reports the growth of its resident memory. */
async function fill(dataDir: string, keys: number): Promise<Filled> {
  const disk = new FileDisk({ root: dataDir });
  const unlock = await disk.lock();
  const store = await openLogStore({
    disk,
    clock: new SystemClock(),
    random: new SystemRandom(),
    observer: silentObserver,
    checksum: zlibChecksum,
    partitions: choosePartitionCount(1, defaultVnodes),
    // Skip fsync to save time, since only memory is measured.
    durability: { mode: 'never' },
  });
  store.setClusterLevel(latestLevel);
  const encoder = new TextEncoder();
  const value = new Uint8Array(valueBytes).fill(0x61);
  const wallMs = Date.now();
  let next = 0;
  const write = async (until: number): Promise<void> => {
    while (next < until) {
      const dot = { wallMs: wallMs + (next >>> 16), counter: next & 0xffff, actor: 'n1.filled' };
      await store.merge(
        encodeRecord({ key: encoder.encode(keyText(next++)), dot, value }, zlibChecksum, murmur3),
      );
    }
  };
  const writeAll = async (until: number): Promise<void> =>
    void (await Promise.all(Array.from({ length: inFlight }, () => write(until))));
  // Write some keys before taking the baseline, so that compiled code and buffers do not count towards the cost per key.
  const before = Math.min(50_000, keys);
  await writeAll(before);
  const base = residentAfterCollection();
  const startedAt = performance.now();
  await writeAll(keys);
  const seconds = (performance.now() - startedAt) / 1_000;
  const residentBytes = residentAfterCollection() - base;
  await store.close();
  await unlock();
  return { mergesPerSecond: Math.round((keys - before) / seconds), residentBytes };
}

function residentAfterCollection(): number {
  if (globalThis.gc === undefined) throw new Error('run with --expose-gc');
  for (let round = 0; round < 3; round++) globalThis.gc();
  return process.memoryUsage.rss();
}

/** Fills a data directory in a child process, or reuses the result of an earlier run. */
async function filledFolder(folder: string, keys: number): Promise<Filled> {
  const told = join(folder, `${keys}.json`);
  if (!existsSync(told)) {
    const words = [
      '--fill',
      join(folder, String(keys)),
      '--keys',
      String(keys),
      '--value-bytes',
      String(valueBytes),
    ];
    const program = [...fixedSemiSpaceFlags, '--expose-gc', import.meta.filename];
    const env = childEnvironment();
    const { stdout } = await promisify(execFile)(process.execPath, [...program, ...words], { env });
    await writeFile(told, stdout);
  }
  return JSON.parse(await readFile(told, 'utf8')) as Filled;
}

/** Starts a node on a filled data directory. */
async function startNode(dataDir: string): Promise<RunningServer> {
  const [port = 0] = await findFreePorts(1);
  const url = new URL(`http://127.0.0.1:${port}`);
  return await startServer({
    urls: [url],
    program: process.execPath,
    env: childEnvironment(),
    processes: [[...fixedSemiSpaceFlags, mainPath(), 'serve', '--data-dir', dataDir, '--listen', url.host]],
    isReady: async () => (await fetchText(new URL('/ready', url))) !== '',
    hint: `is there a store in ${dataDir}?`,
  });
}

interface Figures extends Filled {
  readonly keys: number;
  readonly readyMs: number;
  /** The node's resident memory when it becomes ready, and after the read load. */
  readonly startedBytes: number;
  readonly readBytes: number;
  readonly reads: readonly Run[];
}

async function compare(folder: string, counts: readonly number[]): Promise<readonly Figures[]> {
  const started = new ProcessRegistry();
  try {
    const loaders = await started.start(() => Promise.resolve(new LoaderPool(1)));
    const nodes: Omit<Figures, 'readBytes' | 'reads'>[] = [];
    const plans: PointPlan[] = [];
    for (const keys of counts) {
      const filled = await filledFolder(folder, keys);
      const startedMs = performance.now();
      const server = await started.start(() => startNode(join(folder, String(keys))));
      const readyMs = Math.round(performance.now() - startedMs);
      nodes.push({ ...filled, keys, readyMs, startedBytes: readResidentBytes(server.pids) ?? Number.NaN });
      const time = {
        warmUpMs: 500,
        durationMs: Number(values.duration) * 1_000,
        pace: { kind: 'closed' },
      } as const;
      const load = { mix: gets, keys, valueBytes, connections: Number(values.connections), pipeline: 1 };
      plans.push({
        contestant: { ...storeHttp, server },
        operation: 'GET',
        at: keys,
        spec: { ...load, ...time },
      });
    }
    const bench = { loaders, profile: { repeats: 0 }, say: () => undefined };
    // Run once to warm the page cache, so that disk speed does not affect the results.
    await measureAlternately(bench, plans, 1);
    const points = await measureAlternately(bench, plans, Number(values.pairs));
    return nodes.map((node, index) => ({
      ...node,
      readBytes: readResidentBytes(plans[index]?.contestant.server.pids ?? []) ?? Number.NaN,
      reads: points[index]?.runs ?? [],
    }));
  } finally {
    await started.stop();
  }
}

/**
 * Computes memory per key. `started` and `read` are relative to the node with the fewest keys. They are NaN if the two nodes differ by
 * fewer than a million keys, which is too few to measure.
 */
function perKey(figures: readonly Figures[], { keys, ...node }: Figures): object {
  const [base = { ...node, keys }] = figures;
  const further = keys - base.keys < 1_000_000 ? Number.NaN : keys - base.keys;
  return {
    written: round(node.residentBytes / keys, 1),
    started: round((node.startedBytes - base.startedBytes) / further, 1),
    read: round((node.readBytes - base.readBytes) / further, 1),
  };
}

if (values.fill !== undefined) {
  process.stdout.write(JSON.stringify(await fill(values.fill, Number(values.keys))));
} else {
  const folder = values.folder ?? (await mkdtemp(join(tmpdir(), 'mini-dynamo-memory-')));
  await mkdir(folder, { recursive: true });
  try {
    const counts = values.keys.split(',').map(Number);
    const figures = await compare(
      folder,
      counts.toSorted((left, right) => left - right),
    );
    const told = figures.map((node) => ({ ...node, bytesPerKey: perKey(figures, node) }));
    console.dir(told, { depth: null });
    if (values.json !== undefined) await writeFile(values.json, `${JSON.stringify(told, undefined, 2)}\n`);
  } finally {
    if (values.folder === undefined) await rm(folder, { recursive: true, force: true });
  }
}
