/**
 * Clients on all nodes that increment a few counters while faults are injected. No two increments of a counter may return the same value. A
 * counter's final value must include all acknowledged increments, and may also include increments whose outcome is unknown.
 */

import { Agent } from 'node:http';
import { setTimeout as sleep } from 'node:timers/promises';

import { requestNode } from '../../../src/program/api-client/node-client.ts';
import type { Violation } from '../../../src/sim/checkers/violation.ts';
import type { SimRandom } from '../../../src/sim/kernel/sim-random.ts';
import type { FaultCluster } from './fault-cluster.ts';

const clientsPerNode = 4;
const keyCount = 50;
const pauseMs = 10;
/** The pause between requests while the client's node is down. */
const pauseWhileDownMs = 50;
const giveUpAfterMs = 30_000;
const guarantee = 'changes-are-made-once';

interface Count {
  readonly key: string;
  /** The values that increments returned. */
  readonly told: number[];
  /** The number of increments whose outcome is unknown. */
  unknown: number;
}

export class CountedLoad {
  readonly #cluster: FaultCluster;
  readonly #agent = new Agent({ keepAlive: true });
  readonly #counts: readonly Count[];
  readonly #clients: readonly Promise<void>[];
  #isOver = false;

  /** Starts the clients immediately. `story`, the name of the fault scenario, is used as the key prefix. */
  constructor(cluster: FaultCluster, story: string, random: SimRandom) {
    this.#cluster = cluster;
    this.#counts = Array.from({ length: keyCount }, (_, index) => ({
      key: `${story}-visits-${index}`,
      told: [],
      unknown: 0,
    }));
    this.#clients = cluster.ids.flatMap((id) =>
      Array.from({ length: clientsPerNode }, (_, index) => this.#work(id, random.fork(`${index} of ${id}`))),
    );
  }

  async stop(): Promise<void> {
    this.#isOver = true;
    await Promise.all(this.#clients);
  }

  get summary(): string {
    const told = this.#counts.reduce((sum, count) => sum + count.told.length, 0);
    const unknown = this.#counts.reduce((sum, count) => sum + count.unknown, 0);
    return `${told} additions, ${unknown} unknown`;
  }

  async #work(id: string, random: SimRandom): Promise<void> {
    while (!this.#isOver) {
      const isDown = (await this.#add(id, random.pick(this.#counts))) === 'not sent';
      await sleep(isDown ? pauseWhileDownMs : random.between(1, 2 * pauseMs));
    }
  }

  async #add(id: string, count: Count): Promise<'sent' | 'not sent'> {
    const reply = await this.#ask(id, 'POST', `${count.key}?add=1`);
    if (reply.kind === 'unreachable') return 'not sent';
    if (reply.kind === 'answered' && reply.status === 200) count.told.push(Number(textOf(reply)));
    else if (reply.kind !== 'answered' || !textOf(reply).includes('"not-applied"')) count.unknown++;
    return 'sent';
  }

  /** Reads every counter and returns the violations. Call it after the faults have ended. */
  async judge(): Promise<readonly Violation[]> {
    const [id = ''] = this.#cluster.ids;
    const broken = await Promise.all(
      this.#counts.map(async (count): Promise<readonly Violation[]> => {
        const reply = await this.#ask(id, 'GET', count.key);
        const value = reply.kind === 'answered' && reply.status === 200 ? Number(textOf(reply)) : 0;
        return problemsOf(count, value).map((message) => ({ guarantee, key: count.key, message }));
      }),
    );
    this.#agent.destroy();
    return broken.flat();
  }

  #ask(id: string, method: string, path: string): ReturnType<typeof requestNode> {
    return requestNode(this.#cluster.node(id).address, {
      method,
      path: `/kv/${path}`,
      headers: { accept: 'application/json' },
      agent: this.#agent,
      timeoutMs: giveUpAfterMs,
    });
  }
}

function textOf({ body }: { readonly body: Uint8Array }): string {
  return new TextDecoder().decode(body);
}

function problemsOf({ told, unknown }: Count, value: number): readonly string[] {
  const twice = told.filter((number, index) => told.indexOf(number) !== index);
  const most = told.length + unknown;
  return [
    ...twice.map((number) => `two clients were told ${number}`),
    ...(value < told.length ? [`it is ${value} after ${told.length} acknowledged additions`] : []),
    ...(value > most ? [`it is ${value} after at most ${most} additions`] : []),
  ];
}
