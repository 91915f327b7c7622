/** Three real nodes with `work-probe.ts`. Their time passes only when the caller lets it. */

import path from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { TemporaryCluster } from '../../../src/testing/temporary-cluster.ts';
import { waitUntil } from '../../../src/program/wait-until.ts';
import { serveArgs, ServeProcess } from '../serve-process.ts';
import { waitTimeoutMs } from '../wait-timeout.ts';
import type { ProbeRequest } from './work-probe.ts';
import { addWork, type Work } from './work.ts';

/** The nodes run in V8's interpreter, so that no count depends on what has been compiled or optimised so far. */
const nodeOptions = [
  '--max-opt=0',
  '--no-lazy-feedback-allocation',
  '--no-flush-bytecode',
  '--sampling-heap-profiler-suppress-randomness',
  '--max-semi-space-size=32',
];
/** A node would take a longer step for a stall. */
const timeStepMs = 50;
/** Startup defers some work. */
const startupMs = 12_000;

export class ProbedCluster {
  readonly #cluster: TemporaryCluster;
  readonly #nodes: readonly ServeProcess[];
  #sentBytes = '';

  private constructor(cluster: TemporaryCluster, checkout: string) {
    this.#cluster = cluster;
    const options = {
      main: path.join(checkout, 'bin/mini-dynamo.mjs'),
      nodeOptions,
      probe: import.meta.resolve('./work-probe.ts'),
      // In the test runner's bundle, functions have no file names, and cached code has no coverage counters.
      env: { NODE_OPTIONS: '', NODE_COMPILE_CACHE: undefined },
    };
    this.#nodes = cluster.ids.map((id) => new ServeProcess(serveArgs(cluster, id), options));
  }

  /** Starts nodes from the sources in the folder `checkout`, with the key groups that `init` configures. */
  static async start(checkout: string): Promise<ProbedCluster> {
    const settings = { groups: ['{}', 'bull:'] };
    const cluster = new ProbedCluster(await TemporaryCluster.create({ nodes: 3, settings }), checkout);
    try {
      await cluster.#passTimeUntil(cluster.#waitUntilServing());
      await cluster.passTime(startupMs);
      return cluster;
    } catch (error) {
      await cluster.remove();
      throw error;
    }
  }

  get port(): number {
    return this.#cluster.node('n1').address.port;
  }

  async passTime(ms: number): Promise<void> {
    for (let passedMs = 0; passedMs < ms; passedMs += timeStepMs) {
      await this.#ask({ kind: 'advance', ms: timeStepMs });
      await this.settle();
    }
  }

  /** Lets time pass, no faster than real time, for something that may wait for a timer. */
  async #passTimeUntil(pending: Promise<void>): Promise<void> {
    while (await Promise.race([pending, sleep(timeStepMs, true)])) await this.passTime(timeStepMs);
  }

  /** Waits until no node has work left and no message is in flight. */
  async settle(): Promise<void> {
    for (let before; before !== this.#sentBytes;) {
      before = this.#sentBytes;
      this.#sentBytes = (await this.#ask<number>({ kind: 'settle' })).join();
    }
  }

  /** The work of all nodes during `action`, divided by `operationCount`. */
  async count(operationCount: number, action: () => Promise<void>): Promise<Work> {
    await this.#ask({ kind: 'start-counting' });
    await action();
    const work: Work = {};
    for (const nodeWork of await this.#ask<Work>({ kind: 'stop-counting' }))
      for (const [name, { calls, bytes }] of Object.entries(nodeWork))
        addWork(work, name, { calls: calls / operationCount, bytes: bytes / operationCount });
    return work;
  }

  async remove(): Promise<void> {
    await Promise.all(this.#nodes.map((node) => node.end('SIGKILL')));
    await this.#cluster.remove();
  }

  async #waitUntilServing(): Promise<void> {
    for (const id of this.#cluster.ids) {
      const answers = async (): Promise<boolean> =>
        (await this.#cluster.client(id).get('any')).kind === 'answered';
      await waitUntil(answers, { timeoutMs: waitTimeoutMs });
    }
  }

  #ask<Result>(request: ProbeRequest): Promise<Result[]> {
    return Promise.all(
      this.#nodes.map(async (node) => (await node.askProbe<{ result: Result }>(request)).result),
    );
  }
}
