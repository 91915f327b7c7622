/**
 * Measures how long requests to key groups (keys that share a `{tag}`) stall when a node fails, and how long that node takes to catch up.
 *
 * The data is spread over four groups. Each client sends `INCR` and `GET` to one node. After an error or a one-second timeout, it retries
 * on the next node. A "gap" is the time from a request's first attempt to its reply.
 *
 *   node benchmark/group-faults.ts [--mb 400] [--value-bytes 4096] [--clients 24] [--fill-seconds 45]
 */

import { rm } from 'node:fs/promises';
import { setTimeout as sleep } from 'node:timers/promises';
import { parseArgs } from 'node:util';

import type { Redis } from 'ioredis';

import { ClusterAdminClient } from '../src/cli/options/cluster-admin-client.ts';
import { joinLocalNode } from '../src/server/local-cluster/join-local-node.ts';
import { findProcesses } from '../src/server/local-cluster/local-cluster.ts';
import { waitUntil } from '../src/program/wait-until.ts';
import { errorMessageOf } from '../src/core/errors.ts';
import { statsSchema } from '../src/frontends/http/monitoring/cluster-routes.ts';
import { recordLatency, createLatencyHistogram, computePercentiles } from './latencies.ts';
import { ProcessRegistry, fetchText } from './server-process.ts';
import { redisClient, startStore } from './suite/store-cluster.ts';

const { values } = parseArgs({
  options: {
    mb: { type: 'string', default: '400' },
    'value-bytes': { type: 'string', default: '4096' },
    clients: { type: 'string', default: '24' },
    'fill-seconds': { type: 'string', default: '45' },
  },
});
const mebibyte = 2 ** 20;
const value = 'v'.repeat(Number(values['value-bytes']));
/** The number of values per `MSET` when loading data. */
const valuesAtOnce = Math.max(1, Math.floor(mebibyte / 4 / value.length));
/** The number of values in each group, by tag. */
const groups = new Map([1, 2, 3, 4].map((number) => [`{group${number}}`, 0]));

const giveUpAfterMs = 1_000;
const faultMs = 5_000;
const healedWithinMs = 180_000;
const retryPauseMs = 20;

const started = new ProcessRegistry();
const { cluster } = await started.start(() => startStore(3));
/** The nodes that clients connect to. A node that joins later gets no clients. */
const homes = cluster.nodes;

/** Creates a client that never retries or reconnects. */
function clientOf(node: number): Redis {
  const { id } = homes[node % homes.length] ?? { id: 'n1' };
  return redisClient(cluster.node(id), {
    commandTimeout: giveUpAfterMs,
    connectTimeout: giveUpAfterMs,
    maxRetriesPerRequest: 0,
    enableReadyCheck: false,
    retryStrategy: () => null,
  });
}

/** A set of clients, each of which sends one request at a time until `end` is called. */
class Load {
  readonly #latencies = createLatencyHistogram();
  readonly #gapsMs = homes.map(() => 0);
  readonly #beganAtMs = performance.now();
  readonly #clients: readonly Promise<void>[];
  #requests = 0;
  /** The number of failures that made a client switch to the next node, by kind of error. */
  readonly #failures = new Map<string, number>();
  #isOver = false;

  constructor() {
    this.#clients = Array.from({ length: Number(values.clients) }, (_, index) => this.#work(index));
  }

  async #work(index: number): Promise<void> {
    const home = index % homes.length;
    let node = home;
    let client = clientOf(node);
    const names = [...groups.keys()];
    while (!this.#isOver) {
      const group = names[Math.floor(Math.random() * names.length)] ?? '';
      const isRead = Math.random() < 0.5;
      const beganAtMs = performance.now();
      for (;;) {
        try {
          if (isRead) await client.get(group + String(Math.floor(Math.random() * (groups.get(group) ?? 0))));
          else await client.incr(`${group}count${index}`);
          break;
        } catch (error) {
          client.disconnect();
          const message = errorMessageOf(error);
          const kind = /^[A-Z]+(?= )/.exec(message)?.[0] ?? message;
          this.#failures.set(kind, (this.#failures.get(kind) ?? 0) + 1);
          client = clientOf(++node);
          if (node - home > homes.length) await sleep(retryPauseMs);
        }
      }
      const tookMs = performance.now() - beganAtMs;
      this.#requests++;
      recordLatency(this.#latencies, tookMs);
      this.#gapsMs[home] = Math.max(this.#gapsMs[home] ?? 0, tookMs);
    }
    client.disconnect();
  }

  /** Stops the clients and summarises their results. `failed` is the id of the node that was killed or paused. */
  async end(failed?: string): Promise<string> {
    this.#isOver = true;
    await Promise.all(this.#clients);
    const seconds = (performance.now() - this.#beganAtMs) / 1_000;
    const { p50, p99 } = computePercentiles(this.#latencies);
    const gaps = homes.map(({ id }, node) => ({ id, ms: Math.round(this.#gapsMs[node] ?? 0) }));
    const longest = Math.max(...gaps.flatMap(({ id, ms }) => (id === failed ? [] : [ms])));
    const own = gaps.find(({ id }) => id === failed);
    return (
      `${Math.round(this.#requests / seconds)} requests/s, median ${Math.round(p50)} ms, p99 ${Math.round(p99)} ms, ` +
      `longest gap ${longest} ms${own === undefined ? '' : `, and ${own.ms} ms for clients of ${own.id}`}; ` +
      `tried again after: ${Array.from(this.#failures, ([kind, count]) => `${kind} ${count}`).join(', ') || 'nothing'}`
    );
  }
}

/** Adds values to all groups, and returns the number of MiB written within `limitMs`. */
async function write(mebibytes: number, limitMs: number): Promise<number> {
  const endMs = performance.now() + limitMs;
  const each = (mebibytes * mebibyte) / groups.size / value.length;
  const written = await Promise.all(
    Array.from(groups.keys(), async (group, index) => {
      // Use only n1 and n2, because n3 may be down.
      const client = redisClient(cluster.node(index % 2 === 0 ? 'n1' : 'n2'), { maxRetriesPerRequest: null });
      let added = 0;
      while (added < each && performance.now() < endMs) {
        const first = groups.get(group) ?? 0;
        const pairs = Array.from({ length: valuesAtOnce }, (_, at) => [`${group}${first + at}`, value]);
        const isDone = await client.mset(...pairs.flat()).then(
          () => true,
          () => false,
        );
        if (!isDone) continue;
        groups.set(group, first + valuesAtOnce);
        added += valuesAtOnce;
      }
      client.disconnect();
      return added;
    }),
  );
  return Math.round((written.reduce((sum, added) => sum + added, 0) * value.length) / mebibyte);
}

/** Whether a node has recovered: it is in sync with its peers, it is authoritative for its partitions, and no hints for it are pending. */
async function isInSync(id: string): Promise<boolean> {
  const pages = cluster.nodes.map(({ address: { host, port } }) =>
    fetchText(new URL(`http://${host}:${port}/debug/figures`)),
  );
  const figures = (await Promise.all(pages)).flatMap((page) =>
    // A node that has just started refuses the request.
    page.includes('"witness"') ? [statsSchema.parse(JSON.parse(page))] : [],
  );
  const own = figures.find((each) => each.id === id);
  return (
    own?.level === 'yes' && own.witness === 'yes' && figures.every(({ hints }) => (hints[id] ?? 0) === 0)
  );
}

/** Waits for a condition, and reports how long that took and what clients saw meanwhile. */
async function timed(isDone: () => Promise<boolean>): Promise<string> {
  const load = new Load();
  const beganAtMs = performance.now();
  const isHealed = await waitUntil(isDone, { timeoutMs: healedWithinMs, intervalMs: 100 });
  const seconds = ((performance.now() - beganAtMs) / 1_000).toFixed(1);
  return `${isHealed ? '' : 'not '}after ${seconds} s; meanwhile ${await load.end()}`;
}

/** Applies a fault to a node, and reports what clients saw meanwhile. */
async function during(id: string, fault: () => Promise<void>): Promise<string> {
  const load = new Load();
  await sleep(faultMs / 4);
  await fault();
  await sleep(faultMs);
  return await load.end(id);
}

async function signal(id: string, name: 'SIGSTOP' | 'SIGCONT'): Promise<void> {
  for (const { pid } of await findProcesses(cluster.local, cluster.node(id))) process.kill(pid, name);
}

function say(what: string, noticed: string): void {
  process.stdout.write(`${what}: ${noticed}\n`);
}

try {
  const mebibytes = Number(values.mb);
  const filled = await write(mebibytes, Number(values['fill-seconds']) * 1_000);
  say('data in four groups', `${filled} MiB`);
  const calm = new Load();
  await sleep(faultMs);
  say('nothing fails', await calm.end());

  say('n3 is killed', await during('n3', () => cluster.kill('n3')));
  const missed = await write(mebibytes / 5, 2 * faultMs);
  await cluster.start('n3');
  say(`n3 is back after ${missed} MiB of changes, and level`, await timed(() => isInSync('n3')));

  say('n2 stands still', await during('n2', () => signal('n2', 'SIGSTOP')));
  await signal('n2', 'SIGCONT');
  say('n2 goes on, and is level', await timed(() => isInSync('n2')));

  await cluster.kill('n3');
  await rm(cluster.dataDirectory('n3'), { recursive: true });
  await cluster.start('n3');
  say('n3 has an empty disk, and is level', await timed(() => isInSync('n3')));

  await joinLocalNode(cluster.local, 'n4', {});
  await cluster.reloadMembers();
  await cluster.start('n4');
  await cluster.waitForPeers();
  const member = new ClusterAdminClient(
    cluster.nodes.map(({ address }) => address),
    cluster.local.fileSettings,
  );
  const plan = await member.request('GET /cluster/plan');
  await member.request('POST /cluster/apply', { version: plan.version });
  const hasMoved = async (): Promise<boolean> => !(await member.fetchCluster()).page.changing;
  const moving = `n4 has joined, and its share of ${Math.round((plan.bytes ?? 0) / mebibyte)} MiB is there`;
  say(moving, await timed(hasMoved));
} finally {
  await started.stop();
}
