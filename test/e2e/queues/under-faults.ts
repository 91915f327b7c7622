/**
 * Tests unmodified queue libraries while nodes are killed, paused and partitioned. With no arguments, it tests all the npm libraries.
 *
 *   node test/e2e/queues/under-faults.ts bullmq bull        one after the other; without names all from npm
 *   node test/e2e/queues/under-faults.ts --python venv/bin/python celery rq
 *
 * Each of three nodes has a worker process, and jobs are added continuously through all nodes. Every added job must be processed. No job
 * may start again after its worker has seen it complete. No job may wait longer than the library's timeouts plus the duration of a fault.
 * For pub/sub, no message may be delivered twice, and every message sent while all nodes are healthy must reach every subscriber.
 */

import { spawn, type ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { text } from 'node:stream/consumers';
import { setTimeout as sleep } from 'node:timers/promises';
import { parseArgs } from 'node:util';

import { openLocalCluster, findProcesses } from '../../../src/server/local-cluster/local-cluster.ts';
import { startCluster, type TestCluster } from '../../../src/testing/test-cluster.ts';
import { waitUntil } from '../../../src/program/wait-until.ts';

const { values: options, positionals } = parseArgs({
  allowPositionals: true,
  options: {
    rate: { type: 'string', default: '20' },
    rounds: { type: 'string', default: '1' },
    python: { type: 'string', default: 'python3' },
  },
});
const inPython = new Set(['celery', 'rq']);
const ofMessages = new Set(['socket.io', 'graphql-redis-subscriptions']);
const names = positionals.length > 0 ? positionals : ['bullmq', 'bull', 'bee-queue', ...ofMessages];
const faultMs = 3_000;
/** The pause between two faults; clients reconnect during its first part. */
const restMs = 6_000;
const settledMs = 4_000;
/**
 * The longest a job may wait. It allows for two library timeouts, one fault, and a busy machine. `rq` reassigns a job only after a minute.
 */
const waitMsMaxOf = (name: string): number => (name === 'rq' ? 120_000 : 30_000);

/** The observed events of a job. Times are wall-clock milliseconds. */
interface Job {
  addedMs?: number;
  /** Whether the job was added again because the first attempt may have failed. If so, the library may legitimately run it twice. */
  isDoubtful?: boolean;
  /** Whether the job still had no result after the queue had drained. */
  wasMissed?: boolean;
  readonly began: { readonly worker: string; readonly ms: number }[];
  completedMs?: number;
  completedBy?: string;
}

class Run {
  readonly #library: string;
  readonly #cluster: TestCluster;
  readonly #children = new Set<ChildProcess>();
  readonly jobs: Job[] = [];
  /** The periods in which all nodes were healthy. */
  readonly quiet: { readonly fromMs: number; readonly toMs: number }[] = [];
  workersLost = 0;
  #isOver = false;

  constructor(library: string, cluster: TestCluster) {
    this.#library = library;
    this.#cluster = cluster;
  }

  #start(role: string, nodes: readonly string[]): ChildProcess {
    const ports = nodes.map((node) => new URL(this.#cluster.url(node)).port);
    const isPython = inPython.has(this.#library);
    const file = join(import.meta.dirname, isPython ? 'libraries.py' : 'libraries.ts');
    const program = isPython ? options.python : process.execPath;
    const stderr = process.env['VERBOSE'] === undefined ? 'ignore' : 'inherit';
    const child = spawn(program, [file, this.#library, role, ...ports], { stdio: ['pipe', 'pipe', stderr] });
    this.#children.add(child);
    child.on('exit', () => this.#children.delete(child));
    return child;
  }

  /** Starts a node's worker, and restarts it if it exits, as a process supervisor would. */
  #work(node: string): void {
    const child = this.#start('work', [node]);
    this.#listen(child, node);
    child.on('exit', () => {
      if (this.#isOver) return;
      this.workersLost++;
      this.#work(node);
    });
  }

  #listen(child: ChildProcess, worker: string, onFailed: (job: number) => void = () => {}): void {
    if (child.stdout === null) return;
    createInterface(child.stdout).on('line', (line) => {
      const [event, number, time] = line.split(' ');
      const [job, ms] = [this.jobs[Number(number)], Number(time)];
      if (job === undefined) return;
      if (event === 'added') job.addedMs ??= ms;
      else if (event === 'began') job.began.push({ worker, ms });
      else if (event === 'completed') {
        job.completedMs ??= ms;
        job.completedBy ??= worker;
      } else if (event === 'missed') job.isDoubtful = job.wasMissed = true;
      else if (event === 'failed') {
        job.isDoubtful = true;
        onFailed(Number(number));
      }
    });
  }

  async runWithFault(strike: () => Promise<void>): Promise<void> {
    for (const node of this.#cluster.nodes) this.#work(node);
    const adding = this.#start('add', this.#cluster.nodes);
    const add = (job: number): unknown => adding.stdin?.write(`${job}\n`);
    this.#listen(adding, 'add', (job) => void setTimeout(add, 500, job));
    // Pub/sub workers have to subscribe before the first message.
    await sleep(restMs);
    const timer = setInterval(() => add(this.jobs.push({ began: [] }) - 1), 1_000 / Number(options.rate));
    await strike();
    clearInterval(timer);
  }

  async isDone(): Promise<boolean> {
    if (ofMessages.has(this.#library)) return true;
    if (this.jobs.some((job) => job.addedMs === undefined || job.began.length === 0)) return false;
    return (await this.left()) === '';
  }

  /** Describes the unfinished jobs by state, such as `2 waiting`; empty if there are none. */
  async left(): Promise<string> {
    const child = this.#start('left', ['n1']);
    const answer = child.stdout === null ? '' : await text(child.stdout);
    if (answer === '') return 'some that nobody can count';
    const states = Object.entries(JSON.parse(answer) as Readonly<Record<string, number>>);
    return states.flatMap(([state, count]) => (count > 0 ? [`${count} ${state}`] : [])).join(', ');
  }

  async stop(): Promise<void> {
    this.#isOver = true;
    const ends = [...this.#children].map((child) => once(child, 'exit'));
    for (const child of this.#children) child.kill('SIGKILL');
    await Promise.all(ends);
  }
}

/** Injects the faults. In each round, every node is killed, paused and partitioned once. */
async function strike(cluster: TestCluster, run: Run): Promise<void> {
  const rest = async (): Promise<void> => {
    await sleep(settledMs);
    const fromMs = Date.now();
    await sleep(restMs - settledMs);
    run.quiet.push({ fromMs, toMs: Date.now() - 500 });
  };
  const faults = {
    killed: async (node: string) => {
      await cluster.kill(node);
      await sleep(faultMs);
      await cluster.start(node);
    },
    paused: async (node: string) => {
      const location = {
        config: join(cluster.folder, `nodes-${node}.json`),
        dataDir: join(cluster.folder, 'data'),
      };
      const local = await openLocalCluster(location);
      const member = local.settings.nodes.find(({ id }) => id === node);
      const processes = member === undefined ? [] : await findProcesses(local, member);
      for (const { pid } of processes) process.kill(pid, 'SIGSTOP');
      await sleep(faultMs);
      for (const { pid } of processes) process.kill(pid, 'SIGCONT');
    },
    'cut off': async (node: string) => {
      await cluster.partition([node]);
      await sleep(faultMs);
      await cluster.heal();
    },
  };
  await rest();
  for (let round = 0; round < Number(options.rounds); round++) {
    for (const node of cluster.nodes) {
      for (const [fault, hit] of Object.entries(faults)) {
        console.log(`  ${node} is ${fault}`);
        await hit(node);
        await rest();
      }
    }
  }
}

function judgeJobs({ jobs }: Run, left: string, waitMsMax: number): string[] {
  const problems = left === '' ? [] : [`not all jobs are done: ${left}`];
  // Long waits are listed last, because a busy machine causes many of them and they would hide other problems.
  const waits: string[] = [];
  for (const [number, job] of jobs.entries()) {
    const { addedMs, began, completedMs = Infinity, completedBy, isDoubtful = false } = job;
    const [first, ...others] = began.map(({ ms }) => ms).toSorted((one, other) => one - other);
    if (addedMs === undefined) problems.push(`job ${number} could not be added`);
    else if (first === undefined) problems.push(`job ${number} was never begun`);
    else if (first - addedMs > waitMsMax) waits.push(`job ${number} waited for ${first - addedMs} ms`);
    if (isDoubtful || !others.some((ms) => ms > completedMs)) continue;
    const times = began.map(({ worker, ms }) => `${worker} after ${ms - (addedMs ?? ms)} ms`).join(', ');
    problems.push(
      `job ${number} was done again: ${times}; completed by ${completedBy} after ${completedMs - (addedMs ?? 0)} ms`,
    );
  }
  return [...problems, ...waits];
}

function judgeMessages({ jobs, quiet }: Run, nodes: readonly string[]): string[] {
  return jobs.flatMap(({ addedMs = 0, began }, number) => {
    const isQuiet = quiet.some(({ fromMs, toMs }) => addedMs >= fromMs && addedMs <= toMs);
    return nodes.flatMap((node) => {
      const times = began.filter(({ worker }) => worker === node).length;
      return times > 1 || (isQuiet && times === 0)
        ? [`message ${number} came ${times} times to a subscriber at ${node}`]
        : [];
    });
  });
}

async function tryLibrary(name: string): Promise<void> {
  console.log(name);
  await using cluster = await startCluster({ settings: { groups: ['{}', 'bull:', 'rq:'] } });
  const run = new Run(name, cluster);
  try {
    await run.runWithFault(() => strike(cluster, run));
    const waitMsMax = waitMsMaxOf(name);
    await waitUntil(() => run.isDone(), { timeoutMs: 2 * waitMsMax, intervalMs: 1_000 });
    const problems = ofMessages.has(name)
      ? judgeMessages(run, cluster.nodes)
      : judgeJobs(run, await run.left(), waitMsMax);
    const waits = run.jobs.map(({ addedMs = 0, began: [first] }) => (first?.ms ?? addedMs) - addedMs);
    const again = run.jobs.filter(({ began }) => began.length > 1).length;
    const missed = run.jobs.filter(({ wasMissed }) => wasMissed === true).length;
    console.log(
      `  ${run.jobs.length} sent, ${ofMessages.has(name) ? '' : `${again} begun again, ${missed} added again, `}longest wait ${Math.max(...waits)} ms, ` +
        `${run.workersLost} workers ended: ${problems.length === 0 ? 'all is well' : `${problems.length} PROBLEMS`}`,
    );
    for (const problem of problems.slice(0, 10)) console.log(`  ${problem}`);
    if (problems.length > 0) process.exitCode = 1;
  } finally {
    await run.stop();
  }
}

for (const name of names) await tryLibrary(name);
