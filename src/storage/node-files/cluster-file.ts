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
 * - compat(0.11.0): the lineage and the dropped nodes that an earlier release has recorded (`node/peers/identity/earlier-sides.ts`).
 * - Whether the node has left the cluster. If so, it must not start again on this disk, which lacks all later writes.
 *
 * These fields are updated atomically, since the cluster record determines the partitions for which the node is authoritative.
 *
 *   {"format":7,"crc":"<8 hex digits>","state":{"vouched":"0-84,90","record":{…},"promised":{…},"ballot":{…},"accepted":{…}}}
 *   {"format":6,"crc":"<8 hex digits>","state":{"vouched":"0-255","head":{"version":2,"id":"<32 hex digits>","level":6}}}
 *
 * `format` is the cluster's compatibility level (`core/cluster/cluster-level.ts`). A release that doesn't support that level refuses to open
 * the data directory, and leaves it unchanged. `crc` is the CRC-32 of the serialised state.
 */

import type { Ballot, Vote } from '../../core/cluster/ballot.ts';
import type { NodeId } from '../../core/config.ts';
import { StoreError } from '../../core/errors.ts';
import { baseLevel, firstLevel, latestLevel } from '../../core/cluster/cluster-level.ts';
import {
  initialVersion,
  type ClusterRecord,
  type ClusterRecordHeader,
} from '../../core/cluster/cluster-record.ts';
import { parseClusterRecord, serializeClusterRecord } from '../../core/cluster/cluster-record-json.ts';
import type { Disk } from '../../ports/disk.ts';
import { readVouchedPartitions } from '../migrations/vouched-partitions.ts';
import { storageLimits } from '../storage-limits.ts';
import {
  CorruptFileError,
  readChecksummed,
  writeChecksummed,
  type ChecksummedFile,
} from './checksummed-file.ts';

export const clusterFilePath = 'cluster.json';
/** The newest format that this version reads. */
export const clusterFileFormat = latestLevel;
const clusterFile: ChecksummedFile = {
  path: clusterFilePath,
  format: clusterFileFormat,
  formatMin: firstLevel,
  field: 'state',
  bytesMax: storageLimits.clusterFileBytesMax,
};

export interface ClusterState {
  readonly vouched: ReadonlySet<number>;
  /** The cluster record; undefined as long as the nodes file defines the membership. */
  readonly record?: ClusterRecord | undefined;
  /** The cluster record without its members. It is stored instead of `record` as long as the nodes file defines the membership. */
  readonly head?: ClusterRecordHeader | undefined;
  readonly vote?: Vote | undefined;
  readonly lineage?: { readonly phase: string } | undefined;
  readonly dropped?: readonly { readonly id: NodeId; readonly status: string }[] | undefined;
  /** The reason why this node is no longer a member; undefined while it is a member. */
  readonly gone?: string | undefined;
}

export class ClusterFile {
  readonly #disk: Disk;
  #state: ClusterState | undefined;
  /** The most recently saved content, used to skip saves that would change nothing. */
  #savedContent = '';
  #saveQueue: Promise<void> = Promise.resolve();
  /** Whether the file was corrupt when opened, in which case a Paxos vote may have been lost. */
  readonly isCorrupt: boolean;

  private constructor(disk: Disk, state: ClusterState | undefined, found: { readonly isCorrupt: boolean }) {
    this.#disk = disk;
    this.#state = state;
    this.isCorrupt = found.isCorrupt;
  }

  /** Throws `FORMAT_UNSUPPORTED` if the file has the format of a newer release. Disk errors are rethrown. */
  static async open(disk: Disk): Promise<ClusterFile> {
    try {
      const content = await readChecksummed(disk, clusterFile);
      const state = content === undefined ? await readLegacyState(disk) : parseState(content);
      return new ClusterFile(disk, state, { isCorrupt: false });
    } catch (error) {
      if (!(error instanceof CorruptFileError)) throw error;
      if (error.format !== undefined && error.format > clusterFileFormat) {
        const message = `${clusterFilePath} ${error.message}, and this version reads up to format ${clusterFileFormat}`;
        throw new StoreError('FORMAT_UNSUPPORTED', `${message}: start a newer version`);
      }
      return new ClusterFile(disk, { vouched: new Set() }, { isCorrupt: true });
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
        const format = requiredFormat(state);
        await writeChecksummed(this.#disk, { ...clusterFile, format }, content);
      }
      this.#savedContent = content;
      this.#state = state;
    };
    const savePromise = this.#saveQueue.then(save, save);
    this.#saveQueue = savePromise.catch(() => undefined);
    return savePromise;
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
  const levels = [record, head, vote?.accepted?.record].map((part) => part?.level ?? baseLevel);
  return Math.max(baseLevel, ...levels);
}

function serializeState({
  vouched: authoritativePartitions,
  record,
  head,
  vote,
  lineage,
  dropped,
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
    ...(dropped === undefined ? [] : [`"dropped":${JSON.stringify(dropped)}`]),
    ...(departureReason === undefined ? [] : [`"gone":${JSON.stringify(departureReason)}`]),
  ];
  return `{${fields.join(',')}}`;
}

function parseState(content: string): ClusterState {
  // The checksum matches, so `serializeState` produced this content and the cast is safe.
  const { vouched, record, head, promised, ballot, accepted, lineage, dropped, gone } = JSON.parse(
    content,
  ) as {
    readonly vouched: string;
    readonly record?: unknown;
    readonly head?: ClusterRecordHeader;
    readonly promised?: Ballot;
    readonly ballot?: Ballot;
    readonly accepted?: unknown;
    readonly lineage?: ClusterState['lineage'];
    readonly dropped?: ClusterState['dropped'];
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
    ...(dropped === undefined ? {} : { dropped }),
    ...(gone === undefined ? {} : { gone }),
  };
}

async function readLegacyState(disk: Disk): Promise<ClusterState | undefined> {
  const ranges = await readVouchedPartitions(disk);
  return ranges === undefined ? undefined : { vouched: parseRanges(ranges) };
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
