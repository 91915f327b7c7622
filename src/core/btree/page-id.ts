/**
 * The id of a B+tree page: the version id of the write that created the page, followed by a sequence number.
 *
 *   0  u48  wall milliseconds
 *   6  u16  counter
 *   8  u32  CRC-32 of the writer's id (`actor`)
 *  12  u16  sequence number within the version; leaves are numbered first
 *
 * A version id is unique to one write, so a name is never reused and a page never changes. An unreferenced page is never referenced again,
 * even if a log replay restores the page.
 */

import { readUint16, readUint48, writeUint16, writeUint32, writeUint48 } from '../bytes/bytes.ts';
import { crc32 } from '../bytes/crc32.ts';
import { StoreError } from '../errors.ts';
import type { HlcTime } from '../clock/hybrid-logical-clock.ts';
import type { Dot } from '../record/dot.ts';

/** A page id, `pageIdBytes` bytes long. */
export type PageId = Uint8Array;

export const pageIdBytes = 14;
/** Length of the name prefix that identifies the version. */
export const versionIdBytes = 12;
const pagesMax = 0x1_0000;

const encoder = new TextEncoder();

/** The name prefix shared by all pages of one write, derived from its version id. */
export function encodeVersionId({ wallMs, counter, actor }: Dot): Uint8Array {
  const id = new Uint8Array(versionIdBytes);
  writeUint48(id, 0, wallMs);
  writeUint16(id, 6, counter);
  writeUint32(id, 8, crc32(encoder.encode(actor)));
  return id;
}

/** Whether the page name at `offset` has a timestamp at or after the given time. */
export function isPageWrittenSince(bytes: Uint8Array, offset: number, { wallMs, counter }: HlcTime): boolean {
  const writtenMs = readUint48(bytes, offset);
  return writtenMs === wallMs ? readUint16(bytes, offset + 6) >= counter : writtenMs > wallMs;
}

export interface NewPage {
  readonly id: PageId;
  readonly bytes: Uint8Array;
}

/** The pages that one write adds to a tree. Children come before their parents. */
export class NewPages {
  readonly pages: NewPage[] = [];
  readonly #versionId: Uint8Array;
  #bytes = 0;

  constructor(dot: Dot) {
    this.#versionId = encodeVersionId(dot);
  }

  /** Total size of the pages in bytes. */
  get bytes(): number {
    return this.#bytes;
  }

  /** Adds a page and returns its id. Throws `VALUE_TOO_LARGE` if the sequence numbers are exhausted. */
  add(bytes: Uint8Array): PageId {
    const sequence = this.pages.length;
    if (sequence === pagesMax) {
      throw new StoreError(
        'VALUE_TOO_LARGE',
        `one update may write at most ${pagesMax} pages; split it into smaller updates`,
      );
    }
    const id = new Uint8Array(pageIdBytes);
    id.set(this.#versionId);
    writeUint16(id, versionIdBytes, sequence);
    this.pages.push({ id, bytes });
    this.#bytes += bytes.length;
    return id;
  }
}
