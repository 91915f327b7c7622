/**
 * One case of the failover table (`failover-table.ts`): all applications use one cluster at once, and its master fails.
 *
 * The master is always the first machine, which is also the first sentinel in every client's list. That is the worst case, since a client
 * then has to time out twice. The fault lasts until all applications have recovered. The machine then rejoins, and every acknowledged write
 * is read back. The case runs in a network namespace of its own, and exchanges JSON files with its caller.
 */

import { execFileSync } from 'node:child_process';
import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';

import { waitUntil } from '../../src/program/wait-until.ts';
import {
  exitWithParent,
  isInNetworkNamespace,
  runInNetworkNamespace,
} from '../e2e/faults/network-namespace.ts';
import { waitTimeoutMs } from '../e2e/wait-timeout.ts';
import { injectors, losesQuorum, proxyRiseMs, type Fault, type Repair } from './faults.ts';
import type { InstalledApplication } from './install.ts';
import { isLoad, runLoad, type LoadResult } from './proxy-loads.ts';
import { hostOf, initialize, machines, ports, repository, type System } from './servers.ts';
import { Program, Site, victim } from './site.ts';

export interface Case {
  readonly system: System;
  readonly fault: Fault;
  readonly applications: readonly InstalledApplication[];
  /** The fault lasts at least this long, so that an application that stalls again after its first success is noticed. */
  readonly faultMsMin: number;
  /** The fault ends after this time, even if an application has not recovered. */
  readonly faultMsMax: number;
  /** Set if both times count from the failover. A partitioned Redis master keeps serving, so its clients do not show when that is. */
  readonly awaitsFailover?: true;
  /** The pause between the writes of the ioredis application; 200 ms by default. */
  readonly writePauseMs?: number;
}

export interface Outcome {
  readonly name: string;
  /** The longest time without an acknowledged write, and without a message. The latter is absent if the application has no subscriber. */
  readonly commandGapMs: number;
  readonly messageGapMs?: number;
  readonly acknowledged: number;
  readonly lost: number;
  /** How often it has had to restart its worker. */
  readonly restarts: number;
  /** With one URL: its lost connections, and the nodes that the proxy has marked down, after the repair or while no node fails. */
  readonly disruptions?: number;
  /** How the clients of the case's load have fared, if it has one. */
  readonly load?: LoadResult;
  /** Why the application has not recovered by itself; absent if it has. */
  readonly failure?: string;
  /** The end of its other output. */
  readonly log: string;
}

export async function runCase(given: Case): Promise<readonly Outcome[]> {
  const folder = await mkdtemp(join(tmpdir(), 'mini-dynamo-clients-'));
  try {
    await writeFile(join(folder, 'case.json'), JSON.stringify(given));
    const code = await runInNetworkNamespace([import.meta.filename, folder]);
    if (code !== 0) throw new Error(`the case "${given.fault}" of ${given.system} has exited with ${code}`);
    return JSON.parse(await readFile(join(folder, 'outcomes.json'), 'utf8')) as Outcome[];
  } finally {
    await rm(folder, { recursive: true, force: true, maxRetries: 5 });
  }
}

/** A running application, and what it has reported. */
class Observed {
  readonly application: InstalledApplication;
  readonly program: Program;
  /** The wall-clock times at which each write began and was acknowledged, and at which messages arrived. */
  readonly writes: { readonly beganMs: number; readonly atMs: number }[] = [];
  readonly messages: number[] = [];
  readonly disconnects: number[] = [];
  restarts = 0;
  failure: string | undefined;

  constructor(application: InstalledApplication, folder: string) {
    this.application = application;
    this.program = new Program(application.command, folder, (line) => {
      if (line === 'restarted') return ++this.restarts > 0;
      if (line === 'disconnected') return this.disconnects.push(Date.now()) > 0;
      if (line === 'heard') return this.messages.push(Date.now()) > 0;
      return (
        /^wrote \d+$/.test(line) && this.writes.push({ beganMs: Number(line.slice(6)), atMs: Date.now() }) > 0
      );
    });
  }

  /** What keeps the application from counting as working since `sinceMs`; undefined if nothing does. */
  problemSince(sinceMs: number): string | undefined {
    if (this.program.hasExited) return 'it has exited';
    if (this.writes.filter(({ beganMs }) => beganMs > sinceMs).length < 5) return 'its commands stall';
    const isDeaf = this.application.subscribes && this.messages.filter((atMs) => atMs > sinceMs).length < 5;
    return isDeaf ? 'its subscriber is silent' : undefined;
  }
}

async function runInFolder(given: Case, folder: string): Promise<readonly Outcome[]> {
  const password = initialize(folder);
  const ca = join(folder, 'ca.crt');
  Object.assign(process.env, {
    REDIS_PASSWORD: password,
    REDIS_URL: `redis://app:${password}@127.0.0.1:${ports.proxy}`,
    LOSES_QUORUM: String(losesQuorum(given.fault)),
    WRITE_PAUSE_MS: String(given.writePauseMs ?? 200),
    MINI_DYNAMO_CA: ca,
    NODE_EXTRA_CA_CERTS: ca,
    PATH: `${process.env['PATH'] ?? ''}:/usr/sbin:/sbin`,
  });
  const site = new Site(given.system, folder, password, await readFile(ca, 'utf8'));
  for (const machine of machines) site.start(machine);
  await site.settled();
  site.publish('news');
  if (given.applications.some(({ language }) => language === 'java')) {
    const store = ['-keystore', 'ca.p12', '-storepass', 'changeit'];
    execFileSync('keytool', ['-importcert', '-noprompt', '-file', 'ca.crt', ...store], {
      cwd: folder,
      stdio: 'pipe',
    });
  }
  const all = given.applications
    .filter(({ proxy, isClusterMode }) => proxy === undefined && !isClusterMode)
    .map((application) => new Observed(application, folder));
  const allWork = async (when: string, withinMs: number): Promise<void> => {
    const sinceMs = Date.now();
    const isDone = ({ failure, program }: Observed): boolean => failure !== undefined || program.hasExited;
    await waitUntil(
      () => Promise.resolve(all.every((each) => isDone(each) || each.problemSince(sinceMs) === undefined)),
      { timeoutMs: withinMs },
    );
    for (const each of all) {
      const problem = each.problemSince(sinceMs);
      if (problem === undefined || each.failure !== undefined) continue;
      each.failure = `${problem} ${when}`;
      console.error(`${each.application.name}: ${each.failure}\n${each.program.log}`);
    }
  };
  await allWork('before the fault', waitTimeoutMs);
  // On a busy machine, the start of the applications can delay heartbeats enough to move the master, and to leave connections on any node.
  // A forced failover closes the connections of the former master, so one round through the nodes gathers them all on the first.
  for (
    let count = 1, master = '';
    given.system === 'mini-dynamo' && (count <= machines.length || master !== hostOf(victim));
    count++
  ) {
    master = await site.failOver();
    await allWork('after SENTINEL FAILOVER', waitTimeoutMs);
  }
  const proxied = given.applications.filter(({ proxy }) => proxy !== undefined);
  if (proxied.some(({ proxy }) => proxy === 'pass-through'))
    await startHaproxy(join(repository, 'deploy', 'haproxy.cfg'));
  const markdowns: number[] = [];
  const startProxy = async (port: number): Promise<void> => {
    const [config, path] = [await readFile(join(folder, 'proxy.cfg'), 'utf8'), join(folder, `${port}.cfg`)];
    await writeFile(path, config.replaceAll(`:${ports.proxy}`, `:${port}`));
    await startHaproxy(path, markdowns);
  };
  if (proxied.some(({ proxy }) => proxy === 'one URL')) await startProxy(ports.proxy);
  const clustered = given.applications.filter(({ isClusterMode }) => isClusterMode);
  const tag = clustered.length > 0 ? await site.findVictimTag() : '';
  process.env['VICTIM_TAG'] = tag;
  if (clustered.length > 0) site.publish(tag);
  all.push(...[...proxied, ...clustered].map((application) => new Observed(application, folder)));
  await allWork('before the fault', waitTimeoutMs);

  const faultAtMs = Date.now();
  const { repair, load } = await inject(given.fault, site, startProxy);
  if (given.awaitsFailover) await site.failedOver();
  if (losesQuorum(given.fault)) await sleep(given.faultMsMin);
  else {
    await Promise.all([allWork('during the fault', given.faultMsMax), sleep(given.faultMsMin)]);
    await allWork('during the fault', given.faultMsMax);
  }
  // If no node has failed, nobody may be disconnected during the case either.
  const calmFromMs = repair === undefined ? faultAtMs : Date.now();
  await repair?.();
  const master = await site.settled();
  if (proxied.length > 0) await sleep(proxyRiseMs);
  await allWork('after the repair', given.faultMsMax);
  const endMs = Date.now();
  const outcomes = await Promise.all(
    all.map((each) =>
      outcomeOf(each, { faultAtMs, calmFromMs, endMs, markdowns }, (key) =>
        site.call(master, ports.client, 'SMEMBERS', each.application.isClusterMode ? tag + key : key),
      ),
    ),
  );
  return outcomes.map((outcome) => ({ ...outcome, ...(load && { load }) }));
}

/** Starts a fault, or runs a load to its end. There is no repair if no node has failed. */
async function inject(
  fault: Fault,
  site: Site,
  startProxy: (port: number) => Promise<void>,
): Promise<{ readonly repair: Repair | undefined; readonly load?: LoadResult }> {
  if (!isLoad(fault)) return { repair: await injectors[fault](site) };
  let repair: Repair | undefined;
  const freeze = async (): Promise<void> => {
    repair = await injectors.freeze(site);
  };
  const load = await runLoad[fault]({ freeze, startProxy });
  return { repair, load };
}

/** Starts HAProxy, and adds to `markdowns` the times at which it marks a node down. Throws if it refuses the configuration. */
async function startHaproxy(configPath: string, markdowns: number[] = []): Promise<void> {
  const haproxy = new Program(
    ['haproxy', '-db', '-n', '4000', '-f', configPath],
    '/',
    (line) => /Server mini-dynamo\/\S+ is DOWN/.test(line) && markdowns.push(Date.now()) > 0,
  );
  await sleep(1_000);
  if (haproxy.hasExited) throw new Error(haproxy.log);
}

async function outcomeOf(
  { application, program, writes, messages, disconnects, restarts, failure }: Observed,
  {
    faultAtMs,
    calmFromMs,
    endMs,
    markdowns,
  }: Readonly<Record<'faultAtMs' | 'calmFromMs' | 'endMs', number>> & {
    readonly markdowns: readonly number[];
  },
  membersOf: (key: string) => Promise<unknown>,
): Promise<Outcome> {
  const { name, key = name, subscribes } = application;
  const acknowledged = writes.map(({ beganMs }) => String(beganMs));
  let members: unknown;
  if (
    !(await waitUntil(async () => Array.isArray((members = await membersOf(key))), {
      timeoutMs: waitTimeoutMs,
    }))
  )
    throw new Error(String(members));
  const stored = new Set(members as string[]);
  const longestGapMs = (times: readonly number[]): number => {
    const marks = [faultAtMs, ...times.filter((atMs) => atMs > faultAtMs && atMs < endMs), endMs];
    return Math.max(...marks.map((atMs, index) => atMs - (marks[index - 1] ?? atMs)));
  };
  return {
    name,
    commandGapMs: longestGapMs(writes.map(({ atMs }) => atMs)),
    ...(subscribes && { messageGapMs: longestGapMs(messages) }),
    restarts,
    ...(application.proxy === 'one URL' && {
      disruptions: [...disconnects, ...markdowns].filter((atMs) => atMs > calmFromMs).length,
    }),
    acknowledged: acknowledged.length,
    lost: acknowledged.filter((time) => !stored.has(time)).length,
    ...(failure !== undefined && { failure }),
    log: program.log,
  };
}

const [, entry, folder] = process.argv;
if (isInNetworkNamespace() && entry === import.meta.filename && folder !== undefined) {
  exitWithParent();
  const given = JSON.parse(await readFile(join(folder, 'case.json'), 'utf8')) as Case;
  await writeFile(
    join(folder, 'outcomes.json'),
    JSON.stringify(await runInFolder(given, join(folder, 'shop'))),
  );
  // The servers and the applications exit when their namespace is destroyed.
  process.exit(0);
}
