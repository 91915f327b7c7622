/**
 * Measures the client library beside that of another version, and beside ioredis, on three nodes from `init` (TLS, users).
 *
 * The clients take turns at 1,000 keys of 100 bytes, after a round of warm-up. Then a new process makes each burst of concurrent puts.
 *
 *   node benchmark/client-rates.ts 79c085c05 [--rounds 5] [--burst 10000]
 */

import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { mkdtemp, readFile, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setDefaultCACertificates } from 'node:tls';
import { pathToFileURL } from 'node:url';
import { parseArgs } from 'node:util';

import { Redis } from 'ioredis';

import { connect, type Client, type KeyOutcome } from '../src/client/client.ts';
import { mainPath } from '../src/program/process-flags.ts';
import { findFreePorts } from '../src/server/local-cluster/free-ports.ts';
import { ProcessRegistry, startServer, type RunningServer } from '../test/support/servers/server-process.ts';
import { describeCpus } from '../test/support/figures/machine.ts';
import { installVersion } from './suite/other-version.ts';
import { readCpuSeconds } from './suite/process-stats.ts';
import { computeSpread } from '../test/support/figures/spread.ts';

const loadNames = ['put', 'get', 'putMany', 'getMany'] as const;
type Loads = Record<(typeof loadNames)[number], () => Promise<unknown>>;

const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: { rounds: { type: 'string', default: '5' }, burst: { type: 'string', default: '10000' } },
});
const keys = Array.from({ length: 1_000 }, (_, index) => `item/${index}`);
const value = 'x'.repeat(100);

if (positionals[0] === undefined) {
  console.error(
    'node benchmark/client-rates.ts <commit, or a folder with an installed checkout> [--rounds 5] [--burst 10000]',
  );
  process.exit(2);
}
const folder = await mkdtemp(join(tmpdir(), 'mini-dynamo-client-'));
const caPath = join(folder, 'cluster/ca.crt');
const registry = new ProcessRegistry();
try {
  const otherUrl = new URL('../client/client.ts', pathToFileURL(installVersion(positionals[0], folder)));
  const other = (await import(otherUrl.href)) as { connect: typeof connect };
  const { urls, pids } = await registry.start(startNodes);
  const password = (await readFile(join(folder, 'cluster/app.token'), 'utf8')).trim();
  const addresses = urls.map(({ host }) => `https://app:${encodeURIComponent(password)}@${host}`);
  const redis = new Redis({
    host: '127.0.0.1',
    port: Number(urls[0]?.port),
    tls: {},
    username: 'app',
    password,
  });
  const { cpu, cores } = describeCpus();
  console.log(`${cores} cores of ${cpu}; put and get have 32 calls in flight`);
  const clients = {
    this: clientLoads(connect(addresses)),
    other: clientLoads(other.connect(addresses)),
    ioredis: redisLoads(redis),
  };
  await printRates(clients, pids).finally(() => redis.disconnect());
  const burst = Number(values.burst);
  for (const size of [
    [burst / 10, 10_000],
    [burst, 10_000],
    [burst, 60_000],
  ]) {
    execFileSync(
      process.execPath,
      [join(import.meta.dirname, 'client-burst.ts'), ...size.map(String), ...addresses],
      {
        stdio: 'inherit',
        env: { ...process.env, NODE_EXTRA_CA_CERTS: caPath },
      },
    );
  }
} finally {
  await registry.stop();
  await rm(folder, { recursive: true, force: true });
}

async function startNodes(): Promise<RunningServer> {
  const urls = (await findFreePorts(3)).map((port) => new URL(`https://127.0.0.1:${port}`));
  execFileSync(
    process.execPath,
    [mainPath(), 'init', 'cluster', ...urls.map(({ host }, index) => `n${index}=${host}`)],
    { cwd: folder },
  );
  setDefaultCACertificates([await readFile(caPath, 'utf8')]);
  const isReady = (url: URL): Promise<boolean> =>
    fetch(new URL('/ready', url)).then(
      ({ ok }) => ok,
      () => false,
    );
  return await startServer({
    urls,
    program: process.execPath,
    processes: urls.map((_, index) => [
      mainPath(),
      'serve',
      `--id=n${index}`,
      `--config=${folder}/cluster/n${index}/nodes.json`,
      '--data-dir=data',
    ]),
    isReady: async () => (await Promise.all(urls.map(isReady))).every(Boolean),
    hint: 'are its ports still free?',
  });
}

function clientLoads(db: Client): Loads {
  const check = (outcomes: readonly KeyOutcome<unknown, unknown>[]): void => {
    for (const { result, error } of outcomes)
      assert.ok(result !== undefined, error?.message ?? 'a key is missing');
  };
  return {
    put: () => callForEachKey((key) => db.put(key, value)),
    get: () => callForEachKey((key) => db.get(key)),
    putMany: () => db.putMany(keys.map((key) => [key, value])).then(check),
    getMany: () => db.getMany(keys).then(check),
  };
}

function redisLoads(redis: Redis): Loads {
  const runPipeline = async (commands: string[][]): Promise<void> => {
    for (const [error] of (await redis.pipeline(commands).exec()) ?? []) assert.ifError(error);
  };
  return {
    put: () => callForEachKey((key) => redis.set(key, value)),
    get: () => callForEachKey((key) => redis.get(key)),
    putMany: () => runPipeline(keys.map((key) => ['set', key, value])),
    getMany: () => runPipeline(keys.map((key) => ['get', key])),
  };
}

async function callForEachKey(call: (key: string) => Promise<unknown>): Promise<void> {
  const remainingKeys = keys.values();
  await Promise.all(
    Array.from({ length: 32 }, async () => {
      for (const key of remainingKeys) await call(key);
    }),
  );
}

async function printRates(clients: Readonly<Record<string, Loads>>, pids: readonly number[]): Promise<void> {
  const readClocksMs = (): number[] => {
    const { user, system } = process.cpuUsage();
    return [performance.now(), (user + system) / 1_000, 1_000 * (readCpuSeconds(pids) ?? NaN)];
  };
  const rows = loadNames.flatMap((load) =>
    Object.entries(clients).map(([client, loads]) => ({
      load,
      client,
      run: loads[load],
      samples: [] as number[][],
    })),
  );
  for (let round = 0; round <= Number(values.rounds); round++) {
    for (const { run, samples } of round % 2 === 0 ? rows : rows.toReversed()) {
      const before = readClocksMs();
      await run();
      if (round > 0) samples.push(readClocksMs().map((ms, index) => Math.round(ms - (before[index] ?? 0))));
    }
  }
  console.log("load | client | ms per 1,000 keys | client's CPU, µs per key | nodes' CPU, µs per key");
  for (const { load, client, samples } of rows) {
    const spreads = [0, 1, 2].map((index) => computeSpread(samples.map((sample) => sample[index] ?? 0)));
    console.log(
      [load, client, ...spreads.map((each) => `${each?.median} (${each?.min} to ${each?.max})`)].join(' | '),
    );
  }
}
