/**
 * The 24-byte header of every internode message, described in message-codec.ts, and a reader and a
 * writer for the fields after it. The reader checks every length before use.
 */

import { readUint16, readUint32, readUint48, writeUint16, writeUint32, writeUint48 } from '../core/bytes.ts';
import { takeBytes } from '../core/byte-pool.ts';
import { FieldReader, FieldWriter } from '../core/field-bytes.ts';
import { StoreError } from '../core/errors.ts';
import type { HlcTime } from '../core/hybrid-logical-clock.ts';

const protocolVersion = 1;
export const headerBytes = 24;

export interface MessageHeader {
  readonly epoch: number;
  /** The requester's incarnation, in a request and in its reply. */
  readonly incarnation: number;
  readonly sequence: number;
  /** The requester's monotonic time, 16 bits, from which the receiver computes the travel time of a request. */
  readonly sentTick: number;
  /** The sender's greatest clock reading. */
  readonly clock: HlcTime;
}

/** Makes a frame with its header, and space for its fields. */
export function newFrame(header: MessageHeader, kind: number, fieldBytes: number): Uint8Array {
  const bytes = takeBytes(headerBytes + fieldBytes);
  bytes[0] = protocolVersion;
  bytes[1] = kind;
  writeUint16(bytes, 2, header.sentTick);
  writeUint32(bytes, 4, header.epoch);
  writeUint32(bytes, 8, header.incarnation);
  writeUint32(bytes, 12, header.sequence);
  writeUint48(bytes, 16, header.clock.wallMs);
  writeUint16(bytes, 22, header.clock.counter);
  return bytes;
}

/** Reads the header of a frame; throws `FRAME_INVALID` or `FORMAT_UNSUPPORTED`. */
export function readHeader(bytes: Uint8Array): MessageHeader {
  if (bytes.length < headerBytes) throw invalidFrame(`${bytes.length} bytes are too few for a message`);
  if (bytes[0] !== protocolVersion) {
    throw new StoreError(
      'FORMAT_UNSUPPORTED',
      `message version ${bytes[0]}; this node speaks ${protocolVersion}`,
    );
  }
  return {
    epoch: readUint32(bytes, 4),
    incarnation: readUint32(bytes, 8),
    sequence: readUint32(bytes, 12),
    sentTick: readUint16(bytes, 2),
    clock: { wallMs: readUint48(bytes, 16), counter: readUint16(bytes, 22) },
  };
}

export function invalidFrame(message: string): StoreError {
  return new StoreError('FRAME_INVALID', message);
}

/** Reads the fields after the header. */
export function bodyReader(frame: Uint8Array): FieldReader {
  return new FieldReader(frame, headerBytes, invalidFields);
}

function invalidFields(fault: string, frame: Uint8Array): StoreError {
  return invalidFrame(`message kind ${frame[1]} ${fault}`);
}

/** Makes a frame with its header. The caller writes its fields. */
export function beginFrame(header: MessageHeader, kind: number, fieldBytes: number): FieldWriter {
  return new FieldWriter(newFrame(header, kind, fieldBytes), headerBytes);
}
