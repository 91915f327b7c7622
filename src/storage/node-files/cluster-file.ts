/**
 * `cluster.json`: the cluster state that a node must remember across restarts.
 *
 * The file holds:
 *
 * - The latest chosen cluster record. As long as the nodes file defines the membership, the record is stored without its members (`head`).
 * - The node's Paxos vote on the next record. If a vote were lost, two different records could be chosen for the same version.
 * - The partitions for which the node is authoritative, provided that its store has lost no data. After a membership change, the node may own new
 *   partitions whose data is still on other nodes. It must not be authoritative for those partitions until it has fetched that data, even across a
 *   restart.
 * - The lineage of its data (`core/ring/lineage.ts`). Releases before 0.6.0 ignore and drop it. Until the lineage is established,
 *   `lineage.json` has a copy, because a founder that forgot its lineage would overwrite a member's older data.
 * - The nodes that edits of the nodes file have dropped (`core/ring/dropped-nodes.ts`), the write quorum and workers with which the
 *   node last ran, and a bound on the timestamps of its writes with a lower W. Releases before 0.6.0 ignore and drop these.
 * - The scripts that the node had stored as a founder, until they are stored in the lineage that it has joined. Releases before 0.7.0
 *   ignore and drop them.
 * - Whether the node has left the cluster. If so, it must not start again on this disk, which lacks all later writes.
 *
 * These fields are updated atomically, since the cluster record determines the partitions for which the node is authoritative.
 *
 *   {"format":1,"crc":"<8 hex digits>","state":{"vouched":"0-84,90","record":{…},"promised":{…},"ballot":{…},"accepted":{…}}}
 *   {"format":2,"crc":"<8 hex digits>","state":{"vouched":"0-255","head":{"version":2,"level":2}}}
 *   {"format":5,"crc":"<8 hex digits>","state":{"vouched":"0-255","head":{"version":2,"id":"<32 hex digits>","level":5}}}
 *
 * `format` is the cluster's compatibility level (`core/ring/cluster-level.ts`). A release that doesn't support that level refuses to open
 * the data directory, and leaves it unchanged. `crc` is the CRC-32 of the serialised state. compat(0.1.0): that release stored only the
 * partitions, in `vouched-partitions.json`. That file is read if `cluster.json` does not exist.
 */

import type { Ballot, Vote } from '../../core/ring/ballot.ts';
import type { NodeId } from '../../core/config.ts';
import { StoreError } from '../../core/errors.ts';
import { featureLevels, firstLevel, latestLevel } from '../../core/ring/cluster-level.ts';
import {
  initialVersion,
  type ClusterRecord,
  type ClusterRecordHeader,
} from '../../core/ring/cluster-record.ts';
import { parseClusterRecord, serializeClusterRecord } from '../../core/ring/cluster-record-json.ts';
import type { DroppedNode, PendingDiscard } from '../../core/ring/dropped-nodes.ts';
import type { Lineage } from '../../core/ring/lineage.ts';
import type { PartitionerName } from '../../core/ring/partitioner.ts';
import type { Disk } from '../../ports/disk.ts';
import { storageLimits } from '../storage-limits.ts';
import {
  checksumHex,
  CorruptFileError,
  readChecksummed,
  readText,
  writeChecksummed,
  type ChecksummedFile,
} from './checksummed-file.ts';

export const clusterFilePath = 'cluster.json';
export const lineageCopyPath = 'lineage.json';
/** The newest format that this version reads. */
export const clusterFileFormat = latestLevel;
const legacyPath = 'vouched-partitions.json';
const clusterFile: ChecksummedFile = {
  path: clusterFilePath,
  format: clusterFileFormat,
  formatMin: firstLevel,
  field: 'state',
  bytesMax: storageLimits.clusterFileBytesMax,
};
const lineageCopy: ChecksummedFile = { ...clusterFile, path: lineageCopyPath, format: 1 };

/** A stored value, with one character for each of its bytes. */
export interface SavedValue {
  readonly contentType: string;
  readonly text: string;
}

export interface ClusterState {
  readonly vouched: ReadonlySet<number>;
  /** The cluster record; undefined as long as the nodes file defines the membership. */
  readonly record?: ClusterRecord | undefined;
  /** The cluster record without its members. It is stored instead of `record` as long as the nodes file defines the membership. */
  readonly head?: ClusterRecordHeader | undefined;
  readonly vote?: Vote | undefined;
  readonly lineage?: Lineage | undefined;
  /** True if the node has taken its lineage from a peer, instead of founding it. */
  readonly hasJoined?: boolean | undefined;
  /** See `replica/peers/identity/unmerged-scripts.ts`. */
  readonly scripts?: readonly SavedValue[] | undefined;
  readonly dropped?: readonly DroppedNode[] | undefined;
  readonly discarding?: PendingDiscard | undefined;
  /** The write quorum with which the node last ran. */
  readonly w?: number | undefined;
  /** The node may hold writes up to this timestamp that have fewer than `w` copies, because of a lower W or a lost disk. */
  readonly lowerWUpToMs?: number | undefined;
  /** The machine of each worker in that run, if the replicas of every key were on different machines. */
  readonly machines?: readonly (readonly [NodeId, NodeId])[] | undefined;
  /** The reason why this node is no longer a member; undefined while it is a member. */
  readonly gone?: string | undefined;
}

export class ClusterFile {
  readonly #disk: Disk;
  readonly #formatMin: number;
  #state: ClusterState | undefined;
  /** The most recently saved content, used to skip saves that would change nothing. */
  #savedContent = '';
  #savedLineage: string | undefined;
  #saveQueue: Promise<void> = Promise.resolve();
  /** Whether the file was corrupt when opened, in which case a Paxos vote may have been lost. */
  readonly isCorrupt: boolean;

  private constructor(disk: Disk, formatMin: number, state: ClusterState | undefined, isCorrupt: boolean) {
    this.#disk = disk;
    this.#formatMin = formatMin;
    this.#state = state;
    this.isCorrupt = isCorrupt;
  }

  /** Throws `FORMAT_UNSUPPORTED` if the file has the format of a newer release. Disk errors are rethrown. */
  static async open(disk: Disk, partitioner: PartitionerName = 'murmur3'): Promise<ClusterFile> {
    // Earlier releases ignore the partitioner's marker and would misread the store, so they must refuse it at every level.
    const formatMin = partitioner === 'murmur3' ? firstLevel : featureLevels.partitioners;
    try {
      const content = await readChecksummed(disk, clusterFile);
      const state = content === undefined ? await readFallbackState(disk) : parseState(content);
      return new ClusterFile(disk, formatMin, state, false);
    } catch (error) {
      if (!(error instanceof CorruptFileError)) throw error;
      if (error.format !== undefined && error.format > clusterFileFormat) {
        const message = `${clusterFilePath} ${error.message}, and this version reads up to format ${clusterFileFormat}`;
        throw new StoreError('FORMAT_UNSUPPORTED', `${message}: start a newer version`);
      }
      return new ClusterFile(disk, formatMin, (await readLineageCopy(disk)) ?? { vouched: new Set() }, true);
    }
  }

  /**
   * The saved state; undefined in a new data directory. If the file was corrupt, the node is authoritative for no partition, so all partitions are
   * compared with the other replicas again.
   */
  get state(): ClusterState | undefined {
    return this.#state;
  }

  /**
   * Replaces the state, and resolves once the new state is durable. Concurrent calls are serialised, and each `transform` receives the result
   * of the previous call.
   */
  update(transform: (state: ClusterState) => ClusterState): Promise<void> {
    const save = async (): Promise<void> => {
      const state = transform(this.#state ?? { vouched: new Set() });
      const content = serializeState(state);
      if (content !== this.#savedContent) {
        await this.#copyLineage(state);
        const format = Math.max(this.#formatMin, requiredFormat(state));
        await writeChecksummed(this.#disk, { ...clusterFile, format }, content);
      }
      this.#savedContent = content;
      this.#state = state;
    };
    const savePromise = this.#saveQueue.then(save, save);
    this.#saveQueue = savePromise.catch(() => undefined);
    return savePromise;
  }

  async #copyLineage(state: ClusterState): Promise<void> {
    const content = serializeLineageCopy(state);
    if (content === undefined) {
      if (serializeLineageCopy(this.#state) !== undefined) await this.#disk.remove(lineageCopy.path);
    } else if (content !== this.#savedLineage) await writeChecksummed(this.#disk, lineageCopy, content);
    this.#savedLineage = content;
  }
}

/** The id of the cluster to which a data directory belongs; undefined if it has none yet. */
export function getClusterId(state: ClusterState | undefined): string | undefined {
  return (state?.record ?? state?.head)?.id;
}

/** Converts a cluster record to the fields of `ClusterState` that store it. */
export function toStoredFields(record: ClusterRecord): Pick<ClusterState, 'record' | 'head'> {
  if (!record.followsFile) return { record };
  const { version, id, level, settings } = record;
  if (version === initialVersion) return {};
  return {
    head: {
      version,
      ...(id === undefined ? {} : { id }),
      level,
      ...(settings === undefined ? {} : { settings }),
    },
  };
}

/**
 * The file format is the highest compatibility level that the node uses or has voted for. A release that does not support that level then
 * refuses to start.
 */
function requiredFormat({ record, head, vote }: ClusterState): number {
  const levels = [record, head, vote?.accepted?.record].map((part) => part?.level ?? firstLevel);
  return Math.max(...levels);
}

function serializeState({
  vouched: authoritativePartitions,
  record,
  head,
  vote,
  lineage,
  hasJoined,
  scripts,
  dropped,
  discarding,
  w,
  lowerWUpToMs,
  machines,
  gone: departureReason,
}: ClusterState): string {
  const accepted = vote?.accepted;
  const fields = [
    `"vouched":"${formatRanges([...authoritativePartitions].toSorted((left, right) => left - right))}"`,
    ...(record === undefined ? [] : [`"record":${serializeClusterRecord(record)}`]),
    ...(head === undefined ? [] : [`"head":${JSON.stringify(head)}`]),
    ...(vote === undefined ? [] : [`"promised":${JSON.stringify(vote.promised)}`]),
    ...(accepted === undefined
      ? []
      : [
          `"ballot":${JSON.stringify(accepted.ballot)}`,
          `"accepted":${serializeClusterRecord(accepted.record)}`,
        ]),
    ...(lineage === undefined ? [] : [`"lineage":${JSON.stringify(lineage)}`]),
    ...(hasJoined === true ? ['"hasJoined":true'] : []),
    ...(scripts === undefined ? [] : [`"scripts":${JSON.stringify(scripts)}`]),
    ...(dropped === undefined ? [] : [`"dropped":${JSON.stringify(dropped)}`]),
    ...(discarding === undefined ? [] : [`"discarding":${JSON.stringify(discarding)}`]),
    ...(w === undefined ? [] : [`"w":${w}`]),
    ...(lowerWUpToMs === undefined ? [] : [`"lowerWUpToMs":${lowerWUpToMs}`]),
    ...(machines === undefined ? [] : [`"machines":${JSON.stringify(machines)}`]),
    ...(departureReason === undefined ? [] : [`"gone":${JSON.stringify(departureReason)}`]),
  ];
  return `{${fields.join(',')}}`;
}

function parseState(content: string): ClusterState {
  // The checksum matches, so `serializeState` produced this content and the cast is safe.
  const {
    vouched,
    record,
    head,
    promised,
    ballot,
    accepted,
    lineage,
    hasJoined,
    scripts,
    dropped,
    discarding,
    w,
    lowerWUpToMs,
    machines,
    gone,
  } = JSON.parse(content) as {
    readonly vouched: string;
    readonly record?: unknown;
    readonly head?: ClusterRecordHeader;
    readonly promised?: Ballot;
    readonly ballot?: Ballot;
    readonly accepted?: unknown;
    readonly lineage?: Lineage;
    readonly hasJoined?: boolean;
    readonly scripts?: readonly SavedValue[];
    readonly dropped?: readonly DroppedNode[];
    readonly discarding?: PendingDiscard;
    readonly w?: number;
    readonly lowerWUpToMs?: number;
    readonly machines?: ClusterState['machines'];
    readonly gone?: string;
  };
  const toRecord = (value: unknown): ClusterRecord => parseClusterRecord(JSON.stringify(value));
  return {
    vouched: parseRanges(vouched),
    ...(record === undefined ? {} : { record: toRecord(record) }),
    ...(head === undefined ? {} : { head }),
    ...(promised === undefined
      ? {}
      : { vote: { promised, ...(ballot && { accepted: { ballot, record: toRecord(accepted) } }) } }),
    ...(lineage === undefined ? {} : { lineage }),
    ...(hasJoined === undefined ? {} : { hasJoined }),
    ...(scripts === undefined ? {} : { scripts }),
    ...(dropped === undefined ? {} : { dropped }),
    ...(discarding === undefined ? {} : { discarding }),
    ...(w === undefined ? {} : { w }),
    ...(lowerWUpToMs === undefined ? {} : { lowerWUpToMs }),
    ...(machines === undefined ? {} : { machines }),
    ...(gone === undefined ? {} : { gone }),
  };
}

/** Undefined if the node has founded nothing yet, or has met every member. */
function serializeLineageCopy(state: ClusterState | undefined): string | undefined {
  const { lineage, hasJoined } = state ?? {};
  if (lineage === undefined || lineage.phase === 'empty' || lineage.phase === 'established') return undefined;
  return serializeState({ vouched: new Set(), lineage, hasJoined });
}

/** What other files tell if `cluster.json` does not exist. */
async function readFallbackState(disk: Disk): Promise<ClusterState | undefined> {
  const names = new Set((await disk.list('')).map(({ name }) => name));
  if (names.has(lineageCopy.path)) return await readLineageCopy(disk);
  return names.has(legacyPath) ? await readLegacyState(disk) : undefined;
}

/** Undefined if the copy is missing or corrupt too. */
async function readLineageCopy(disk: Disk): Promise<ClusterState | undefined> {
  try {
    const content = await readChecksummed(disk, lineageCopy);
    return content === undefined ? undefined : parseState(content);
  } catch (error) {
    if (error instanceof CorruptFileError) return undefined;
    throw error;
  }
}

async function readLegacyState(disk: Disk): Promise<ClusterState | undefined> {
  const text = await readText(disk, legacyPath, clusterFile.bytesMax);
  if (text === undefined) return undefined;
  const match = /^\{"format":1,"crc":"([0-9a-f]{8})","partitions":"([0-9,-]*)"\}\n$/.exec(text);
  const [, crc, ranges = ''] = match ?? [];
  if (crc !== checksumHex(ranges)) throw new CorruptFileError('does not match its checksum');
  return { vouched: parseRanges(ranges) };
}

/** Parses a list of ranges such as `0-84,90`. */
function parseRanges(ranges: string): ReadonlySet<number> {
  const partitions = new Set<number>();
  for (const range of ranges.split(',').filter((part) => part !== '')) {
    const [first = Number.NaN, last = first] = range.split('-').map(Number);
    for (let partition = first; partition <= last; partition++) partitions.add(partition);
  }
  return partitions;
}

/** Formats ascending numbers as `0-84,90`. */
function formatRanges(partitions: readonly number[]): string {
  const ranges: string[] = [];
  for (let index = 0; index < partitions.length;) {
    const first = partitions[index] ?? 0;
    let last = first;
    while (partitions[index + 1] === last + 1) {
      index++;
      last++;
    }
    ranges.push(first === last ? `${first}` : `${first}-${last}`);
    index++;
  }
  return ranges.join(',');
}
