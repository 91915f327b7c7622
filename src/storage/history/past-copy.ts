/**
 * Writes the copy of a store for `restore --as-of`: a log with only those entries of the store's log and history that concern some keys, and
 * were effective by a given time. It is read like any backup (node/backup/backup-records.ts), whose replay keeps the newest of them.
 *
 * The entries are filtered one by one, so the node needs no second index. A first pass copies the records, and a second one the pages of
 * the B+trees among them.
 */

import type { Checksum } from '../../core/bytes/crc32.ts';
import { isTreeName, parseTreeToken } from '../../core/btree/tree-name.ts';
import { badRequest, StoreError } from '../../core/errors.ts';
import type { Dot } from '../../core/record/dot.ts';
import { computeEffectiveMs } from '../../core/record/effective-time.ts';
import { readEncodedKey, readEncodedWallMs } from '../../core/record/encoded-record.ts';
import { isBackdated } from '../../core/record/imported-dot.ts';
import { keyBytes, type KeyBytes } from '../../core/record/key-bytes.ts';
import { decodeRecord, encodeRecord } from '../../core/record/record.ts';
import { buildRun } from '../../core/record/entry-run.ts';
import type { Partitioner } from '../../core/ring/partitioner.ts';
import { formatToken } from '../../core/ring/token.ts';
import { commitMarkerKey, isLedgerKey } from '../../core/transactions/ledger.ts';
import type { Clock } from '../../ports/clock.ts';
import type { Disk } from '../../ports/disk.ts';
import { readEntryChunks } from '../log/segment-entries.ts';
import {
  decodeDrop,
  decodeSegmentHeader,
  recordKind,
  segmentHeaderBytes,
  type EntryView,
} from '../log/segment-format.ts';
import { isOutputOf, type SegmentName } from '../log/segment-name.ts';
import { Segment } from '../log/segment.ts';
import { CpuThrottle } from '../maintenance/cpu-throttle.ts';
import { storageLimits } from '../storage-limits.ts';
import { CommitEvidence } from './commit-evidence.ts';
import { CopiedLog } from './copied-log.ts';

export interface PastQuery {
  readonly asOfMs: number;
  /** Whether the record with this key is wanted. */
  readonly selects: (key: KeyBytes) => boolean;
  /** How much earlier than its arrival an imported version can be dated. */
  readonly importedAgeMsMax: number;
}

/** A file of the log or of its history. */
export interface SourceFile {
  readonly name: SegmentName;
  readonly path: string;
  readonly end: number;
}

export interface PastCopyOptions extends PastQuery {
  readonly disk: Disk;
  readonly clock: Clock;
  readonly checksum: Checksum;
  readonly partitioner: Partitioner;
  readonly segmentBytesMax: number;
  readonly signal: AbortSignal;
  /** The folder of the copy. */
  readonly path: string;
  /** The log, and the files that were retired after `asOfMs`. None may be reused until the copy is written. */
  readonly files: readonly SourceFile[];
}

/** Rejects with `BAD_REQUEST` if an import makes the time ambiguous, with `LOG_CORRUPT`, or with the disk's error. */
export async function copyPast(options: PastCopyOptions): Promise<void> {
  await using output = new CopiedLog(options);
  await new PastCopy(options, output).write();
  await output.finish();
}

class PastCopy {
  readonly #options: PastCopyOptions;
  readonly #output: CopiedLog;
  readonly #throttle: CpuThrottle;
  readonly #commits: CommitEvidence;
  /** The tokens of the copied records that may have B+trees. */
  readonly #treeTokens = new Set<string>();
  readonly #filesWithPages = new Set<SourceFile>();
  /** Whether the log has reached a version from after the time. A drop has no time of its own. */
  #hasPassedTime = false;

  constructor(options: PastCopyOptions, output: CopiedLog) {
    const { asOfMs, selects } = options;
    this.#options = options;
    this.#output = output;
    this.#throttle = new CpuThrottle({ ...options, cpuFraction: storageLimits.maintenanceCpuFractionMax });
    this.#commits = new CommitEvidence(
      ({ dot, keys }) => dot.wallMs <= asOfMs && keys.some((key) => selects(keyBytes(key))),
    );
  }

  async write(): Promise<void> {
    const { asOfMs, files } = this.#options;
    for (const file of withoutLaterOutputs(files))
      await this.#copyEntries(file, (entry, bytes) => this.#isWanted(entry, bytes, file));
    this.#markCommitted(this.#commits.listRemaining());
    const isWantedPage = ({ spaceName, payloadStart }: EntryView, bytes: Uint8Array): boolean =>
      isTreeName(spaceName) &&
      readEncodedWallMs(bytes, payloadStart) <= asOfMs &&
      this.#treeTokens.has(formatToken(parseTreeToken(spaceName)));
    if (this.#treeTokens.size > 0)
      for (const file of this.#filesWithPages) await this.#copyEntries(file, isWantedPage);
  }

  async #copyEntries(
    { path, end }: SourceFile,
    isWanted: (entry: EntryView, bytes: Uint8Array) => boolean,
  ): Promise<void> {
    const { disk, checksum } = this.#options;
    const file = await disk.open(path, 'read');
    try {
      const headerBytes = new Uint8Array(segmentHeaderBytes);
      await file.read(headerBytes, 0);
      const header = decodeSegmentHeader(headerBytes, checksum);
      if (header === undefined) throw new StoreError('LOG_CORRUPT', `the header of ${path} is corrupt`);
      for await (const { entries, bytes } of readEntryChunks(
        new Segment({ ...header, file, end }),
        this.#options,
      )) {
        await this.#throttle.runSlice(() => {
          for (const entry of entries)
            if (isWanted(entry, bytes))
              this.#output.add(bytes.subarray(entry.start, entry.start + entry.length));
        });
        if (this.#output.isFull) await this.#output.flush();
      }
    } finally {
      await file.close();
    }
  }

  #isWanted(entry: EntryView, bytes: Uint8Array, file: SourceFile): boolean {
    const { asOfMs, selects, partitioner, importedAgeMsMax } = this.#options;
    const { spaceName, payloadStart } = entry;
    // Promises and pending commits are only votes. A commit that took effect has its versions on a peer.
    if (spaceName.startsWith('.')) {
      const isPage = spaceName.startsWith('.tree');
      if (isPage && readEncodedWallMs(bytes, payloadStart) <= asOfMs) this.#filesWithPages.add(file);
      return false;
    }
    const readPayload = (): Uint8Array => bytes.subarray(payloadStart, entry.start + entry.length);
    if (entry.kind !== recordKind) {
      // A hint that was delivered later was still a copy at the time. A record that was dropped later has moved to other replicas.
      const drop = spaceName === '' || !this.#hasPassedTime ? decodeDrop(readPayload()) : undefined;
      return drop !== undefined && selects(keyBytes(drop.key));
    }
    this.#hasPassedTime ||= readEncodedWallMs(bytes, payloadStart) > asOfMs;
    const key = readEncodedKey(bytes, payloadStart);
    if (isLedgerKey(key)) {
      if (spaceName === '') this.#markCommitted(this.#commits.add(decodeRecord(readPayload(), partitioner)));
      return false;
    }
    if (!selects(key)) return false;
    const record = decodeRecord(readPayload(), partitioner);
    if (computeEffectiveMs(record) > asOfMs) return false;
    if (isBackdated(record) && record.wallMs > asOfMs - importedAgeMsMax) {
      const seconds = Math.ceil(importedAgeMsMax / 1_000);
      throw badRequest(
        `an import or a merge wrote to these keys around that time, and its writes are dated up to ${seconds} seconds early. ` +
          `Choose a time at least ${seconds} seconds before it began, or as long after it ended`,
      );
    }
    if (record.isTree || record.isIntent) this.#treeTokens.add(formatToken(record.token));
    return true;
  }

  #markCommitted(ballots: readonly Dot[]): void {
    const { checksum, partitioner } = this.#options;
    for (const dot of ballots) {
      const { source, start, end } = buildRun(
        [encodeRecord({ key: commitMarkerKey(dot), dot }, checksum, partitioner)],
        checksum,
      );
      this.#output.add(source.subarray(start, end));
    }
  }
}

/** Returns the files in log order, without those whose inputs are among them too. Such an output only repeats some of their entries. */
function withoutLaterOutputs(files: readonly SourceFile[]): readonly SourceFile[] {
  return files
    .filter((file) => !files.some((other) => isOutputOf(file.name, other.name)))
    .toSorted((left, right) => left.name.firstId - right.name.firstId);
}
