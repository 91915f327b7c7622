/**
 * Runs one scenario against a new, empty server. The server and the application share a network namespace that has only a loopback
 * interface, so the application reaches nothing else, and all processes exit with the run.
 */

import assert from 'node:assert/strict';
import { execFile, execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { delimiter, dirname, join } from 'node:path';
import { createInterface } from 'node:readline';
import { setTimeout as sleep } from 'node:timers/promises';
import { isDeepStrictEqual, promisify } from 'node:util';

import { Redis } from 'ioredis';

import { startRedis } from '../support/servers/redis-process.ts';
import { computeSpread } from '../support/figures/spread.ts';
import defaultSettings from '../../nodes.json' with { type: 'json' };
import { pinnedRedisFolder } from '../../scripts/test/environment.mjs';
import { callRouteOrUndefined } from '../../src/program/api-client/typed-request.ts';
import { waitUntil } from '../../src/program/wait-until.ts';
import { TemporaryCluster } from '../../src/testing/temporary-cluster.ts';
import type { CommandLine } from '../clients/install.ts';
import { exitWithParent, runInNetworkNamespace } from '../e2e/faults/network-namespace.ts';
import { mainPath } from '../e2e/run-command.ts';
import { waitTimeoutMs } from '../e2e/wait-timeout.ts';

export interface Run {
  readonly command: CommandLine;
  /**
   * The application connects to n1 of three nodes, and its workers to all of them. With `node killed`, nothing connects to n3, which is killed
   * shortly after the first result. With `advised`, the command that `status` prints is run during the scenario's warm-up.
   */
  readonly server: 'redis' | 'cluster' | 'node killed' | 'advised';
  /** Whether the application and all its workers connect to the node that Sentinel names as the master. */
  readonly usesSentinel?: boolean;
  /** The `mini-dynamo` program; by default that of this checkout. */
  readonly program?: string | undefined;
  /** Key groups to add to those of the default `nodes.json`. */
  readonly groups?: readonly string[];
  /** How often to repeat the scenario on the emptied server. The first run then only warms the server up, and is not timed. */
  readonly repetitions?: number;
  /** Whether to lengthen the timeouts of nodes and clients, so that the results do not depend on the machine's load. */
  readonly hasLongTimeouts?: boolean;
  /** Whether to print each result as it arrives, with the duration of its step. */
  readonly isVerbose?: boolean;
}

export interface Outcome {
  readonly results: readonly string[];
  /** Whether the scenario exited without an error. */
  readonly isComplete: boolean;
  /** The time from the first result to the last; with repetitions, their median. */
  readonly durationMs: number;
  /** The end of the scenario's other output. */
  readonly log: string;
  /** The key groups that `status` has proposed. */
  readonly addedGroups: readonly string[];
}

interface Server {
  readonly ports: readonly number[];
  /** Filled by `followAdvice`. */
  readonly addedGroups?: readonly string[];
  followAdvice?(): Promise<void>;
  injectFault?(): Promise<void>;
}

const workerCount = 8;
const adviceTimeoutMs = 30_000;
/** About as long as it takes to get the advice and follow it, so that nodes are equally warm with and without a group. */
const warmUpMs = 15_000;
/** Long enough for requests to be in flight. */
const faultDelayMs = 300;
const longTiming = { requestTimeoutMs: 30_000, peerDownAfterMs: 10_000 };
/** The default of redis-py. That of rspamd, one second, is too short for a transaction of 4,000 keys. */
const clientTimeoutSeconds = 5;
const logCharactersMax = 4_000;

export async function runScenario(run: Run): Promise<Outcome> {
  const folder = mkdtempSync(join(tmpdir(), 'mini-dynamo-application-'));
  try {
    const code = await runInNetworkNamespace([import.meta.filename, folder, JSON.stringify(run)]);
    assert.equal(code, 0, 'the scenario was interrupted, or its server did not start');
    return JSON.parse(readFileSync(join(folder, 'outcome.json'), 'utf8')) as Outcome;
  } finally {
    rmSync(folder, { recursive: true, force: true });
  }
}

async function startServer(run: Run): Promise<Server> {
  const { server, program = mainPath, groups = [], hasLongTimeouts } = run;
  if (server === 'redis') {
    const { urls } = await startRedis(join(pinnedRedisFolder, 'redis-server'), [
      '--appendonly',
      'yes',
      '--appendfsync',
      'always',
    ]);
    return { ports: [Number(urls[0]?.port)] };
  }
  const cluster = await TemporaryCluster.create({
    nodes: 3,
    settings: {
      groups: [...defaultSettings.groups, ...groups],
      redisFlush: true,
      ...(hasLongTimeouts === true && { timing: longTiming }),
    },
  });
  const { configPath, dataRoot } = cluster.local;
  execFileSync(process.execPath, [program, 'up', '--config', configPath, '--data-dir', dataRoot]);
  // A new cluster gets its id once it has reached its compatibility level.
  for (const { address } of cluster.nodes) {
    const hasId = async (): Promise<boolean> =>
      typeof (await callRouteOrUndefined(address, 'GET /cluster'))?.cluster_id === 'string';
    assert.ok(await waitUntil(hasId, { timeoutMs: waitTimeoutMs }));
  }
  const addedGroups: string[] = [];
  const ports = cluster.nodes.slice(0, server === 'node killed' ? 2 : 3).map(({ address }) => address.port);
  return {
    ports: run.usesSentinel === true ? [await findMasterPort(cluster)] : ports,
    ...(server === 'advised' && {
      addedGroups,
      followAdvice: async () => void addedGroups.push(...(await followAdvice(run, cluster))),
    }),
    ...(server === 'node killed' && { injectFault: () => cluster.kill('n3') }),
  };
}

async function findMasterPort({ nodes }: TemporaryCluster): Promise<number> {
  const client = new Redis({ sentinels: nodes.map(({ address }) => address), name: 'mymaster' });
  try {
    await client.ping();
    return client.stream.remotePort ?? assert.fail();
  } finally {
    client.disconnect();
  }
}

/** Pastes the command that `status` prints into a shell, and waits until the existing keys are in their group. Returns the new groups. */
async function followAdvice(
  { program = mainPath, hasLongTimeouts, isVerbose }: Run,
  cluster: TemporaryCluster,
): Promise<readonly string[]> {
  const startMs = performance.now();
  const timeoutMs = hasLongTimeouts === true ? waitTimeoutMs : adviceTimeoutMs;
  const run = promisify(execFile);
  // Under npm, `status` would suggest `npx`, which does not find this checkout from a temporary folder.
  const env = {
    ...process.env,
    npm_command: undefined,
    PATH: [dirname(process.execPath), process.env['PATH']].join(delimiter),
  };
  const { address } = cluster.node('n1');
  const isProposed = async (): Promise<boolean> =>
    (await callRouteOrUndefined(address, 'GET /debug/traffic'))?.findings.some(({ groups }) => groups) ===
    true;
  assert.ok(await waitUntil(isProposed, { timeoutMs, intervalMs: 1_000 }), 'no key group was proposed');
  const proposedAfterMs = performance.now() - startMs;
  const statusArgs = [program, 'status', '--config', cluster.local.configPath];
  let stdout = '';
  // A busy node may miss the deadline for its report.
  const isPrinted = async (): Promise<boolean> => {
    ({ stdout } = await run(process.execPath, statusArgs, { env }));
    return stdout.includes(' settings --groups ');
  };
  await waitUntil(isPrinted, { timeoutMs, intervalMs: 1_000 });
  const command = /run: (.* settings --groups .*)/.exec(stdout)?.[1] ?? assert.fail(stdout);
  if (isVerbose === true) printStep(proposedAfterMs, command);
  await run('sh', ['-c', command], { env });
  const isMigrated = async (): Promise<boolean> =>
    (await callRouteOrUndefined(address, 'GET /cluster'))?.groups_taking_in.length === 0;
  assert.ok(await waitUntil(isMigrated, { timeoutMs: waitTimeoutMs, intervalMs: 1_000 }));
  const groups = /--groups '([^']*)'/.exec(command)?.[1] ?? assert.fail(command);
  return groups.split(',').filter((group) => !defaultSettings.groups.includes(group));
}

async function warmUp(run: Run, server: Server): Promise<void> {
  const hasTimedNodes = run.server === 'cluster' || run.server === 'advised';
  await Promise.all([server.followAdvice?.(), sleep(hasTimedNodes ? warmUpMs : 0)]);
}

function printStep(durationMs: number, text: string): void {
  console.error(`${durationMs.toFixed(0).padStart(7)} ms  ${text}`);
}

/** Resolves to the first outcome that is incomplete or differs from the first run's, if there is one. */
async function observeRepeatedly(run: Run, server: Server): Promise<Outcome> {
  const { repetitions = 0 } = run;
  const first = await observe(run, server, () => warmUp(run, server));
  if (!first.isComplete || repetitions === 0) return first;
  const durationsMs: number[] = [];
  while (durationsMs.length < repetitions) {
    const client = new Redis(server.ports[0] ?? assert.fail());
    await client.flushall().finally(() => client.disconnect());
    const outcome = await observe(run, server, () => Promise.resolve());
    if (!outcome.isComplete || !isDeepStrictEqual(outcome.results, first.results)) return outcome;
    durationsMs.push(outcome.durationMs);
  }
  return { ...first, durationMs: computeSpread(durationsMs)?.median ?? assert.fail() };
}

/** Runs the scenario once. One that announces a warm-up (node/fleet.ts) keeps up its load until `whileWarmingUp` resolves. */
async function observe(run: Run, server: Server, whileWarmingUp: () => Promise<void>): Promise<Outcome> {
  const {
    command: [program, ...args],
    hasLongTimeouts,
    isVerbose,
  } = run;
  const { ports } = server;
  const workerPorts = Array.from({ length: workerCount }, (_, index) => ports[index % ports.length]);
  const timeoutSeconds = hasLongTimeouts === true ? waitTimeoutMs / 1_000 : clientTimeoutSeconds;
  const child = spawn(program, [...args, ...[ports[0], timeoutSeconds, ...workerPorts].map(String)], {
    cwd: mkdtempSync('run-'),
    timeout: 3 * waitTimeoutMs,
    killSignal: 'SIGKILL',
  });
  const results: string[] = [];
  const timesMs: number[] = [];
  let log = '';
  for (const input of [child.stdout, child.stderr]) {
    createInterface({ input }).on('line', (line) => {
      if (line === 'warming up') return void whileWarmingUp().then(() => child.stdin.end());
      const [, result] = /^result (.*)/.exec(line) ?? [];
      if (result === undefined) {
        log = `${log}${line.slice(0, logCharactersMax / 10)}\n`.slice(-logCharactersMax);
        return;
      }
      if (results.length === 0) setTimeout(() => void server.injectFault?.(), faultDelayMs);
      results.push(result);
      const nowMs = performance.now();
      if (isVerbose === true) printStep(nowMs - (timesMs.at(-1) ?? nowMs), result);
      timesMs.push(nowMs);
    });
  }
  await once(child, 'close');
  return {
    results,
    isComplete: child.exitCode === 0,
    durationMs: (timesMs.at(-1) ?? 0) - (timesMs[0] ?? 0),
    log,
    addedGroups: server.addedGroups ?? [],
  };
}

if (import.meta.main) {
  exitWithParent();
  const [folder = '', json = ''] = process.argv.slice(2);
  const run = JSON.parse(json) as Run;
  process.chdir(folder);
  process.env['TMPDIR'] = folder;
  execFileSync('ip', ['link', 'set', 'lo', 'up']);
  writeFileSync('outcome.json', JSON.stringify(await observeRepeatedly(run, await startServer(run))));
  process.exit(0);
}
