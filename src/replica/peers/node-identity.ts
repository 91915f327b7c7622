/**
 * The identity of this process in the cluster. It has three parts:
 * - The node's id.
 * - Its `NodeLife`, which identifies this run of the process: an incarnation number and a random number (`core/node-life.ts`). The
 *   incarnation increases at every start, and is on disk before it is used, so replies to an earlier incarnation are ignored.
 * - Its actor, the writer name in the version ids (dots) that it creates. It consists of the node id and a random generation id of the
 *   disk. A node that lost its disk gets a new generation, so it never mints an existing dot again.
 *
 * Peers also check the length of the log within a generation: a disk that was rolled back has a shorter log. The incarnation is a plain
 * counter, not derived from a clock. So a node that returns with an old or empty disk has no higher incarnation than its peers have seen,
 * and they notice. Such a node calls `nextLife`, which picks a higher incarnation than the peers know, and a new generation.
 */

import type { NodeConfig, NodeId } from '../../core/config.ts';
import { StoreError } from '../../core/errors.ts';
import { incarnationMax, type NodeLife } from '../../core/node-life.ts';
import type { Disk } from '../../ports/disk.ts';
import type { Random } from '../../ports/random.ts';
import type { Introduction } from '../../ports/transport.ts';
import { keepReserve } from '../../storage/node-files/reserve.ts';
import type { NodeClockOptions } from './node-clock.ts';
import {
  loadNodeState,
  newGeneration,
  saveNodeState,
  type NodeState,
} from '../../storage/node-files/node-state.ts';

const lifeBound = 2 ** 32;

export class NodeIdentity {
  /** This process as its peers see it. */
  readonly self: Introduction;
  /** The actor of every dot minted here. */
  readonly actor: string;
  /** Every timestamp used before this start is below this bound. */
  readonly clockBoundAtStartMs: number;
  /** No earlier incarnation has promised a ballot above this time in memory. */
  readonly promisedUntilMs: number;
  readonly #disk: Disk;
  readonly #random: Random;
  #state: NodeState;
  #saving: Promise<void> = Promise.resolve();
  #isOver = false;

  private constructor(disk: Disk, random: Random, state: NodeState, logEntries: number) {
    this.#disk = disk;
    this.#random = random;
    this.#state = state;
    const { nodeId, incarnation, generation, generationSince } = state;
    const log = { generation, since: generationSince, entries: logEntries };
    this.self = { id: nodeId, incarnation, life: random.below(lifeBound), log };
    this.actor = `${state.nodeId}.${state.generation}`;
    this.clockBoundAtStartMs = state.clockBoundWallMs;
    this.promisedUntilMs = state.promisedUntilWallMs;
  }

  /** The bounds from which this node's clock continues, and the function that saves new bounds. */
  get clockBounds(): Pick<
    NodeClockOptions,
    'boundAtStartMs' | 'promisedUntilMs' | 'confirmedMs' | 'saveBound'
  > {
    const { clockBoundAtStartMs: boundAtStartMs, promisedUntilMs } = this;
    const { confirmedWallMs: confirmedMs = 0 } = this.#state;
    return {
      boundAtStartMs,
      promisedUntilMs,
      confirmedMs,
      saveBound: (...bounds) => this.saveClockBound(...bounds),
    };
  }

  get incarnation(): number {
    return this.self.incarnation;
  }

  /** Starts a new incarnation and makes it durable. */
  static async open(options: {
    readonly disk: Disk;
    readonly config: NodeConfig;
    readonly random: Random;
    /** The state that `loadOwnState` read before the store was opened. */
    readonly previous: NodeState | undefined;
    /** Number of entries found in the store's log, see `StoreStatus`. */
    readonly logEntries: number;
  }): Promise<NodeIdentity> {
    const { disk, config, random, previous, logEntries } = options;
    const state: NodeState = {
      nodeId: config.id,
      clusterName: config.clusterName,
      partitions: config.partitions,
      generation: previous?.generation ?? newGeneration(random),
      generationSince: previous?.generationSince ?? 0,
      incarnation: incarnationAfter(previous?.incarnation ?? 0),
      clockBoundWallMs: previous?.clockBoundWallMs ?? 0,
      promisedUntilWallMs: previous?.promisedUntilWallMs ?? 0,
      confirmedWallMs: previous?.confirmedWallMs ?? 0,
    };
    await saveNodeState(disk, state);
    await keepReserve(disk);
    return new NodeIdentity(disk, random, state, logEntries);
  }

  /**
   * Starts a new incarnation, because a peer remembers an incarnation (`known`) that this disk has no record of. The node gets a higher
   * incarnation number and a new actor, since the old actor may have minted dots that this disk has no record of. Peers will expect only
   * the current log, of `logEntries` entries. Durable when it resolves. After the call, this identity saves nothing more.
   */
  async nextLife(known: NodeLife, logEntries: number): Promise<NodeIdentity> {
    this.#isOver = true;
    await this.#saving;
    const incarnation = incarnationAfter(Math.max(known.incarnation, this.incarnation));
    const state: NodeState = {
      ...this.#state,
      generation: newGeneration(this.#random),
      generationSince: incarnation,
      incarnation,
    };
    await saveNodeState(this.#disk, state);
    return new NodeIdentity(this.#disk, this.#random, state, logEntries);
  }

  /**
   * Saves that timestamps below `wallMs` may have been used, and that ballots up to `promisedUntilWallMs` may have been promised in memory.
   * `confirmedWallMs` is the latest confirmed timestamp.
   */
  saveClockBound(
    wallMs: number,
    promisedUntilWallMs = this.#state.promisedUntilWallMs,
    confirmedWallMs = this.#state.confirmedWallMs ?? 0,
  ): Promise<void> {
    const save = async (): Promise<void> => {
      if (this.#isOver) throw new StoreError('STOPPING', 'this incarnation of the node has stopped');
      const state = { ...this.#state, clockBoundWallMs: wallMs, promisedUntilWallMs, confirmedWallMs };
      await saveNodeState(this.#disk, state);
      this.#state = state;
    };
    // One save at a time, even after a failed one, because all replace the same file.
    const saving = this.#saving.then(save, save);
    this.#saving = saving.catch(() => undefined);
    return saving;
  }
}

/**
 * The state of the node that a data directory belongs to; undefined when the directory is new. Must run
 * before anything in the directory is changed: a store opened with another cluster's partitions sets its
 * checkpoints and floors aside. Throws `CONFIG_INVALID` when the directory belongs to another node, cluster
 * or number of partitions.
 */
export async function loadOwnState(disk: Disk, config: NodeConfig): Promise<NodeState | undefined> {
  const state = await loadNodeState(disk);
  const owner = state === undefined ? undefined : foreignOwnerOf(state, config);
  if (owner === undefined) return state;
  throw new StoreError('CONFIG_INVALID', `the data directory belongs to ${owner}`);
}

/**
 * Describes a foreign data directory, as the continuation of "it belongs to ...": its owner, and the remedy. Undefined if the state belongs
 * to this node or, if `id` is omitted, to any node of this cluster.
 */
export function foreignOwnerOf(
  state: NodeState,
  config: Pick<NodeConfig, 'clusterName' | 'partitions'> & { readonly id?: NodeId },
): string | undefined {
  const { id = state.nodeId, clusterName, partitions } = config;
  const differences: string[] = [];
  if (state.nodeId !== id) differences.push(`node ${state.nodeId}, not ${id}`);
  if (state.clusterName !== clusterName) {
    differences.push(`cluster ${state.clusterName}, not ${clusterName}`);
  }
  if (state.partitions !== partitions) {
    differences.push(
      `a cluster of ${state.partitions} partitions, not ${partitions}: their number is fixed when a ` +
        `cluster is created, so set "partitions": ${state.partitions} in the nodes file`,
    );
  }
  if (differences.length === 0) return undefined;
  return `${differences.join('; ')}. Use the right directory or configuration.`;
}

/** Throws `ID_IN_USE` after the last incarnation, which no node reaches in a thousand years. */
function incarnationAfter(incarnation: number): number {
  if (incarnation < incarnationMax) return incarnation + 1;
  throw new StoreError('ID_IN_USE', `incarnation ${incarnation} is the last one; give this node another id`);
}
