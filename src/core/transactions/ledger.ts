/**
 * A ledger holds transaction records: each entry marks a multi-key transaction as committed or aborted. Each node has several ledgers for
 * the transactions that it coordinates. A ledger is the value of a key, and is updated by consensus like any other key.
 *
 *   value  0  u8   format, 1
 *          1       entries
 *   entry  0  u48  the transaction's ballot: wall milliseconds
 *          6  u16  counter
 *          8  u8   length of the actor
 *          9       actor
 *             u8   0 aborted, 1 committed
 *             u16  number of keys, if committed; then each key, preceded by its length (u16)
 *
 * A ledger's key is `@db0/steps/<node>/<number>`. It belongs to no key group, and keeps no siblings.
 */

import { allocateBytes } from '../bytes/byte-pool.ts';
import { FieldReader, FieldWriter } from '../bytes/field-io.ts';
import { encodedLength, listOf, shortText, type Field } from '../bytes/field-codecs.ts';
import { StoreError } from '../errors.ts';
import { formatDot, type Dot } from '../record/dot.ts';
import { startsWith, type KeyBytes } from '../record/key-bytes.ts';

export interface LedgerEntry {
  readonly dot: Dot;
  readonly isCommitted: boolean;
  /** The keys that still hold unresolved intents of the transaction. */
  readonly keys: readonly Uint8Array[];
}

const format = 1;
const encoder = new TextEncoder();
const internalPrefix = encoder.encode('@db0/');
const ledgerPrefix = encoder.encode('@db0/steps/');
/** Maximum number of transaction records in a ledger: far more than a node has in flight. */
const entriesMax = 100_000;

export function ledgerKey(nodeId: string, index: number): Uint8Array {
  return encoder.encode(`@db0/steps/${nodeId}/${index}`);
}

/** In a copy for `restore --as-of`, which has no ledgers, this key exists if the transaction has committed. */
export function commitMarkerKey(ballot: Dot): Uint8Array {
  return encoder.encode(`@db0/steps/committed/${formatDot(ballot)}`);
}

/**
 * Whether a key is internal, that is, starts with `@db0/`. Client keys of database 0 are stored without that prefix, so they cannot collide
 * with internal keys.
 */
export function isInternalKey(key: KeyBytes): boolean {
  return startsWith(key, internalPrefix);
}

export function isLedgerKey(key: KeyBytes): boolean {
  return key.keyLength > ledgerPrefix.length && startsWith(key, ledgerPrefix);
}

/** Returns the id of the node that owns a ledger; undefined if the key is not a ledger. */
export function parseLedgerNode(key: KeyBytes): string | undefined {
  if (!isLedgerKey(key)) return undefined;
  const { source, keyStart, keyLength } = key;
  const name = new TextDecoder().decode(
    source.subarray(keyStart + ledgerPrefix.length, keyStart + keyLength),
  );
  return name.slice(0, Math.max(0, name.lastIndexOf('/')));
}

/** An upper bound on the size of a ledger with one entry, apart from that entry's keys. */
export const ledgerOverheadBytes = 128;

/** The size of these keys in an entry. */
export function listedKeyBytes(keys: readonly Uint8Array[]): number {
  return keys.reduce((sum, key) => sum + 2 + key.length, 0);
}

const entryField: Field<LedgerEntry> = {
  bytes: ({ dot, keys }) => 8 + encodedLength(shortText, dot.actor) + 3 + listedKeyBytes(keys),
  write: (writer, { dot, isCommitted, keys }) => {
    shortText.write(writer.uint48(dot.wallMs).uint16(dot.counter), dot.actor);
    writer.uint8(Number(isCommitted)).uint16(keys.length);
    for (const key of keys) writer.uint16(key.length).bytes(key);
  },
  read: (reader) => {
    const dot = { wallMs: reader.uint48(), counter: reader.uint16(), actor: shortText.read(reader) };
    const isCommitted = reader.uint8() === 1;
    const keys = Array.from({ length: reader.uint16() }, () => reader.bytes(reader.uint16()));
    return { dot, isCommitted, keys };
  },
};
const entriesField = listOf(entryField, entriesMax);

export function encodeLedger(entries: readonly LedgerEntry[]): Uint8Array {
  const writer = new FieldWriter(allocateBytes(1 + encodedLength(entriesField, entries))).uint8(format);
  entriesField.write(writer, entries);
  return writer.output;
}

/** Decodes a ledger. Throws `FORMAT_UNSUPPORTED` for an unknown format, and `RECORD_INVALID` for malformed bytes. */
export function decodeLedger(value: Uint8Array | undefined): readonly LedgerEntry[] {
  if (value === undefined) return [];
  if (value[0] !== format)
    throw new StoreError(
      'FORMAT_UNSUPPORTED',
      `transaction ledger has unsupported format ${value[0]}; this release reads only format 1`,
    );
  return entriesField.read(
    new FieldReader(value, 1, (problem) => new StoreError('RECORD_INVALID', `transaction ledger ${problem}`)),
  );
}
