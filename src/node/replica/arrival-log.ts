/**
 * Remembers how recent versions reached this node: through a client write, a hint or a repair. It is consulted only when an operator asks
 * why a replica has a certain version.
 *
 * The latest arrivals are stored in an off-heap ring buffer, so a busy node can record hundreds of thousands per second at almost no cost.
 * A search scans the whole buffer, but searches are rare. If a version is not found, it was already on disk when the node started, or its
 * entry has been overwritten.
 */

import type { NodeId } from '../../core/config.ts';
import { replicaLimits } from '../base/replica-limits.ts';
import { limits } from '../../core/limits.ts';
import type { StoredRecord } from '../../core/record/record.ts';
import { writeVersionWords, type HashedVersion } from '../../core/merkle/range-hash.ts';
import { arrivalPaths, type Arrival, type ArrivalPath } from '../../protocol/key-trace-messages.ts';

/** How a version arrived and from which node, packed into one number to avoid an allocation per request. 0 means unknown. */
export type ArrivalOrigin = number;

/** A version that can write its identity as five 32-bit words (core/merkle/range-hash.ts). */
export type ArrivedVersion = Pick<StoredRecord, 'writeVersionWords'>;

/**
 * The number of 32-bit words per row. Words 0 to 4 identify the version. Word 5 holds the upper 16 bits of the arrival time in its high
 * half, and the origin in its low half. Word 6 holds the lower 32 bits of the time. Word 7 is unused.
 */
const rowWords = 8;
/** Initial number of rows. It is small because simulations start thousands of nodes, each of which needs few rows. */
const rowsMin = 256;

export class ArrivalLog {
  /** Current and former members. An origin refers to a member by its index in this list. */
  readonly #members: NodeId[];
  readonly #rowsMax: number;
  /** The ring buffer, with one row per arrival. Once it has `#rowsMax` rows, each new arrival overwrites the oldest. */
  #words: Uint32Array;
  /** The index in `#words` at which the next row is written. */
  #nextOffset = 0;

  constructor(members: readonly NodeId[], rowsMax: number = replicaLimits.arrivalLogSize) {
    this.#members = [...members];
    this.#rowsMax = rowsMax;
    this.#words = new Uint32Array(Math.min(rowsMin, rowsMax) * rowWords);
  }

  /** Adds any members that are not yet known, up to a total of `limits.membersMax`. */
  addMembers(members: readonly NodeId[]): void {
    for (const id of members) {
      if (!this.#members.includes(id) && this.#members.length < limits.membersMax) this.#members.push(id);
    }
  }

  /** The origin to pass to `record`; 0 if `from` is not a member. The path `change` is recorded as `write`, and `replay` as `handoff`. */
  encodeOrigin(source: ArrivalPath | 'change' | 'replay', from: NodeId): ArrivalOrigin {
    const path = source === 'change' ? 'write' : source === 'replay' ? 'handoff' : source;
    const memberIndex = this.#members.indexOf(from);
    return memberIndex < 0 ? 0 : 1 + arrivalPaths.indexOf(path) * limits.membersMax + memberIndex;
  }

  /** True if this node fetched the version through anti-entropy, in which case no other node is waiting for an acknowledgement. */
  isFromAntiEntropy(origin: ArrivalOrigin): boolean {
    return origin !== 0 && decodePath(origin) === 'anti-entropy';
  }

  /** Records the arrival of a version. */
  record(version: ArrivedVersion, origin: ArrivalOrigin, nowWallMs: number): void {
    if (this.#nextOffset === this.#words.length) this.#growOrWrap();
    const words = this.#words;
    const offset = this.#nextOffset;
    version.writeVersionWords(words, offset);
    words[offset + 5] = (Math.floor(nowWallMs / 0x1_0000_0000) << 16) | origin;
    words[offset + 6] = nowWallMs;
    this.#nextOffset = offset + rowWords;
  }

  #growOrWrap(): void {
    if (this.#words.length < this.#rowsMax * rowWords) {
      const words = new Uint32Array(Math.min(2 * this.#words.length, this.#rowsMax * rowWords));
      words.set(this.#words);
      this.#words = words;
    } else {
      this.#nextOffset = 0;
    }
  }

  /** Searches the whole buffer for the last arrival of this version; undefined if it is not remembered. */
  find(version: HashedVersion): Arrival | undefined {
    const needle = new Uint32Array(5);
    writeVersionWords(version, needle, 0);
    return this.#find(needle);
  }

  /** Like `find`, but ignores the checksum, which is lost when a write is merged with its siblings into one record. */
  findWrite(write: Omit<HashedVersion, 'checksum'>): Arrival | undefined {
    const needle = new Uint32Array(5);
    writeVersionWords({ ...write, checksum: 0 }, needle, 0);
    return this.#find(needle.subarray(0, 4));
  }

  /** Finds the latest row that starts with the words in `needle`. */
  #find(needle: Uint32Array): Arrival | undefined {
    const words = this.#words;
    const rowCount = words.length / rowWords;
    for (let age = 1; age <= rowCount; age++) {
      const offset = ((this.#nextOffset / rowWords - age + rowCount) % rowCount) * rowWords;
      if (needle.every((word, index) => words[offset + index] === word)) return this.#readArrival(offset);
    }
    return undefined;
  }

  #readArrival(offset: number): Arrival | undefined {
    const word = this.#words[offset + 5] ?? 0;
    const origin = word & 0xffff;
    if (origin === 0) return undefined;
    const path = decodePath(origin);
    const from = this.#members[(origin - 1) % limits.membersMax];
    if (path === undefined || from === undefined) return undefined;
    return { path, from, atWallMs: (word >>> 16) * 0x1_0000_0000 + (this.#words[offset + 6] ?? 0) };
  }
}

function decodePath(origin: ArrivalOrigin): ArrivalPath | undefined {
  return arrivalPaths[Math.floor((origin - 1) / limits.membersMax)];
}
