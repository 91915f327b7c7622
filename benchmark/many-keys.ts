/**
 * Measures the costs that grow with the number of keys, on one running node: background reads, checkpoints, restarts, listings, `INFO`,
 * event loop stalls and memory.
 *
 * The keys are written straight to the store: sessions of 100 bytes with a TTL of 30 days, and ten keys under `cart/`. The node uses
 * default settings, with two exceptions. Scrubbing is off, and the tombstone floor lags by only 5 s, so that expired
 * keys are collected during the run.
 *
 *   node benchmark/many-keys.ts --keys 10000000
 *
 * Ten million keys take 4 GB of disk. `--floor-seconds` sets how often the floor advances. A lower value shortens the run, but raises the
 * measured CPU usage.
 */

import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { parseArgs } from 'node:util';

import { findFreePorts } from '../src/server/local-cluster/free-ports.ts';
import { defaultVnodes, choosePartitionCount } from '../src/core/config.ts';
import { buildRun } from '../src/core/record/entry-run.ts';
import { encodeRecord } from '../src/core/record/record.ts';
import { latestLevel } from '../src/core/ring/cluster-level.ts';
import { murmur3 } from '../src/core/ring/partitioner.ts';
import type { TreePage } from '../src/frontends/http/console/console-schemas.ts';
import { FileDisk } from '../src/platform/disk/file-disk.ts';
import { SystemClock } from '../src/platform/system-clock.ts';
import { SystemRandom } from '../src/platform/system-random.ts';
import { zlibChecksum } from '../src/platform/zlib-checksum.ts';
import { silentObserver } from '../src/ports/observer.ts';
import { openLogStore } from '../src/storage/log-store.ts';
import { storageLimits } from '../src/storage/storage-limits.ts';
import type { ProbeReport } from './many-keys/node-probe.ts';
import { ProbedNode } from './many-keys/probed-node.ts';
import { round } from './suite/spread.ts';

const { values } = parseArgs({
  options: {
    keys: { type: 'string', default: '200000' },
    'floor-seconds': { type: 'string', default: '60' },
  },
});
const keys = Number(values.keys);
const floorMs = 1_000 * Number(values['floor-seconds']);
const value = 'x'.repeat(100);
const monthSeconds = 30 * 86_400;

function times<Item>(count: number, make: (number: number) => Item): Item[] {
  return Array.from({ length: count }, (_, number) => make(number));
}

function megabytes(bytes: number): string {
  return `${Math.round(bytes / 1e6)} MB`;
}

async function fill(dataDirectory: string): Promise<void> {
  const store = await openLogStore({
    disk: new FileDisk({ root: dataDirectory }),
    clock: new SystemClock(),
    random: new SystemRandom(),
    observer: silentObserver,
    checksum: zlibChecksum,
    partitions: choosePartitionCount(1, defaultVnodes),
    durability: { mode: 'never' },
    checkpointAfterBytes: Infinity,
  });
  store.setClusterLevel(latestLevel);
  const [wallMs, bytes] = [Date.now(), Buffer.from(value)];
  for (let from = 0; from < keys; from += 2_000) {
    const records = times(Math.min(2_000, keys - from), (at) => {
      const number = from + at;
      const key = Buffer.from(number % Math.ceil(keys / 10) === 0 ? `cart/${number}` : `session:${number}`);
      const dot = { wallMs: wallMs + (number >>> 16), counter: number & 0xffff, actor: 'n1.filled' };
      return encodeRecord(
        { key, dot, value: bytes, expiresAtMs: wallMs + 1_000 * monthSeconds },
        zlibChecksum,
        murmur3,
      );
    });
    await store.mergeRun(buildRun(records, zlibChecksum));
  }
  await store.close();
}

/** Measures the rows of the results table on a running node, one per method. Also records the longest event loop stall in each phase. */
class Rows {
  readonly #node: ProbedNode;
  readonly #stalls = new Map<string, { cpuMs: number; wallMs: number }>();

  constructor(node: ProbedNode) {
    this.#node = node;
  }

  async #report(phase: string): Promise<ProbeReport> {
    const report = await this.#node.report();
    const { cpuMs = 0, wallMs = 0 } = this.#stalls.get(phase) ?? {};
    this.#stalls.set(phase, {
      cpuMs: Math.max(cpuMs, report.stallCpuMs),
      wallMs: Math.max(wallMs, report.stallWallMs),
    });
    return report;
  }

  /** Runs `work`, and returns the node's disk reads and CPU time, and the elapsed time. */
  async #cost(
    phase: string,
    work: () => Promise<unknown>,
  ): Promise<{ reads: number; cpuMs: number; ms: number }> {
    const [before, beganMs] = [await this.#report('between'), performance.now()];
    await work();
    const [ms, after] = [performance.now() - beganMs, await this.#report(phase)];
    return {
      reads: after.reads - before.reads,
      cpuMs: round(after.cpuMs - before.cpuMs, 0),
      ms: round(ms, 0),
    };
  }

  async listing(): Promise<string> {
    let [found, requests] = [0, 0];
    const { reads, cpuMs, ms } = await this.#cost('listing', async () => {
      for (let cursor: string | null = '0'.repeat(16); cursor !== null; requests++) {
        const page: Pick<TreePage, 'keys' | 'cursor'> = await this.#node.json(
          `/keys?prefix=cart/&cursor=${cursor}`,
        );
        [found, cursor] = [found + page.keys.length, page.cursor];
      }
    });
    const { branches } = await this.#node.json<TreePage>('/keys/tree');
    await this.#report('key tree');
    const names = branches.map(({ key, about }) => `${key} ${about}`).join(', ');
    return `${found} keys in ${requests} requests: ${reads} reads, ${ms} ms (${cpuMs} ms of CPU); the tree has ${names}`;
  }

  async info(): Promise<string> {
    const durations: number[] = [];
    // The first command loads the Redis frontend.
    await this.#cost('first commands', async () => {
      for (let count = 0; count < 500; count++) await this.#node.send([['INFO']]);
    });
    await this.#cost('INFO', async () => {
      // Spread the `INFO` calls over ten seconds, so that one advance of the floor cannot slow them all.
      for (let count = 0; count < 200; count++) {
        const beganMs = performance.now();
        if ((await this.#node.send([['INFO']])) > 0) throw new Error('INFO failed');
        durations.push(performance.now() - beganMs);
        await sleep(50);
      }
    });
    const sorted = durations.toSorted((left, right) => left - right).map((ms) => round(ms, 2));
    return `median ${sorted[100]} ms, fastest tenth ${sorted[20]} ms`;
  }

  /** Measures the cost of collecting expired keys. The disk reads and CPU time include the cost of writing those keys. */
  async expiry(): Promise<string> {
    const collected = async (): Promise<number> =>
      (await this.#node.json<{ collected_keys: number }>('/debug/floor')).collected_keys;
    const before = await collected();
    const { reads, cpuMs, ms } = await this.#cost('expiry', async () => {
      const beganMs = performance.now();
      for (let second = 1; 1_000 * second <= 2 * floorMs + 15_000; second++) {
        await this.#node.send(times(100, (number) => ['SET', `lock:${second}:${number}`, '1', 'EX', '1']));
        await sleep(beganMs + 1_000 * second - performance.now());
      }
    });
    const dropped = (await collected()) - before;
    return `${dropped} keys dropped in ${round(ms / 1_000, 0)} s: ${reads} reads, ${round((100 * cpuMs) / ms, 1)} % of a core`;
  }

  async idle(): Promise<string> {
    const count = Math.ceil(keys / 1_000);
    const fields = times(20, (number) => [`field${number}`, 'x'.repeat(550)]).flat();
    await this.#cost('writes of hashes', async () => {
      for (let from = 0; from < count;) {
        const commands = times(Math.min(20, count - from), (at) => ['HSET', `user:${from + at}`, ...fields]);
        if ((await this.#node.send(commands)) === 0) from += commands.length;
      }
    });
    // Wait for the background sweep, which reads each collection once within ten seconds of a change.
    await this.#cost('sweep of hashes', () => sleep(15_000));
    const { reads, cpuMs, ms } = await this.#cost('idle', () => sleep(21_000));
    return `${count} hashes of 11 KB: ${reads} reads in ${round(ms / 1_000, 0)} s, ${round((100 * cpuMs) / ms, 1)} % of a core`;
  }

  /**
   * Measures checkpoint bytes per byte of log. It writes until a checkpoint completes, and then until the next checkpoint is nearly due.
   * Nine in ten writes overwrite one of the first 5% of the keys, so that compaction also runs. The other writes add new keys.
   */
  async checkpoints(): Promise<{ readonly text: string; readonly last: ProbeReport }> {
    const random = new SystemRandom();
    let added = keys;
    const name = (at: number): string =>
      `session:${at % 10 === 0 ? added++ : 10 + random.below(Math.ceil(keys / 20))}`;
    const writeUntil = async (isDone: (report: ProbeReport) => boolean): Promise<ProbeReport> => {
      for (;;) {
        for (let batch = 0; batch < 10; batch++) {
          await this.#node.send(times(500, (at) => ['SET', name(at), value, 'EX', String(monthSeconds)]));
        }
        const report = await this.#report('writes');
        if (!report.isCheckpointing && isDone(report)) return report;
      }
    };
    const before = await this.#report('between');
    const full = await writeUntil(({ checkpointBytes }) => checkpointBytes > before.checkpointBytes);
    const size = full.checkpointBytes - before.checkpointBytes;
    const dueBytes = Math.max(1.08 * size, 0.95 * storageLimits.checkpointAfterBytesDefault);
    const last = await writeUntil(({ logBytes }) => logBytes - full.logBytesAtCheckpoint >= dueBytes);
    const written = last.checkpointBytes - before.checkpointBytes;
    const logBytes = last.logBytesAtCheckpoint - before.logBytesAtCheckpoint;
    const { compactions } = await this.#node.json<{ compactions: number }>('/debug/persist');
    return {
      text: `${round(written / logBytes, 2)} (${megabytes(written)} ÷ ${megabytes(logBytes)}); ${compactions} compactions`,
      last,
    };
  }

  get stalls(): string {
    const each = [...this.#stalls].map(
      ([phase, { cpuMs, wallMs }]) => `${phase} ${round(cpuMs, 0)} (${round(wallMs, 0)})`,
    );
    return `ms of CPU (of wall time): ${each.join(', ')}`;
  }
}

async function measure(folder: string, port: number): Promise<void> {
  const say = (row: string, text: string): void => console.log(`${row.padEnd(24)}${text}`);
  const start = async (): Promise<{ node: ProbedNode; took: string; report: ProbeReport }> => {
    const [beganMs, node] = [performance.now(), new ProbedNode(folder, port)];
    await node.ready();
    const [ms, report] = [performance.now() - beganMs, await node.report()];
    return { node, report, took: `${round(ms / 1_000, 1)} s (${round(report.cpuMs / 1_000, 1)} s of CPU)` };
  };
  // The first start is not measured, because the node must fill the compile cache and reach the latest compatibility level.
  const first = await start();
  while ((await first.node.json<{ level: number }>('/cluster')).level < latestLevel) await sleep(100);
  await first.node.stop('SIGTERM');
  const empty = await start();
  await empty.node.stop('SIGTERM');
  await fill(join(folder, 'n1'));

  const { node, took, report } = await start();
  const perKey = ({ residentBytes }: ProbeReport, count: number): number =>
    round((residentBytes - empty.report.residentBytes) / count, 1);
  say('start', `${keys} keys: ${took}`);
  say(
    'memory',
    `${perKey(report, keys)} B a key, beyond ${megabytes(empty.report.residentBytes)} of an empty node`,
  );
  const rows = new Rows(node);
  say('listing cart/', await rows.listing());
  say('INFO', await rows.info());
  say('expiry', await rows.expiry());
  say('idle', await rows.idle());
  const { text, last } = await rows.checkpoints();
  say('checkpoint ÷ log', text);
  const held = (await node.json<{ keys: number }>('/debug/persist')).keys;
  say('memory under writes', `${perKey(last, held)} B a key, with all buffers and caches; ${held} keys`);
  say('longest stall', rows.stalls);
  await node.stop('SIGKILL');
  const restarted = await start();
  say(
    'restart after a crash',
    `${restarted.took}, replaying ${megabytes(last.logBytes - last.logBytesAtCheckpoint)}`,
  );
  await restarted.node.stop('SIGKILL');
}

const folder = await mkdtemp(join(tmpdir(), 'mini-dynamo-many-keys-'));
try {
  const [port = 0] = await findFreePorts(1);
  const nodes = [{ id: 'n1', addr: `127.0.0.1:${port}` }];
  const settings = { n: 1, r: 1, w: 1, scrubDays: 0, timing: { floorMs, floorLagMs: 5_000 } };
  await writeFile(join(folder, 'nodes.json'), JSON.stringify({ nodes, ...settings }));
  await measure(folder, port);
} finally {
  await rm(folder, { recursive: true, force: true, maxRetries: 5 });
}
