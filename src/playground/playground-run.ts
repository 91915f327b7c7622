/**
 * A simulator run for the playground: plays the steps of a story one by one, and reports the cluster's state
 * after each step.
 *
 * Observing must not change the run, so this code never reads a simulated disk. It takes the versions from the nodes' in-memory indexes,
 * and the values from the trace.
 */

import { errorMessageOf } from '../core/errors.ts';
import { pushToken } from '../core/record/fingerprint.ts';
import { murmurHash, partitionOf } from '../core/ring/token.ts';
import { murmur3 } from '../core/ring/partitioner.ts';
import { InteractiveRun, type NextMacrotask } from '../sim/kernel/interactive-run.ts';
import { TraceLog } from '../sim/kernel/trace-log.ts';
import type { SimNode } from '../sim/sim-node.ts';
import { regionLatencyMs, StoryCluster } from '../sim/stories/story-cluster.ts';
import { executeCommand } from '../sim/stories/story-commands.ts';
import { splitArgs } from '../sim/stories/story-script.ts';
import type { KeyCopy, NodeView, RunReport } from './run-report.ts';
import { buildScenes, type TraceLine } from './scenes.ts';

/** For each command, the position of its key argument. */
const keyPositions = new Map([
  ...['put', 'begin-put', 'delete', 'get', 'add', 'cas', 'lock', 'transfer'].map(
    (name) => [name, 2] as const,
  ),
  ['both', 3],
  ...['held', 'owners'].map((name) => [name, 1] as const),
]);

/** A node's copy of a key, with its timestamp but without its value. */
interface TimestampedCopy {
  readonly key: string;
  readonly timestamp: string;
}

export class PlaygroundRun {
  readonly #run: InteractiveRun;
  readonly #cluster: StoryCluster;
  #traceLines: TraceLine[] = [];
  /** The keys that steps have used, most recent last. */
  readonly #keys = new Set<string>();
  /** The value of each version, keyed by timestamp and key; undefined for a tombstone. */
  readonly #values = new Map<string, string | undefined>();
  /** The virtual time at which each version was first stored, keyed like `#values`. */
  readonly #storedAtMicros = new Map<string, number>();
  /** The copies that each node had when it was last up. */
  readonly #copiesByNode = new Map<string, readonly TimestampedCopy[]>();

  constructor(options: { readonly seed: number; readonly nextMacrotask: NextMacrotask }) {
    const traceLog = new TraceLog((line) => {
      const parsed = JSON.parse(line) as TraceLine;
      if (parsed.kind === 'disk') return;
      this.#traceLines.push(parsed);
      if (parsed.kind === 'store') this.#recordValue(parsed);
    });
    this.#run = new InteractiveRun({ ...options, traceLog });
    this.#cluster = new StoryCluster(this.#run.world);
  }

  /** Executes a step. If it cannot be executed, the report contains the error and the cluster is unchanged. */
  async step(command: string): Promise<RunReport> {
    const args = splitArgs(command);
    const [name = '', ...ids] = args;
    const key = args[keyPositions.get(name) ?? -1];
    this.#traceLines = [];
    if (key !== undefined) {
      this.#keys.delete(key);
      this.#keys.add(key);
    }
    let output: readonly string[] = [];
    let problem: string | undefined;
    try {
      output = await this.#run.runScenario(() => executeCommand(this.#cluster, command));
      if (name === 'replace-disk' || name === 'roll-back-disk')
        for (const id of ids) this.#copiesByNode.delete(id);
    } catch (error) {
      problem = errorMessageOf(error);
    }
    // While the cluster starts, nodes exchange only handshakes, which are not shown.
    const scenes = name === 'cluster' ? [] : buildScenes(this.#traceLines);
    return { output, error: problem, scenes, ...this.#snapshot() };
  }

  #snapshot(): Omit<RunReport, 'output' | 'error' | 'scenes'> {
    const { scheduler } = this.#run.world;
    const { isCreated } = this.#cluster;
    const nodes = isCreated ? this.#cluster.nodes : [];
    const regions = isCreated ? this.#cluster.regions : [];
    const partitionCount = regions[0]?.[1].placement.partitions ?? 0;
    const key = [...this.#keys].at(-1);
    for (const node of nodes)
      if (node.store !== undefined) this.#copiesByNode.set(node.id, this.#listCopies(node));
    return {
      nodes: this.#buildViews(nodes),
      brokenLinks: nodes.flatMap((left, index) =>
        nodes
          .slice(index + 1)
          .filter((right) => this.#isLinkBroken(left, right))
          .map((right) => [left.id, right.id] as const),
      ),
      rings: regions.map(([name, { nodes: regionNodes, placement }]) => ({
        region: regions.length > 1 ? name : '',
        nodes: regionNodes.map(({ id }) => id),
        primaries: Array.from({ length: partitionCount }, (_, index) => placement.replicaIds(index)[0] ?? ''),
      })),
      remoteRegion:
        regions.length > 1 ? { latencyMs: regionLatencyMs, lagMs: this.#computeLagMs(regions) } : undefined,
      key,
      partition: key === undefined ? undefined : partitionOf(murmurHash(encodeUtf8(key)), partitionCount),
      micros: scheduler.nowMicros,
      traceHash: scheduler.trace.toString(),
    };
  }

  /** The replication lag: the age of the oldest update that some region still lacks, among the keys used so far. */
  #computeLagMs(regions: StoryCluster['regions']): number {
    const copiesByRegion = regions.map(([, { nodes }]) =>
      nodes.flatMap(({ id }) => this.#copiesByNode.get(id) ?? []),
    );
    const allCopies = copiesByRegion.flat();
    let oldestMicros = Infinity;
    for (const key of this.#keys) {
      const newestTimestamp = (regionCopies: readonly TimestampedCopy[]): string =>
        regionCopies.reduce(
          (newest, copy) => (copy.key === key && copy.timestamp > newest ? copy.timestamp : newest),
          '',
        );
      const newest = newestTimestamp(allCopies);
      if (copiesByRegion.some((regionCopies) => newestTimestamp(regionCopies) !== newest))
        oldestMicros = Math.min(oldestMicros, this.#storedAtMicros.get(`${newest} ${key}`) ?? Infinity);
    }
    return oldestMicros === Infinity ? 0 : (this.#run.world.scheduler.nowMicros - oldestMicros) / 1_000;
  }

  #isLinkBroken(left: SimNode, right: SimNode): boolean {
    const { network } = this.#cluster.firstCluster;
    return (network.getBlockMode(left.id, right.id) ?? network.getBlockMode(right.id, left.id)) !== undefined;
  }

  #buildViews(nodes: readonly SimNode[]): NodeView[] {
    const newestByKey = new Map<string, string>();
    for (const { key, timestamp } of [...this.#copiesByNode.values()].flat()) {
      if (timestamp > (newestByKey.get(key) ?? '')) newestByKey.set(key, timestamp);
    }
    return nodes.map((node) => ({
      id: node.id,
      state: node.scope?.isPaused === true ? 'paused' : node.isServing ? 'up' : 'down',
      copies: (this.#copiesByNode.get(node.id) ?? []).map(({ key, timestamp }): KeyCopy => ({
        key,
        value: this.#values.get(`${timestamp} ${key}`),
        isNewest: newestByKey.get(key) === timestamp,
      })),
      hints: node.store?.hints().map(({ target, count }) => ({ target, count })) ?? [],
    }));
  }

  /** Lists a node's copies of the keys used so far. Reads only the in-memory index, so it is synchronous. */
  #listCopies({ store }: SimNode): TimestampedCopy[] {
    const keys = [...this.#keys];
    const tokens: number[] = [];
    for (const key of keys) pushToken(tokens, (store?.partitioner ?? murmur3).tokenOf(encodeUtf8(key)));
    const fingerprints = store?.fingerprints(tokens);
    if (fingerprints === undefined || fingerprints instanceof Promise) return [];
    return keys.flatMap((key, index) => {
      const { wallMs, counter } = fingerprints.timeAt(index);
      return wallMs === 0 ? [] : [{ key, timestamp: formatTimestamp(wallMs, counter) }];
    });
  }

  #recordValue({ micros, key = '', value, wallMs, counter = 0 }: TraceLine): void {
    if (wallMs === undefined) return;
    const version = `${formatTimestamp(wallMs, counter)} ${key}`;
    this.#values.set(version, value);
    if (!this.#storedAtMicros.has(version)) this.#storedAtMicros.set(version, micros);
  }
}

/** Formats a timestamp so that alphabetical order is chronological order. */
function formatTimestamp(wallMs: number, counter: number): string {
  return `${String(wallMs).padStart(15, '0')}.${String(counter).padStart(5, '0')}`;
}

function encodeUtf8(text: string): Uint8Array {
  return new TextEncoder().encode(text);
}
