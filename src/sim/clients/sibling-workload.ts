/**
 * Clients that write one key with siblings enabled, through any node. They perform read-modify-writes,
 * blind writes and deletes.
 *
 * At the end, every acknowledged write must be present, unless a later writer had read it. Values that an acknowledged write replaced must
 * be absent.
 */

import { errorCodeOf } from '../../core/errors.ts';
import { readSiblings } from '../../core/siblings/sibling-record.ts';
import type { SiblingPrefix } from '../../core/siblings/sibling-keys.ts';
import type { SiblingsApi, SiblingsOutcome } from '../../node/requests/api/siblings-api.ts';
import type { Violation } from '../checkers/violation.ts';
import type { SimRandom } from '../kernel/sim-random.ts';
import type { World } from '../kernel/simulation.ts';
import type { SwarmPlan } from '../plans/swarm-plan.ts';
import type { SimCluster } from '../sim-cluster.ts';
import type { History } from './history.ts';
import { SimClient } from './sim-client.ts';

export const siblingPrefix: SiblingPrefix = { prefix: 'siblings/', redis: 'refuse' };

const keyText = 'siblings/cart';
const key = new TextEncoder().encode(keyText);

interface Write {
  readonly id: number;
  /** The ids of the values that this write replaces: those that the client had read before writing. */
  readonly replacedIds: readonly number[];
  readonly isDelete: boolean;
  isAcknowledged: boolean;
  isRefused: boolean;
}

export interface SiblingRun {
  readonly world: World;
  readonly cluster: SimCluster;
  readonly plan: SwarmPlan;
  readonly history: History;
}

/** All writes of a run, by all of its writers. */
export class SiblingWorkload {
  readonly #run: SiblingRun;
  readonly #writes: Write[] = [];

  constructor(run: SiblingRun) {
    this.#run = run;
  }

  get writeCount(): number {
    return this.#writes.length;
  }

  get acknowledgedCount(): number {
    return this.#writes.filter(({ isAcknowledged }) => isAcknowledged).length;
  }

  createWriter(random: SimRandom): SiblingWriter {
    return new SiblingWriter(this.#run, this.#writes, random);
  }

  /** Compares the copies of all replicas, and the result of a client's read, with the expected values. */
  async check(): Promise<Violation[]> {
    const writes = this.#writes;
    const readIds = await this.createWriter(
      this.#run.world.random.fork('last reader of siblings'),
    ).fetchIds();
    const maybeReplacedIds = new Set(writes.flatMap(({ replacedIds }) => replacedIds));
    const supersededIds = new Set(
      writes.flatMap(({ isAcknowledged, replacedIds }) => (isAcknowledged ? replacedIds : [])),
    );
    const expectedWrites = writes.filter(
      (write) => write.isAcknowledged && !write.isDelete && !maybeReplacedIds.has(write.id),
    );
    const refusedIds = new Set(writes.flatMap(({ id, isRefused }) => (isRefused ? [id] : [])));
    const messages = [...(await this.#readReplicas()), ['a client', readIds ?? []] as const].flatMap(
      ([source, ids]) => [
        ...expectedWrites
          .filter(({ id }) => !ids.includes(id))
          .map(({ id }) => `${source} lacks write ${id}`),
        ...ids
          .filter((id) => supersededIds.has(id))
          .map((id) => `${source} has write ${id}, which was replaced`),
        ...ids.filter((id) => refusedIds.has(id)).map((id) => `${source} has write ${id}, which was refused`),
      ],
    );
    return messages.map((message) => ({ guarantee: 'siblings-stay', key: keyText, message }));
  }

  /** Returns the ids of the writes that each replica stores. */
  async #readReplicas(): Promise<ReadonlyMap<string, readonly number[]>> {
    const idsByReplica = new Map<string, readonly number[]>();
    for (const { id, api } of this.#run.cluster.nodes) {
      if (api?.placementOf(key).owners.includes(api.id) !== true) continue;
      const record = await api.local.get(key).catch((error: unknown) => {
        // This read is the first to detect the corruption, so the copy has not been repaired yet. Skip it.
        if (errorCodeOf(error) === 'RECORD_CORRUPT') return 'corrupt' as const;
        throw error;
      });
      if (record === 'corrupt') continue;
      idsByReplica.set(
        id,
        record === undefined ? [] : readSiblings(record).siblings.map(({ value }) => decodeId(value)),
      );
    }
    return idsByReplica;
  }
}

export class SiblingWriter {
  readonly #run: SiblingRun;
  readonly #writes: Write[];
  readonly #random: SimRandom;
  readonly #client: SimClient;

  constructor(run: SiblingRun, writes: Write[], random: SimRandom) {
    this.#run = run;
    this.#writes = writes;
    this.#random = random;
    this.#client = new SimClient({ ...run, random: random.fork('travel') });
  }

  /** Performs one blind write, read-modify-write or delete. */
  async step(): Promise<void> {
    const choice = this.#random.below(8);
    if (choice < 2) await this.#write([], undefined, false);
    else await this.#readModifyWrite(choice === 7);
  }

  async fetchIds(): Promise<readonly number[] | undefined> {
    const outcome = await this.#read();
    if (outcome?.kind === 'missing') return [];
    return outcome?.kind === 'found' ? outcome.siblings.map(({ value }) => decodeId(value)) : undefined;
  }

  /** Reads the key, and shortly afterwards replaces or deletes the versions that it read. */
  async #readModifyWrite(isDelete: boolean): Promise<void> {
    const { world, plan } = this.#run;
    const outcome = await this.#read();
    if (outcome?.kind !== 'found') return;
    if (outcome.siblings.length > 1) world.coverage.count('siblings.several');
    if (this.#random.below(2) === 0) await world.sleep(this.#random.skewed(0, plan.workload.pauseMicrosMax));
    const readIds = outcome.siblings.map(({ value }) => decodeId(value));
    await this.#write(readIds, outcome.context, isDelete);
  }

  async #read(): Promise<SiblingsOutcome | undefined> {
    const outcome = await this.#call((api) => api.read({ key }));
    return 'answered' in outcome ? outcome : undefined;
  }

  async #write(
    replacedIds: readonly number[],
    context: string | undefined,
    isDelete: boolean,
  ): Promise<void> {
    const writes = this.#writes;
    const id = writes.length + 1;
    const write: Write = { id, replacedIds, isDelete, isAcknowledged: false, isRefused: false };
    writes.push(write);
    const outcome = await this.#call((api) =>
      isDelete
        ? api.delete({ key, context, client: undefined })
        : api.write({ key, value: encodeId(id), context, client: undefined }),
    );
    write.isAcknowledged = outcome.kind === 'stored';
    write.isRefused = outcome.kind === 'refused' || outcome.kind === 'not-sent';
  }

  #call<Outcome extends { readonly kind: string }>(
    request: (api: SiblingsApi) => Promise<Outcome>,
  ): Promise<Outcome | { readonly kind: 'lost' | 'not-sent' }> {
    const node = this.#random.pick(this.#run.cluster.nodes);
    return this.#client.call(node, ({ siblings }) => request(siblings));
  }
}

function encodeId(id: number): Uint8Array {
  return new TextEncoder().encode(String(id));
}

function decodeId(value: Uint8Array): number {
  return Number(new TextDecoder().decode(value));
}
