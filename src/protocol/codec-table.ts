/**
 * Declarative message codecs. Each message lists its fields once, in wire order, and both the encoder and the decoder are derived from that
 * list. Fields follow the header and are big-endian. Puts, gets and their replies are on the hot path, so they have faster, hand-written
 * codecs (request-codec.ts).
 *
 * Every length is checked before use. A list at the end of a message extends to the end of the frame.
 */

import { isNodeId, type NodeId } from '../core/config.ts';
import { assert } from '../core/errors.ts';
import { decodeRecord, type StoredRecord } from '../core/record/record.ts';
import type { Token } from '../core/ring/token.ts';
import type { Partitioner } from '../core/ring/partitioner.ts';
import { keyBytes, keyView, type TokenKey } from '../core/record/key-bytes.ts';
import type { RangeHash } from '../core/merkle/range-hash.ts';
import { FieldReader } from '../core/bytes/field-io.ts';
import { encodedLength, struct, uint32, type Field, type StructFields } from '../core/bytes/field-codecs.ts';
import {
  beginFrame,
  headerBytes,
  invalidFieldsError,
  invalidFrame,
  type MessageHeader,
} from './message-frame.ts';

/** The codec for one kind of message. */
export interface MessageCodec<Message extends { readonly kind: string }> {
  readonly kind: Message['kind'];
  /** The number that identifies this kind in the message header. */
  readonly kindNumber: number;
  encode(header: MessageHeader, message: Message): Uint8Array;
  /** Throws `FRAME_INVALID`, or `RECORD_INVALID` for an invalid record. Records and keys are views into the frame. */
  decode(frame: Uint8Array, partitioner: Partitioner): Message;
}

/** Creates a codec from hand-written encode and decode functions. */
export function defineCodec<Message extends { readonly kind: string }>(
  kind: Message['kind'],
  kindNumber: number,
  encode: (header: MessageHeader, message: Message) => Uint8Array,
  decode: (frame: Uint8Array, partitioner: Partitioner) => Message,
): MessageCodec<Message> {
  return { kind, kindNumber, encode, decode };
}

/** Looks up a codec by message kind, or by the kind number in a frame. A message that none of the codecs covers is a type error. */
export class CodecTable<Codec extends MessageCodec<{ readonly kind: string }>> {
  readonly #byKind: ReadonlyMap<string, Codec>;
  readonly #byKindNumber: readonly (Codec | undefined)[];

  constructor(codecs: readonly Codec[]) {
    this.#byKind = new Map(codecs.map((codec) => [codec.kind, codec]));
    this.#byKindNumber = Array.from({ length: 256 }, (_, kindNumber) =>
      codecs.find((codec) => codec.kindNumber === kindNumber),
    );
  }

  encode(header: MessageHeader, message: ReturnType<Codec['decode']>): Uint8Array {
    const codec = this.#byKind.get(message.kind);
    assert(codec !== undefined, 'every message kind must have a codec');
    return codec.encode(header, message);
  }

  /** Throws the same errors as `MessageCodec.decode`. */
  decode(frame: Uint8Array, partitioner: Partitioner): ReturnType<Codec['decode']> {
    const codec = this.#byKindNumber[frame[1] ?? 0];
    if (codec === undefined) throw invalidFrame(`message kind ${frame[1]} is unknown`);
    return codec.decode(frame, partitioner) as ReturnType<Codec['decode']>;
  }
}

/** The codec for a message that consists only of declared fields. */
export interface StructCodec<Message extends { readonly kind: string }> extends MessageCodec<Message> {
  frameBytes(message: Message): number;
}

/** The fields of one kind in a union of messages. */
type FieldsOfKind<Message, Kind> = Message extends { readonly kind: infer MessageKind }
  ? Kind extends MessageKind
    ? StructFields<Omit<Message, 'kind'>>
    : never
  : never;

/** Creates codecs from a table that gives the number and the fields of each message kind. */
export function defineCodecs<Message extends { readonly kind: string }>(table: {
  readonly [Kind in Message['kind']]: readonly [number: number, fields: FieldsOfKind<Message, Kind>];
}): readonly StructCodec<Message>[] {
  const rows = Object.entries(table) as [Message['kind'], [number, StructFields<Message>]][];
  return rows.map(([kind, [kindNumber, fields]]) => {
    const body = struct<Message>(fields);
    return {
      kind,
      kindNumber,
      frameBytes: (message) => headerBytes + encodedLength(body, message),
      encode: (header, message) => {
        const writer = beginFrame(header, kindNumber, encodedLength(body, message));
        body.write(writer, message);
        return writer.output;
      },
      decode: (frame, partitioner) => ({ ...body.read(new BodyReader(frame, partitioner)), kind }),
    };
  });
}

/** The length of a message's frame, in bytes. */
export function frameBytes<Message extends { readonly kind: string }>(
  codecs: readonly StructCodec<Message>[],
  message: Message,
): number {
  return codecs.find(({ kind }) => kind === message.kind)?.frameBytes(message) ?? 0;
}

/** The requester's timeout, in whole milliseconds. */
export const timeoutMs: Field<number> = {
  ...uint32,
  write: (writer, value) => writer.uint32(Math.ceil(value)),
};

export const token: Field<Token> = {
  bytes: 8,
  write: (writer, { high, low }) => writer.uint32(high).uint32(low),
  read: (reader) => ({ high: reader.uint32(), low: reader.uint32() }),
};

export const rangeHashField: Field<RangeHash> = {
  bytes: 12,
  write: (writer, { high, low, count }) => writer.uint32(high).uint32(low).uint32(count),
  read: (reader) => ({ high: reader.uint32(), low: reader.uint32(), count: reader.uint32() }),
};

/** Encodes a key that fills the rest of the frame. */
export const keyField: Field<Uint8Array> = {
  bytes: ({ length }) => length,
  write: (writer, value) => writer.bytes(value),
  read: (reader) => {
    if (reader.remainingBytes === 0) throw invalidFrame('the key is missing from the message');
    return reader.bytes(reader.remainingBytes);
  },
};

/** Encodes a record. It needs no length prefix, because a record begins with its own length. */
export const record: Field<StoredRecord> = {
  bytes: ({ length }) => length,
  write: (writer, value) => writer.range(value),
  read: (reader) => decodeRecord(reader.bytes(Math.max(4, reader.peekUint32())), partitionerOf(reader)),
};

/** Like `keyField`, for a key whose token the receiver needs. */
export const tokenKey: Field<TokenKey> = {
  bytes: ({ keyLength }) => keyLength,
  write: (writer, value) => writer.bytes(keyView(value)),
  read: (reader) => {
    const bytes = keyField.read(reader);
    return { ...keyBytes(bytes), token: partitionerOf(reader).tokenOf(bytes) };
  },
};

/** Reads the declared fields of a message. */
class BodyReader extends FieldReader {
  readonly partitioner: Partitioner;

  constructor(frame: Uint8Array, partitioner: Partitioner) {
    super(frame, headerBytes, invalidFieldsError);
    this.partitioner = partitioner;
  }
}

function partitionerOf(reader: FieldReader): Partitioner {
  assert(reader instanceof BodyReader, 'expected keys and records to be fields of a declared message');
  return reader.partitioner;
}

/** Throws `FRAME_INVALID` unless the text is a node id. */
export function parseNodeId(text: string): NodeId {
  if (!isNodeId(text)) throw invalidFrame('the message contains an invalid node id');
  return text;
}

/** Parses the rest of the frame as a JSON object. Throws `FRAME_INVALID` if it is not one. */
export function readJsonObject(reader: FieldReader): Readonly<Partial<Record<string, unknown>>> {
  try {
    const value: unknown = JSON.parse(new TextDecoder().decode(reader.bytes(reader.remainingBytes)));
    if (typeof value === 'object' && value !== null) return Object.fromEntries(Object.entries(value));
  } catch {
    // Fall through to the error below.
  }
  throw invalidFrame('the message body is not a JSON object');
}
