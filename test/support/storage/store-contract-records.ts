/**
 * Helpers for the store contract tests. `createRecord` builds a record from a few fields, encoded as a coordinator would encode it.
 *
 * `collidingKeys` generates distinct keys with the same token (key hash). The hash is not cryptographic: for any two hash states, an input
 * block can be computed that leads from the first to the second. A hostile client can generate such collisions too, so a store must
 * distinguish these keys.
 */

import assert from 'node:assert/strict';
import { crc32 } from '../../../src/core/bytes/crc32.ts';
import type { Dot } from '../../../src/core/record/dot.ts';
import { nextHistory } from '../../../src/core/record/history.ts';
import { encodeRecord, type StoredRecord, type VersionFingerprint } from '../../../src/core/record/record.ts';
import type { TokenRange } from '../../../src/core/ring/token.ts';
import { murmur3 } from '../../../src/core/ring/partitioner.ts';
import { emptyRangeHash, RunningHash, type RangeHash } from '../../../src/core/merkle/range-hash.ts';
import type { MergeResult, Store, ScanCursor, ScanEntry } from '../../../src/storage/store.ts';

/** The fields of a record that matter to a test; the others have defaults. */
export interface RecordFields {
  readonly key: string | Uint8Array;
  readonly value?: string | Uint8Array;
  readonly wallMs?: number;
  readonly counter?: number;
  readonly actor?: string;
  readonly tombstone?: boolean;
  readonly expiresAtMs?: number;
  readonly contentType?: string;
  /** Whether the version was written through consensus. */
  readonly isConsensus?: boolean;
  /** The id of the version from which this version was computed. Setting it implies `isConsensus`. */
  readonly from?: Dot;
}

const encoder = new TextEncoder();

/** Encodes a record, using defaults for the fields that `fields` omits. */
export function createRecord(fields: RecordFields): StoredRecord {
  return encodeRecord(
    {
      key: bytesOf(fields.key),
      value: bytesOf(fields.value ?? ''),
      dot: {
        wallMs: fields.wallMs ?? 1_000,
        counter: fields.counter ?? 0,
        actor: fields.actor ?? 'n1.test',
      },
      tombstone: fields.tombstone ?? false,
      expiresAtMs: fields.expiresAtMs ?? 0,
      contentType: fields.contentType ?? '',
      history:
        fields.isConsensus === true || fields.from !== undefined
          ? nextHistory(fields.from && { ...fields.from, history: undefined })
          : undefined,
    },
    crc32,
    murmur3,
  );
}

/** Encodes a string as UTF-8. Returns bytes unchanged. */
export function bytesOf(text: string | Uint8Array): Uint8Array {
  return typeof text === 'string' ? encoder.encode(text) : text;
}

/** Copies only the `VersionFingerprint` fields from an object that may have other fields. */
export function digestOf(version: VersionFingerprint): VersionFingerprint {
  return {
    dot: { wallMs: version.dot.wallMs, counter: version.dot.counter, actor: version.dot.actor },
    tombstone: version.tombstone,
    expiresAtMs: version.expiresAtMs,
    checksum: version.checksum,
  };
}

/** Returns the digest of the version that the store holds after merging the record, according to the merge's `result`. */
export function storedAfter({ version }: StoredRecord, result: MergeResult): VersionFingerprint {
  return result.changed ? version : result.stored;
}

/** Scans page by page, and returns all entries. */
export async function scanAll(
  store: Pick<Store, 'scan'>,
  options: { readonly limit: number; readonly partition?: number },
): Promise<readonly ScanEntry[]> {
  const entries: ScanEntry[] = [];
  let after: ScanCursor | undefined;
  do {
    const page = await store.scan({ ...options, after });
    entries.push(...page.entries);
    after = page.next;
  } while (after !== undefined);
  return entries;
}

/** Computes the expected range hash (`RangeHash`) from a scan of the store, excluding the keys of the records in `without`. */
export async function computeHashByScan(
  store: Pick<Store, 'scan'>,
  options: { readonly partition?: number; readonly without?: readonly StoredRecord[] } = {},
): Promise<RangeHash> {
  const { partition, without = [] } = options;
  const excluded = new Set(without.map((record) => keyText(record.key)));
  const sum = new RunningHash();
  const limit = 1_000;
  for (const { key, token, fingerprint } of await scanAll(
    store,
    partition === undefined ? { limit } : { limit, partition },
  )) {
    const { wallMs, counter } = fingerprint.dot;
    if (!excluded.has(keyText(key))) sum.add({ token, wallMs, counter, checksum: fingerprint.checksum });
  }
  return sum.snapshot();
}

/** Returns the range hash that the store reports for the whole ring, which excludes hints. */
export async function wholeRingHash(store: Store): Promise<RangeHash> {
  const sums = await store.hashRanges([wholeRing], Number.POSITIVE_INFINITY);
  return sums[0] ?? emptyRangeHash;
}

export const wholeRing: TokenRange = {
  first: { high: 0, low: 0 },
  last: { high: 0xffff_ffff, low: 0xffff_ffff },
};

/** Returns the key in hex, so that distinct keys give distinct strings. */
export function keyText(key: Uint8Array): string {
  return Buffer.from(key.buffer, key.byteOffset, key.length).toString('hex');
}

/** Generates `count` distinct 32-byte keys with the same token. */
export function collidingKeys(count: number): readonly Uint8Array[] {
  const keys: Uint8Array[] = [];
  for (let index = 0; index < count; index++) {
    const args = [index, 0x5ca1ab1e, 0, index];
    args.push(...blockToZero(stateAfter(args)));
    const key = new Uint8Array(32);
    const view = new DataView(key.buffer);
    for (const [position, word] of args.entries()) view.setUint32(position * 4, word >>> 0, true);
    keys.push(key);
  }
  return keys;
}

/** The MurmurHash3 constants for each of its four lanes: two multipliers, two rotations and one addend. */
const lanes = [
  { in: 0x239b961b, out: 0xab0e9789, wordRotation: 15, stateRotation: 19, addend: 0x561ccd1b },
  { in: 0xab0e9789, out: 0x38b34ae5, wordRotation: 16, stateRotation: 17, addend: 0x0bcaa747 },
  { in: 0x38b34ae5, out: 0xa1e38b93, wordRotation: 17, stateRotation: 15, addend: 0x96cd1c35 },
  { in: 0xa1e38b93, out: 0x239b961b, wordRotation: 18, stateRotation: 13, addend: 0x32ac3b17 },
] as const;

/** Returns the hash state after processing one block of four 32-bit words, starting from the all-zero state. */
function stateAfter(args: readonly number[]): number[] {
  const state = [0, 0, 0, 0];
  for (const [lane, constants] of lanes.entries()) {
    const mixed = Math.imul(
      rotateLeft(Math.imul(args[lane] ?? 0, constants.in), constants.wordRotation),
      constants.out,
    );
    const rotated = rotateLeft((state[lane] ?? 0) ^ mixed, constants.stateRotation);
    state[lane] = (Math.imul(rotated + (state[(lane + 1) % 4] ?? 0), 5) + constants.addend) | 0;
  }
  return state;
}

/** Computes the four-word block that takes the hash from the state `start` to the all-zero state. */
function blockToZero(start: readonly number[]): number[] {
  const state = [...start];
  return lanes.map((constants, lane) => {
    const rotated = Math.imul(-constants.addend, inverseOf(5)) - (state[(lane + 1) % 4] ?? 0);
    const mixed = rotateLeft(rotated | 0, 32 - constants.stateRotation) ^ (state[lane] ?? 0);
    state[lane] = 0;
    return Math.imul(
      rotateLeft(Math.imul(mixed, inverseOf(constants.out)), 32 - constants.wordRotation),
      inverseOf(constants.in),
    );
  });
}

/** The inverse of an odd number modulo 2^32, by Newton's iteration. Each step doubles the number of correct bits. */
function inverseOf(odd: number): number {
  let inverse = odd;
  for (let step = 0; step < 5; step++) inverse = Math.imul(inverse, 2 - Math.imul(odd, inverse));
  return inverse;
}

function rotateLeft(value: number, bits: number): number {
  return (value << bits) | (value >>> (32 - bits));
}

/** Asserts that the store returns exactly these records for their keys. */
export async function assertStored(
  store: Pick<Store, 'get'>,
  ...records: readonly StoredRecord[]
): Promise<void> {
  for (const { key, token, bytes } of records) {
    const held = await store.get(key, token);
    assert.deepEqual(Buffer.from(held?.bytes ?? []), Buffer.from(bytes), keyText(key));
  }
}
