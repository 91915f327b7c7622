/**
 * The container format of checkpoints: a file of checksummed sections, written once and read as a whole.
 *
 *   file     0  u32  magic number, which identifies the file type
 *            4  u16  format
 *            6  u16  zero
 *            8       sections
 *   section  0  u32  kind; 0 ends the file
 *            4  u32  payload bytes, at most storageLimits.sectionBytesMax
 *            8  u32  CRC-32 of the file up to the end of this section, excluding the CRC fields
 *           12       payload: self-delimiting records
 *
 * Big-endian. Each checksum continues the previous checksum. So a section that was changed, moved, lost or duplicated is detected by the
 * next section at the latest, and the last section proves that the file is complete. Each payload length is checked against the limit
 * before memory is allocated. Reading a corrupt file returns a reason instead of throwing, since callers can recover without the file.
 */

import { freeBytes } from '../../core/bytes/byte-pool.ts';
import { readUint16, readUint32, writeUint16, writeUint32 } from '../../core/bytes/bytes.ts';
import type { Checksum } from '../../core/bytes/crc32.ts';
import { assert, StoreError } from '../../core/errors.ts';
import { FileWindow } from '../log/file-window.ts';
import { storageLimits } from '../storage-limits.ts';
import type { Disk, DiskFile } from '../../ports/disk.ts';

const sectionHeaderBytes = 12;
const fileHeaderBytes = 8;
const endKind = 0;

/** The kind and version of a file. */
export interface SectionFormat {
  readonly magic: number;
  readonly format: number;
}

/** Packs records into sections and writes them to a file. Call `drain` often to limit memory use. */
export class SectionWriter {
  readonly #file: Pick<DiskFile, 'write' | 'sync'>;
  readonly #checksum: Checksum;
  #runningCrc: number;
  /** Chunks waiting to be written: the file header and completed sections. */
  #pendingChunks: Uint8Array[];
  #position = 0;
  /** File offset up to which the content has been fsynced. */
  #syncedEnd = 0;
  /** The section being filled; `#usedBytes` is 0 when there is none. */
  #section = allocateSection();
  #kind = endKind;
  #usedBytes = 0;

  constructor(options: {
    readonly file: Pick<DiskFile, 'write' | 'sync'>;
    readonly checksum: Checksum;
    readonly format: SectionFormat;
  }) {
    this.#file = options.file;
    this.#checksum = options.checksum;
    const header = new Uint8Array(fileHeaderBytes);
    writeUint32(header, 0, options.format.magic);
    writeUint16(header, 4, options.format.format);
    this.#runningCrc = options.checksum(header);
    this.#pendingChunks = [header];
  }

  /** Bytes left in the current section for a record of this kind. */
  bytesLeftFor(kind: number): number {
    const isSectionOpen = kind === this.#kind && this.#usedBytes > 0;
    return storageLimits.sectionBytesMax - (isSectionOpen ? this.#usedBytes - sectionHeaderBytes : 0);
  }

  /** Reserves zeroed space for one record. The caller must fill it before the next call. A record never spans two sections. */
  reserve(kind: number, bytes: number): Uint8Array {
    assert(bytes <= storageLimits.sectionBytesMax, 'a record must fit into one section');
    if (this.#usedBytes === 0 || kind !== this.#kind || bytes > this.bytesLeftFor(kind)) {
      this.#sealIfOpen();
      this.#kind = kind;
      this.#usedBytes = sectionHeaderBytes;
    }
    const record = this.#section.subarray(this.#usedBytes, this.#usedBytes + bytes);
    this.#usedBytes += bytes;
    return record;
  }

  /** Adds one record; its bytes are copied. */
  append(kind: number, record: Uint8Array): void {
    this.reserve(kind, record.length).set(record);
  }

  /** Writes the completed sections, and fsyncs every few sections. Each fsync must be short, because it delays the fsyncs of the log. */
  async drain(): Promise<void> {
    const chunks = this.#pendingChunks;
    if (chunks.length === 0) return;
    this.#pendingChunks = [];
    await this.#file.write(chunks, this.#position);
    for (const chunk of chunks) {
      this.#position += chunk.length;
      // No other chunk shares this buffer, so all of it can be freed.
      freeBytes(new Uint8Array(chunk.buffer));
    }
    if (this.#position - this.#syncedEnd < storageLimits.maintenanceSyncBytes) return;
    this.#syncedEnd = this.#position;
    await this.#file.sync();
  }

  /** Writes the final section and resolves to the file's length. The caller must fsync the file. */
  async finish(): Promise<number> {
    this.#sealIfOpen();
    this.#kind = endKind;
    this.#usedBytes = sectionHeaderBytes;
    this.#seal();
    await this.drain();
    freeBytes(this.#section);
    return this.#position;
  }

  /** Seals the current section, if there is one. */
  #sealIfOpen(): void {
    if (this.#usedBytes > 0) this.#seal();
  }

  #seal(): void {
    const section = this.#section.subarray(0, this.#usedBytes);
    writeUint32(section, 0, this.#kind);
    writeUint32(section, 4, this.#usedBytes - sectionHeaderBytes);
    this.#runningCrc = continueChecksum(this.#checksum, this.#runningCrc, section);
    writeUint32(section, 8, this.#runningCrc);
    if (this.#usedBytes > this.#section.length / 2) {
      this.#pendingChunks.push(section);
      this.#section = allocateSection();
    } else {
      // Copy a short section, so that it does not hold on to a large buffer.
      this.#pendingChunks.push(section.slice());
      section.fill(0);
    }
    this.#usedBytes = 0;
  }
}

function allocateSection(): Uint8Array {
  return new Uint8Array(sectionHeaderBytes + storageLimits.sectionBytesMax);
}

/** The result of reading a file. `reason` includes the file's path. */
export type SectionReadResult =
  | { readonly kind: 'read'; readonly bytes: number }
  | { readonly kind: 'rejected'; readonly reason: string };

export interface SectionReadOptions {
  readonly checksum: Checksum;
  readonly format: SectionFormat;
  /** The oldest format to accept. By default, only the current format is accepted. */
  readonly formatMin?: number;
  /**
   * Called for each section. `payload` is a view into the read buffer, valid only until the call returns or resolves. `bytesLeft` is the
   * number of file bytes after this section. Use it to validate the length of data that spans several sections.
   */
  readonly visit: (
    kind: number,
    payload: Uint8Array,
    bytesLeft: number,
    format: number,
  ) => void | Promise<void>;
}

/**
 * Reads a whole file, section by section. Returns a reason if the file is unreadable or corrupt, or if `visit` throws a `StoreError`. In
 * that case, the sections already visited are valid, but others may be missing.
 */
export async function readSections(
  disk: Disk,
  path: string,
  options: SectionReadOptions,
): Promise<SectionReadResult> {
  try {
    const file = await disk.open(path, 'read');
    try {
      return await readAll(file, options);
    } finally {
      await file.close();
    }
  } catch (error) {
    if (error instanceof StoreError) return rejected(`${path}: ${error.message}`);
    throw error;
  }
}

async function readAll(file: DiskFile, options: SectionReadOptions): Promise<SectionReadResult> {
  const { checksum, format, formatMin = format.format, visit } = options;
  const size = await file.size();
  const window = new FileWindow(file, size, 2 * (sectionHeaderBytes + storageLimits.sectionBytesMax));
  let offset = 0;
  /** Reads `length` bytes at `offset`. Returns undefined if the file is too short. */
  const readAtOffset = async (length: number): Promise<Uint8Array | undefined> => {
    if (offset + length > size) return undefined;
    await window.load(offset, length);
    const start = offset - window.start;
    return window.bytes.subarray(start, start + length);
  };
  const fileHeader = await readAtOffset(fileHeaderBytes);
  if (fileHeader === undefined)
    return rejected(`${file.path} is truncated at offset ${size}, within its header`);
  const foundFormat = readUint16(fileHeader, 4);
  const isSupported =
    foundFormat >= formatMin && foundFormat <= format.format && readUint16(fileHeader, 6) === 0;
  if (readUint32(fileHeader, 0) !== format.magic || !isSupported) {
    return rejected(`${file.path} does not have a valid header of format ${format.format}`);
  }
  let runningCrc = checksum(fileHeader);
  offset = fileHeaderBytes;
  for (;;) {
    const sectionHeader = await readAtOffset(sectionHeaderBytes);
    if (sectionHeader === undefined)
      return rejected(`${file.path} is truncated at offset ${size}, before its last section`);
    const payloadBytes = readUint32(sectionHeader, 4);
    if (payloadBytes > storageLimits.sectionBytesMax) {
      return rejected(
        `${file.path} has a section of ${payloadBytes} bytes at offset ${offset}, which exceeds the size limit`,
      );
    }
    const section = await readAtOffset(sectionHeaderBytes + payloadBytes);
    if (section === undefined)
      return rejected(`${file.path} is truncated at offset ${size}, within the section at offset ${offset}`);
    runningCrc = continueChecksum(checksum, runningCrc, section);
    if (readUint32(section, 8) !== runningCrc)
      return rejected(`${file.path} has a corrupt section at offset ${offset}`);
    offset += section.length;
    const kind = readUint32(section, 0);
    if (kind === endKind) break;
    await visit(kind, section.subarray(sectionHeaderBytes), size - offset, foundFormat);
  }
  if (offset !== size)
    return rejected(`${file.path} has trailing bytes after its last section, at offset ${offset}`);
  return { kind: 'read', bytes: size };
}

function rejected(reason: string): SectionReadResult {
  return { kind: 'rejected', reason };
}

function continueChecksum(checksum: Checksum, runningCrc: number, section: Uint8Array): number {
  return checksum(section, checksum(section, runningCrc, 0, 8), sectionHeaderBytes);
}
