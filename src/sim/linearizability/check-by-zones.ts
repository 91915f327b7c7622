/**
 * Checks in O(n log n) whether a register's history is linearizable, using zones (Gibbons and Korach, "Testing shared memories", SIAM J.
 * Comput. 1997, §4.1).
 *
 * Values are unique, so in any valid order a write is directly followed by the reads of its value. The write and these reads form a
 * *cluster* (the paper's term, unrelated to a cluster of nodes). The *zone* of a cluster is the interval between the earliest end and the
 * latest start of its operations. Cluster A must precede cluster B if some operation of A ended before an operation of B started, that is,
 * if A's earliest end is before B's latest start.
 *
 * A history is linearizable if and only if both conditions hold:
 *
 * - No read ended before the write of its value started.
 * - No two clusters must each precede the other. Longer cycles need no check, because they always contain such a pair.
 *
 * A write with an unknown outcome has no end time, so the earliest end of its cluster comes from its reads. If its value was never read,
 * its cluster need not precede any other.
 */

import type { RegisterOperation, RegisterVerdict } from './register.ts';

interface ValueCluster {
  readonly value: string | undefined;
  /** Undefined for the cluster of the initial value. */
  readonly write: RegisterOperation | undefined;
  earliestEnd: { micros: number; operation: RegisterOperation | undefined };
  latestStart: { micros: number; operation: RegisterOperation | undefined };
}

/**
 * Checks whether `operations` are linearizable. The caller must omit unfinished reads, since they returned no value. Throws if two writes
 * have the same value.
 */
export function checkByZones(operations: readonly RegisterOperation[]): RegisterVerdict {
  const clusters = buildClusters(operations);
  for (const read of operations) {
    if (read.kind !== 'read') continue;
    const cluster = clusters.get(read.value);
    if (cluster === undefined) return violation([read, read], `#${read.id} read a value that nobody wrote`);
    const { write } = cluster;
    if (write !== undefined && endMicrosOf(read) < write.startMicros) {
      return violation([read, write], `#${read.id} read the value of #${write.id} before that write started`);
    }
    extendZone(cluster, read);
  }
  return findZoneConflict([...clusters.values()]);
}

function buildClusters(operations: readonly RegisterOperation[]): Map<string | undefined, ValueCluster> {
  const beginningOfTime = { micros: Number.NEGATIVE_INFINITY, operation: undefined };
  const clusters = new Map<string | undefined, ValueCluster>([
    [
      undefined,
      { value: undefined, write: undefined, earliestEnd: beginningOfTime, latestStart: beginningOfTime },
    ],
  ]);
  for (const write of operations) {
    if (write.kind !== 'write') continue;
    if (clusters.has(write.value))
      throw new RangeError(`#${write.id} writes a duplicate value; written values must be unique`);
    clusters.set(write.value, {
      value: write.value,
      write,
      earliestEnd: { micros: endMicrosOf(write), operation: write },
      latestStart: { micros: write.startMicros, operation: write },
    });
  }
  return clusters;
}

function extendZone(cluster: ValueCluster, read: RegisterOperation): void {
  const endMicros = endMicrosOf(read);
  if (endMicros < cluster.earliestEnd.micros) cluster.earliestEnd = { micros: endMicros, operation: read };
  if (read.startMicros > cluster.latestStart.micros) {
    cluster.latestStart = { micros: read.startMicros, operation: read };
  }
}

/**
 * Looks for two clusters that must each precede the other. With the list sorted by earliest end, the clusters that must precede a cluster C
 * form a prefix. Within that prefix, only the cluster with the latest start needs checking. If that cluster is C itself, C can be skipped,
 * because any conflict is also found from the other side of the pair.
 */
function findZoneConflict(clusters: ValueCluster[]): RegisterVerdict {
  clusters.sort((left, right) => left.earliestEnd.micros - right.earliestEnd.micros);
  const latestByPrefix = findLatestByPrefix(clusters);
  for (const cluster of clusters) {
    const other = latestByPrefix[countEndingBefore(clusters, cluster.latestStart.micros) - 1];
    if (other === undefined || other === cluster) continue;
    if (cluster.earliestEnd.micros < other.latestStart.micros) return describeConflict(other, cluster);
  }
  return { linearizable: true };
}

/** Element i is the cluster with the latest start among clusters 0 to i. */
function findLatestByPrefix(clusters: readonly ValueCluster[]): ValueCluster[] {
  const latestByPrefix: ValueCluster[] = [];
  for (const cluster of clusters) {
    const latest = latestByPrefix.at(-1);
    const isLater = latest === undefined || cluster.latestStart.micros > latest.latestStart.micros;
    latestByPrefix.push(isLater ? cluster : latest);
  }
  return latestByPrefix;
}

/** Counts the clusters whose earliest end is before `micros`. `clusters` must be sorted by earliest end. */
function countEndingBefore(clusters: readonly ValueCluster[], micros: number): number {
  let low = 0;
  let high = clusters.length;
  while (low < high) {
    const middle = (low + high) >>> 1;
    if ((clusters[middle]?.earliestEnd.micros ?? micros) < micros) low = middle + 1;
    else high = middle;
  }
  return low;
}

function describeConflict(first: ValueCluster, second: ValueCluster): RegisterVerdict {
  const [earlier, later] =
    first.earliestEnd.micros <= second.earliestEnd.micros ? [first, second] : [second, first];
  const endedOperation = later.earliestEnd.operation;
  const startedOperation = earlier.latestStart.operation;
  const message =
    `${describeZoneEdge(later, 'end')} had ended before ${describeZoneEdge(earlier, 'start')} started, but ` +
    `${describeZoneEdge(earlier, 'end')} had ended before ${describeZoneEdge(later, 'start')} started, ` +
    'so neither value can be ordered before the other';
  return violation([endedOperation ?? startedOperation, startedOperation ?? endedOperation], message);
}

function describeZoneEdge(cluster: ValueCluster, edge: 'end' | 'start'): string {
  const { operation } = edge === 'end' ? cluster.earliestEnd : cluster.latestStart;
  if (operation === undefined) return 'the initial empty value';
  const valueText = cluster.value === undefined ? 'nothing' : `“${cluster.value}”`;
  return `#${operation.id} (${operation.kind} of ${valueText})`;
}

function violation(
  pair: readonly [RegisterOperation | undefined, RegisterOperation | undefined],
  message: string,
): RegisterVerdict {
  const [first, second] = pair
    .filter((operation) => operation !== undefined)
    .toSorted((left, right) => left.startMicros - right.startMicros || left.id - right.id);
  return { linearizable: false, pair: [first?.id ?? 0, second?.id ?? 0], message };
}

function endMicrosOf(operation: RegisterOperation): number {
  return operation.endMicros ?? Number.POSITIVE_INFINITY;
}
