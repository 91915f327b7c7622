/**
 * Nodes that an edit of the nodes file has dropped, as the remaining members remember them.
 *
 * The remaining members can't tell what the dropped nodes hold, or whether they are still running. If those nodes are listed again with
 * their old disks, a merge could lose writes in three ways. The tombstone floor may have passed a write that only they have. The atomic
 * updates of one side may replace those of the other. And their stale values may resurrect keys whose tombstones were purged.
 *
 * Invariant: a disk from the dropped side connects to a member that has run without it only after a check has shown that the merge loses
 * nothing. Members pass their lists on in the handshake, so that the invariant also holds for nodes that get their data later.
 *
 * All functions here are pure.
 */

import { isNodeId, type NodeId } from '../config.ts';
import type { RangeHash } from '../merkle/range-hash.ts';
import { asObject, type UnknownFields } from './unknown-fields.ts';

export interface DroppedNode {
  readonly id: NodeId;
  /** Its latest known incarnation when it was dropped. Of two entries for one node, the later one counts. */
  readonly incarnation: number;
  /** `undone` if it was listed again before the edit had any effect on this node, and `back` once it has connected. */
  readonly status: 'dropped' | 'undone' | 'back';
  /** The incarnation in which it came back; 0 until then. */
  readonly backAs: number;
  /**
   * Whether it may hold the sole copy of an earlier write, because it was one of at least W dropped nodes, or a member has lost its disk.
   * The field's name is stored in `cluster.json`, and sent in the handshake.
   */
  readonly hasOnlyCopies: boolean;
  /** When it was dropped, in wall-clock ms. */
  readonly droppedAtMs: number;
  /** The highest tombstone floor at that time. */
  readonly floorAtDropMs: number;
  /** The highest floor that the members are known to have reached since. */
  readonly floorMs: number;
  /** This node's data when it dropped the node; absent if it learned of the edit from a peer, and once the node is back. */
  readonly atDrop?: DataSummary | undefined;
}

export interface DataSummary {
  /** The result of `formatHashes`. */
  readonly hashes: string;
  /** The partitions for which the node was authoritative, by `formatPartitionSet`. */
  readonly authoritative: string;
  /** The time of this node's own edit, which a peer's `droppedAtMs` does not replace. Absent in 0.6.0. */
  readonly atMs?: number;
}

/** What a remaining member tells of its partitions once a dropped node is listed again. */
export interface PartitionReport {
  readonly atDrop?: DataSummary | undefined;
  /** The partitions for which it is authoritative now; absent while it rebuilds its disk. */
  readonly authoritative?: string | undefined;
  /** The partitions that it may have updated atomically without the dropped nodes; absent if that is unknown. */
  readonly updated?: string | undefined;
}

/** The stale data that a returning node has begun to discard. */
export interface PendingDiscard {
  readonly partitions: readonly number[];
  readonly upToMs: number;
}

/** With these two limits, the list and a `PartitionReport` fit a handshake message. The oldest entries are discarded. */
const entriesMax = 32;
const hashedPartitionsMax = 4_096;
const hashDigits = 8;

/** What a node knows at start-up, while the nodes file defines the membership. */
export interface NodeListEdit {
  readonly memberIds: readonly NodeId[];
  /** The peers that were members when this node last ran, and are not listed any more. */
  readonly dropped: readonly Pick<DroppedNode, 'id' | 'incarnation'>[];
  /** The lowest write quorum that a write above the floor may have had. */
  readonly formerW: number;
  /** The machine of each former member that is a worker, if a machine's workers held only one copy of a key. */
  readonly formerMachines: ReadonlyMap<NodeId, NodeId>;
  readonly nowMs: number;
  readonly floorMinMs: number;
  readonly floorMaxMs: number;
  readonly data: DataSummary;
}

/** Records the nodes that an edit has dropped, and the earlier edits that it undoes. */
export function applyEdit(entries: readonly DroppedNode[], edit: NodeListEdit): readonly DroppedNode[] {
  const { memberIds, formerW, formerMachines, nowMs, floorMinMs, floorMaxMs, data } = edit;
  const absent = entries.filter(({ id }) => !memberIds.includes(id) && !includesId(edit.dropped, id));
  // The nodes of an undone edit may have been dropped again before this node has seen them.
  const undone = absent.filter(({ status }) => status === 'undone');
  const dropped = [...edit.dropped, ...undone];
  // Earlier edits count too, until the floor proves that the writes from before them are on all replicas. A node that is listed
  // again counts until it is back.
  const earlier = entries.filter(
    ({ status, droppedAtMs }) => status === 'dropped' && droppedAtMs >= floorMinMs,
  );
  const machines = new Set([...dropped, ...earlier].map(({ id }) => formerMachines.get(id) ?? id));
  const hasQuorum = machines.size >= formerW;
  const added = dropped.map(({ id, incarnation }): DroppedNode => ({
    id,
    // A restored cluster lets an empty disk start its incarnations again. The new drop must still outrank the one that has ended.
    incarnation: Math.max(
      incarnation,
      ...entries.map((entry) => (entry.id === id ? entry.incarnation + Number(entry.status === 'back') : 0)),
    ),
    status: 'dropped',
    backAs: 0,
    hasOnlyCopies: hasQuorum || undone.some((entry) => entry.id === id && entry.hasOnlyCopies),
    droppedAtMs: nowMs,
    floorAtDropMs: floorMaxMs,
    floorMs: floorMaxMs,
    atDrop: data,
  }));
  const isUndone = (entry: DroppedNode): boolean =>
    memberIds.includes(entry.id) &&
    data.hashes !== '' &&
    entry.atDrop?.hashes === data.hashes &&
    floorMaxMs <= entry.floorAtDropMs;
  const kept = entries
    .filter(({ id }) => !includesId(added, id))
    .map((entry): DroppedNode => {
      if (isUndone(entry)) return { ...entry, status: 'undone' };
      return hasQuorum && added.length > 0 && earlier.includes(entry)
        ? { ...entry, hasOnlyCopies: true }
        : entry;
    });
  return [...kept, ...added].slice(-entriesMax);
}

/** The entries of `reported` about edits that the holder of `known` has yet to learn of. */
export function findUnknownDrops(lists: {
  readonly known: readonly DroppedNode[];
  readonly reported: readonly DroppedNode[];
}): readonly DroppedNode[] {
  return lists.reported.filter((entry) => {
    const known = lists.known.find(({ id }) => id === entry.id);
    if (known === undefined || entry.incarnation > known.incarnation) return true;
    if (entry.status !== 'dropped' || known.status === 'back') return false;
    return known.status === 'undone' || (entry.hasOnlyCopies && !known.hasOnlyCopies);
  });
}

/**
 * Whether a remaining member has not seen a dropped node come back, and has run on without it. Its floor may then have passed a write that
 * the node has made since. Such a write is at least `floorLagMs` above the floor against which the node's disk was checked.
 */
export function hasMissedReturn(
  id: NodeId,
  lists: { readonly dropped: readonly DroppedNode[]; readonly remaining: readonly DroppedNode[] },
  { floorLagMs }: { readonly floorLagMs: number },
): boolean {
  const back = lists.dropped.find((entry) => entry.id === id && entry.status === 'back');
  const away = lists.remaining.find((entry) => entry.id === id && entry.status === 'dropped');
  if (back === undefined || away?.incarnation !== back.incarnation) return false;
  return away.floorMs > back.floorMs + floorLagMs;
}

/** Adds a peer's entries to this node's. */
export function mergeDroppedNodes(lists: {
  readonly known: readonly DroppedNode[];
  readonly reported: readonly DroppedNode[];
}): readonly DroppedNode[] {
  const merged = new Map(lists.known.map((entry) => [entry.id, entry]));
  const unknown = findUnknownDrops(lists);
  for (const entry of lists.reported) {
    const known = merged.get(entry.id);
    const hasComeBack =
      entry.status === 'back' && known?.status === 'dropped' && entry.incarnation === known.incarnation;
    if (entry.status === 'dropped' && known?.status === 'dropped')
      merged.set(entry.id, combineDrops(known, entry));
    else if (hasComeBack || unknown.includes(entry))
      merged.set(entry.id, entry.status === 'back' ? entry : { ...entry, atDrop: known?.atDrop });
  }
  return [...merged.values()].slice(-entriesMax);
}

/** Whether a node was dropped, and has not connected to a remaining member since. */
export function isAway(id: NodeId, entries: readonly DroppedNode[]): boolean {
  return entries.some((entry) => entry.id === id && entry.status === 'dropped');
}

/** Joins the hashes of all partitions of a store. Returns an empty string for too many partitions. */
export function formatHashes(partitions: number, hashOf: (partition: number) => RangeHash): string {
  if (partitions > hashedPartitionsMax) return '';
  return Array.from({ length: partitions }, (_, partition) => formatPartitionHash(hashOf(partition))).join(
    '',
  );
}

/** Whether a partition with this hash has the content that it had in the store that `hashes` describes. */
export function includesHash(hashes: string, partition: number, hash: RangeHash): boolean {
  return hashes.startsWith(formatPartitionHash(hash), partition * hashDigits);
}

/** Formats a set of partitions as a bitmap, with four partitions in each hexadecimal digit. */
export function formatPartitionSet(partitions: number, set: ReadonlySet<number>): string {
  return Array.from({ length: Math.ceil(partitions / 4) }, (_, digit) =>
    [0, 1, 2, 3].reduce((bits, bit) => bits | (Number(set.has(4 * digit + bit)) << bit), 0).toString(16),
  ).join('');
}

/** The union of two results of `formatPartitionSet`; undefined if either set is unknown. */
export function unitePartitionSets(left: string | undefined, right: string | undefined): string | undefined {
  if (left === undefined || right === undefined) return undefined;
  return Array.from({ length: Math.max(left.length, right.length) }, (_, digit) =>
    (Number.parseInt(left.charAt(digit), 16) | Number.parseInt(right.charAt(digit), 16)).toString(16),
  ).join('');
}

export function includesPartition(bitmap: string, partition: number): boolean {
  return ((Number.parseInt(bitmap.charAt(partition >> 2), 16) >> (partition & 3)) & 1) === 1;
}

/** Validates parsed JSON from a peer, which sends neither `atDrop` nor undone edits. */
export function isDroppedNode(value: unknown): value is DroppedNode {
  const entry: UnknownFields<DroppedNode> = asObject(value);
  return (
    typeof entry.id === 'string' &&
    isNodeId(entry.id) &&
    (entry.status === 'dropped' || entry.status === 'back') &&
    typeof entry.hasOnlyCopies === 'boolean' &&
    [entry.incarnation, entry.backAs, entry.droppedAtMs, entry.floorAtDropMs, entry.floorMs].every(
      (field) => typeof field === 'number',
    ) &&
    entry.atDrop === undefined
  );
}

/** Validates parsed JSON. */
export function isPartitionReport(value: unknown): value is PartitionReport {
  const report: UnknownFields<PartitionReport> = asObject(value);
  const { atDrop = { hashes: '', authoritative: '' }, authoritative = '', updated = '' } = report;
  const summary: UnknownFields<DataSummary> = asObject(atDrop);
  const fields = [summary.hashes, summary.authoritative, authoritative, updated];
  return value === report && fields.every((field) => typeof field === 'string');
}

/**
 * Combines two members' views of a drop, so that the stricter check counts. If the incarnations differ, one member may have missed the
 * node's return, and the time of its earlier drop would blame the node for the writes since.
 */
function combineDrops(known: DroppedNode, reported: DroppedNode): DroppedNode {
  const order = reported.incarnation - known.incarnation || known.droppedAtMs - reported.droppedAtMs;
  return {
    ...(order > 0 ? reported : known),
    hasOnlyCopies: known.hasOnlyCopies || reported.hasOnlyCopies,
    floorMs: Math.max(known.floorMs, reported.floorMs),
    atDrop: known.atDrop,
  };
}

function formatPartitionHash({ low }: RangeHash): string {
  return low.toString(16).padStart(hashDigits, '0');
}

function includesId(entries: readonly Pick<DroppedNode, 'id'>[], id: NodeId): boolean {
  return entries.some((entry) => entry.id === id);
}
