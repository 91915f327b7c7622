/** Writes entries to a new log in another folder of the data directory, as segments that look compacted. It leaves room for the store's writes. */

import type { Checksum } from '../../core/bytes/crc32.ts';
import { StoreError } from '../../core/errors.ts';
import type { Disk, DiskFile } from '../../ports/disk.ts';
import { firstGeneration } from '../log/segment-format.ts';
import { segmentPath } from '../log/segment-name.ts';
import { CompactionFile } from '../maintenance/compaction-file.ts';
import { storageLimits } from '../storage-limits.ts';

interface CopiedLogOptions {
  readonly disk: Disk;
  readonly checksum: Checksum;
  /** The folder of the copy. Its subfolder for the log must exist. */
  readonly path: string;
  readonly segmentBytesMax: number;
}

export class CopiedLog implements AsyncDisposable {
  readonly #options: CopiedLogOptions;
  #file: DiskFile | undefined;
  #segment: CompactionFile;
  #segmentCount = 0;
  #entryCount = 0;

  constructor(options: CopiedLogOptions) {
    this.#options = options;
    this.#segment = this.#createSegment();
  }

  /** Whether `flush` should be called before more entries are added. */
  get isFull(): boolean {
    return this.#segment.isFull;
  }

  /** Copies a whole entry. */
  add(entry: Uint8Array): void {
    this.#segment.add(entry, this.#entryCount++);
  }

  /** Rejects with `DISK_FULL` if the next segment would leave too little space. */
  async flush(): Promise<void> {
    if (this.#segment.end < this.#options.segmentBytesMax) return await this.#segment.flush();
    await this.finish();
    this.#segment = this.#createSegment();
  }

  /** Completes the last segment. */
  async finish(): Promise<void> {
    await this.#segment.finish(this.#entryCount);
    await this.#segment.start();
    await this[Symbol.asyncDispose]();
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#file?.close();
    this.#file = undefined;
  }

  /** The file is created by the first write. */
  #createSegment(): CompactionFile {
    const id = ++this.#segmentCount;
    const name = { firstId: id, lastId: id, generation: firstGeneration + 1 };
    return new CompactionFile({
      file: {
        write: async (...args) =>
          await (this.#file ??= await this.#createFile(segmentPath(name))).write(...args),
        sync: async () => await this.#file?.sync(),
      },
      header: { ...name, batchMark: id, sequence: this.#entryCount, isReused: false, slotBytes: 0 },
      checksum: this.#options.checksum,
    });
  }

  async #createFile(name: string): Promise<DiskFile> {
    const { disk, path, segmentBytesMax } = this.#options;
    if ((await disk.availableBytes()) < (1 + storageLimits.backupCopyHeadroom.segmentsMin) * segmentBytesMax)
      throw new StoreError(
        'DISK_FULL',
        'too little disk space is free to copy these keys. Restore fewer keys at a time',
      );
    return await disk.open(`${path}/${name}`, 'create');
  }
}
