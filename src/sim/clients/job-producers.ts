/** Clients that push numbered jobs through one node, and resend. While that node runs, no job may be queued twice. */

import type { World } from '../kernel/simulation.ts';
import { ResendingClient, resendPolicies, type ResendPolicy } from './resending-client.ts';
import { findErrorText, type SimRedisClient } from './sim-redis-client.ts';

const pipelineLengthMax = 4;
const pauseMicrosMax = 20_000;

export class JobProducers {
  readonly #world: World;
  readonly #connect: () => SimRedisClient | undefined;
  /** The error of each job's last attempt; undefined for an acknowledged job. */
  readonly #errors = new Map<string, string | undefined>();
  readonly #work: Promise<unknown>;
  #jobCount = 0;
  #isStopped = false;

  /** Starts one producer for each resend policy. */
  constructor(world: World, connect: () => SimRedisClient | undefined) {
    this.#world = world;
    this.#connect = connect;
    this.#work = Promise.all(resendPolicies.map((policy) => this.#produce(policy)));
  }

  async stop(): Promise<void> {
    this.#isStopped = true;
    await this.#work;
  }

  /** Reads the queues, and describes each job that is doubled, lost, or queued despite a refusal. */
  async check(): Promise<string[]> {
    const client = new ResendingClient(this.#connect, 'pipeline');
    const queues = await client.pipeline(resendPolicies.map((key) => ['LRANGE', key, '0', '-1']));
    client.close();
    const counts = new Map<unknown, number>();
    for (const job of queues.flat()) counts.set(job, (counts.get(job) ?? 0) + 1);
    return [...this.#errors].flatMap(([job, error]) => {
      const count = counts.get(job) ?? 0;
      const isRight =
        error?.startsWith('UNKNOWN') === true ? count <= 1 : count === Number(error === undefined);
      return isRight ? [] : [`${job} is queued ${count} times after ${error ?? 'its acknowledgement'}`];
    });
  }

  async #produce(policy: ResendPolicy): Promise<void> {
    const random = this.#world.random.fork(`producer ${policy}`);
    const client = new ResendingClient(this.#connect, policy);
    for (; !this.#isStopped; await this.#world.sleep(random.between(1, pauseMicrosMax))) {
      const jobs = Array.from(
        { length: random.between(1, pipelineLengthMax) },
        () => `job-${this.#jobCount++}`,
      );
      const replies = await client.pipeline(jobs.map((job) => ['RPUSH', policy, job]));
      for (const [index, job] of jobs.entries()) this.#errors.set(job, findErrorText(replies[index]));
    }
    client.close();
  }
}
