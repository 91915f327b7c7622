/**
 * The RPC that asks a member for its copy of a key, and for the path by which that copy arrived. Operators use this RPC to trace a key
 * across all members.
 */

import type { NodeId } from '../core/config.ts';
import { isErrorCode, type ErrorCode } from '../core/errors.ts';
import { limits } from '../core/limits.ts';
import type { VersionFingerprint } from '../core/record/record.ts';
import { defineCodecs, keyField, parseNodeId, timeoutMs, type MessageCodec } from './codec-table.ts';
import { beginFrame, bodyReader, invalidFrame } from './message-frame.ts';
import { encodedLength, struct, listOf, shortText, type Field } from '../core/bytes/field-codecs.ts';

/**
 * How a version reached a node.
 * - `write`: from the coordinator of a client's write.
 * - `read`: a read found the node's copy stale (read repair or write-back).
 * - `handoff`: from a node that held it as a hint, or that doesn't own the key.
 * - `anti-entropy`: the node fetched it from a peer.
 * - `inspection`: an operator wrote it directly to this node.
 */
export const arrivalPaths = ['write', 'read', 'handoff', 'anti-entropy', 'inspection'] as const;
export type ArrivalPath = (typeof arrivalPaths)[number];

export interface Arrival {
  readonly path: ArrivalPath;
  readonly from: NodeId;
  readonly atWallMs: number;
}

export interface TracedCopy {
  readonly fingerprint: VersionFingerprint;
  readonly valueBytes: number;
  /** How the version arrived. Undefined if it was already on disk when the node started, or if the node no longer remembers its arrival. */
  readonly arrival: Arrival | undefined;
  /**
   * The siblings in this copy; empty if the key does not keep siblings. Each sibling's checksum is computed over its
   * value.
   */
  readonly siblings: readonly Omit<TracedCopy, 'siblings'>[];
}

export interface TraceKeyRequest {
  readonly kind: 'trace-key';
  readonly timeoutMs: number;
  readonly key: Uint8Array;
}

export interface KeyTraceReply {
  readonly kind: 'key-trace';
  /** Whether the sender still has every write that it acknowledged in the key's partition. */
  readonly isAuthoritative: boolean;
  /** The error code if the copy could not be read, such as `RECORD_CORRUPT`. */
  readonly failure: ErrorCode | undefined;
  readonly copy: TracedCopy | undefined;
  /** Hints that the sender stores for replicas that missed a write to the key. */
  readonly hints: readonly { readonly target: NodeId; readonly copy: TracedCopy }[];
}

export const keyTraceRequestCodecs = defineCodecs<TraceKeyRequest>({
  'trace-key': [22, { timeoutMs, key: keyField }],
});

type TracedVersion = Omit<TracedCopy, 'siblings'>;

const versionFixedBytes = 32;

/** Encodes one version. An unknown arrival is encoded as path 0. */
const versionField: Field<TracedVersion> = {
  bytes: ({ fingerprint, arrival }) =>
    versionFixedBytes + (arrival?.from ?? '').length + fingerprint.dot.actor.length,
  write: (writer, { fingerprint, valueBytes, arrival }) => {
    const { dot, expiresAtMs, tombstone, checksum } = fingerprint;
    writer
      .uint48(dot.wallMs)
      .uint16(dot.counter)
      .uint48(expiresAtMs)
      .uint8(Number(tombstone))
      .uint32(checksum);
    writer.uint32(valueBytes).uint8(arrival === undefined ? 0 : 1 + arrivalPaths.indexOf(arrival.path));
    writer.uint48(arrival?.atWallMs ?? 0);
    shortText.write(writer, arrival?.from ?? '');
    shortText.write(writer, dot.actor);
  },
  read: (reader) => {
    const time = { wallMs: reader.uint48(), counter: reader.uint16() };
    const expiresAtMs = reader.uint48();
    const tombstone = reader.uint8() === 1;
    const checksum = reader.uint32();
    const valueBytes = reader.uint32();
    const pathNumber = reader.uint8();
    const atWallMs = reader.uint48();
    const from = shortText.read(reader);
    const actor = shortText.read(reader);
    if (!/^[\x20-\x7e]+$/.test(actor))
      throw invalidFrame('the writer id of a version is not printable ASCII');
    const path = arrivalPaths[pathNumber - 1];
    if (pathNumber > 0 && path === undefined) throw invalidFrame(`unknown arrival path ${pathNumber}`);
    return {
      fingerprint: { dot: { ...time, actor }, expiresAtMs, tombstone, checksum },
      valueBytes,
      arrival: path === undefined ? undefined : { path, from: parseNodeId(from), atWallMs },
    };
  },
};

/** Layout: the version, the number of siblings, and the siblings. */
const copy: Field<TracedCopy> = {
  bytes: ({ siblings, ...stored }) =>
    [stored, ...siblings].reduce((total, item) => total + encodedLength(versionField, item), 2),
  write: (writer, { siblings, ...stored }) => {
    versionField.write(writer, stored);
    writer.uint16(siblings.length);
    for (const sibling of siblings) versionField.write(writer, sibling);
  },
  read: (reader) => ({
    ...versionField.read(reader),
    siblings: Array.from({ length: reader.uint16() }, () => versionField.read(reader)),
  }),
};

const hints = listOf(
  struct<KeyTraceReply['hints'][number]>({
    target: { ...shortText, read: (reader) => parseNodeId(shortText.read(reader)) },
    copy,
  }),
  limits.membersMax,
);

/** Layout: flags (1: `isAuthoritative`, 2: a copy follows), the failure, the copy if there is one, and the hints. */
export const keyTraceReplyCodec: MessageCodec<KeyTraceReply> = {
  kind: 'key-trace',
  kindNumber: 149,
  encode: (header, { isAuthoritative, failure = '', copy: stored, hints: hintCopies }) => {
    const copyBytes = stored === undefined ? 0 : encodedLength(copy, stored);
    const bytes = 1 + encodedLength(shortText, failure) + copyBytes + encodedLength(hints, hintCopies);
    const writer = beginFrame(header, 149, bytes);
    writer.uint8(Number(isAuthoritative) | (stored === undefined ? 0 : 2));
    shortText.write(writer, failure);
    if (stored !== undefined) copy.write(writer, stored);
    hints.write(writer, hintCopies);
    return writer.output;
  },
  decode: (frame) => {
    const reader = bodyReader(frame);
    const flags = reader.uint8();
    const code = shortText.read(reader);
    return {
      kind: 'key-trace',
      isAuthoritative: (flags & 1) !== 0,
      failure: code === '' ? undefined : isErrorCode(code) ? code : 'INTERNAL',
      copy: (flags & 2) === 0 ? undefined : copy.read(reader),
      hints: hints.read(reader),
    };
  },
};
