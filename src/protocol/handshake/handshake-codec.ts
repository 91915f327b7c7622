/**
 * The wire format of the handshake that two nodes run before they exchange frames. Integers are big-endian.
 *
 *   preface  0  u32  00 'M' 'D' 'N' (no HTTP request or Redis command starts with a zero byte)
 *            4  u8   the highest protocol version that the sender supports
 *   message  0  u8   kind: 1 hello, 2 welcome, 3 refusal, 4 known incarnation, 5 record version, 6 cluster offer, 7 release
 *            1  u16  length of the body, at most 600 except in a release message
 *            3       body
 *   hello    0  u32  incarnation counter
 *            4  u32  incarnation nonce, see `core/cluster/incarnation.ts`
 *            8  u32  placement epoch
 *           12  u32  placement fingerprint
 *           16  u48  number of entries in the node's log at startup, see `core/cluster/incarnation.ts`
 *           22  u32  incarnation counter at which the current disk generation began
 *           26  u8   length of the node id, then the id
 *               u8   length of the cluster name, then the name in UTF-8. A node with a cluster id appends "/" and the id
 *               u8   length of the disk generation, then the generation
 *               u8   length of the siblings setting (`siblings-setting.ts`), then the setting; both are omitted if it is empty
 *                    and nothing follows
 *               u8   length of the partitioner's name, then the name; both are omitted for `murmur3`
 *   welcome          empty
 *   refusal  0  u8   reason, see `refusalCodes`
 *            1       message for the operator: printable ASCII, at most 500 bytes
 *   known incarnation  precedes      a refusal that is caused by another incarnation of the refused node, and identifies that incarnation
 *            0  u32  incarnation counter
 *            4  u32  incarnation nonce
 *   record version   precedes a refusal sent to a non-member
 *            0  u32  version of the sender's cluster record
 *   cluster offer    precedes every refusal sent by a node that has a cluster id
 *            0  u8   1 if the sender has seen the receiver before with the same disk generation, else 0
 *            1       the sender's cluster id, 32 hexadecimal digits
 *           33       the sender's disk generation
 *   release          completes the hello, once the sender has the other end's preface
 *            0       JSON: `{"release":"0.12.0"}`. Unknown fields are ignored, so this is the place for new ones
 *
 * Each side sends its preface once, before its first message. The connection uses the lower of the two versions, provided that both sides
 * support it. This allows rolling upgrades. Once a cluster's compatibility level has been raised, its nodes refuse nodes that don't support
 * that level. The preface and the refusal have the same
 * format in all versions, so that incompatible nodes can still log why they cannot connect.
 */

import { readUint16, readUint32, writeUint32 } from '../../core/bytes/bytes.ts';
import { FieldReader, FieldWriter } from '../../core/bytes/field-io.ts';
import { isNodeId, type NodeId } from '../../core/config.ts';
import { StoreError } from '../../core/errors.ts';
import { isClusterId } from '../../core/cluster/cluster-id.ts';
import { baseLevel, latestLevel } from '../../core/cluster/cluster-level.ts';
import { isPartitionerName, type PartitionerName } from '../../core/ring/partitioner.ts';
import {
  isGenerationId,
  type IncarnationWithLog,
  type IncarnationId,
} from '../../core/cluster/incarnation.ts';
import { asObject, type UnknownFields } from '../../core/cluster/unknown-fields.ts';
import type { ClusterOffer } from '../../ports/transport.ts';

export interface ProtocolRange {
  readonly oldest: number;
  readonly latest: number;
}

/** The protocol version of `baseLevel`. Each later level (`core/cluster/cluster-level.ts`) adds one to the version. */
const baseVersion = 15;

/** The range of protocol versions that this release supports in a cluster at this compatibility level. */
export function protocolRangeAt(level: number): ProtocolRange {
  return { oldest: baseVersion + level - baseLevel, latest: baseVersion + latestLevel - baseLevel };
}

/** The highest compatibility level that this protocol version supports. */
export function levelForProtocol(version: number): number {
  return baseLevel + version - baseVersion;
}

export const supportedProtocols = protocolRangeAt(baseLevel);
/** The first byte of every connection between nodes. */
export const prefaceFirstByte = 0x00;

const magic = 0x00_4d_44_4e;
const prefaceBytes = 5;
const messageHeaderBytes = 3;
const helloFixedBytes = 26;
const knownIncarnationBytes = 8;
const recordVersionBytes = 4;
const clusterIdLength = 32;
const bodyBytesMax = 600;
const refusalTextLengthMax = 500;
const clusterNameBytesMax = 255;

const kindHello = 1;
const kindWelcome = 2;
const kindRefusal = 3;
const kindKnownIncarnation = 4;
const kindRecordVersion = 5;
const kindClusterOffer = 6;
const kindRelease = 7;

/** Reasons for refusing a connection. The array index is the code on the wire, so new reasons must be appended. */
const refusalCodes = [
  'PROTOCOL_INVALID',
  'VERSION_UNSUPPORTED',
  'WRONG_CLUSTER',
  'OWN_ID',
  'UNKNOWN_NODE',
  'WRONG_NODE',
  'WRONG_DIRECTION',
  'PLACEMENT_MISMATCH',
  'ROLLED_BACK',
  'ID_IN_USE',
  'TLS_REQUIRED',
  'CERTIFICATE_REFUSED',
  'SETTINGS_DIFFER',
  'NO_CLUSTER_ID',
] as const;
export type RefusalCode = (typeof refusalCodes)[number];

export interface HandshakeRefusal {
  readonly code: RefusalCode;
  /** An operator-facing message that describes the mismatch and the remedy. */
  readonly message: string;
  /** The conflicting incarnation of the refused node, as known to the refusing node. Set with `ROLLED_BACK` and `ID_IN_USE`. */
  readonly known?: IncarnationId;
  /**
   * The version of the refusing node's cluster record. Set with `UNKNOWN_NODE` if the refused node belongs to the same cluster. For a node
   * of a removed region, it is the version that removed the region.
   */
  readonly recordVersion?: number;
  /** The refusing node's cluster id, if it has one. A node without a cluster id may adopt it. */
  readonly offer?: ClusterOffer;
}

/** The message in which a node identifies itself. */
export interface Hello extends IncarnationWithLog {
  readonly id: NodeId;
  readonly clusterName: string;
  readonly clusterId?: string;
  readonly epoch: number;
  readonly fingerprint: number;
  /** The key prefixes that keep concurrent versions as siblings (see `siblings-setting.ts`); empty if there are none. */
  readonly siblings: string;
  /** Absent for `murmur3`. */
  readonly partitioner?: PartitionerName;
  /** The sender's release, which travels in a message of its own. */
  readonly release?: string;
}

export type HandshakeMessage =
  | { readonly kind: 'preface'; readonly version: number }
  | { readonly kind: 'hello'; readonly hello: Hello }
  | { readonly kind: 'release'; readonly release: string | undefined }
  | { readonly kind: 'welcome' }
  | { readonly kind: 'refusal'; readonly refusal: HandshakeRefusal };

export function encodePreface(version = supportedProtocols.latest): Uint8Array {
  const bytes = new Uint8Array(prefaceBytes);
  writeUint32(bytes, 0, magic);
  bytes[4] = version;
  return bytes;
}

/** Encodes a hello message. Throws `CONFIG_INVALID` if the cluster name is too long. */
export function encodeHello(hello: Hello): Uint8Array {
  const id = new TextEncoder().encode(hello.id);
  const suffix = hello.clusterId === undefined ? '' : `/${hello.clusterId}`;
  const clusterName = new TextEncoder().encode(hello.clusterName + suffix);
  if (clusterName.length > clusterNameBytesMax) {
    throw new StoreError(
      'CONFIG_INVALID',
      `the cluster name is ${clusterName.length} bytes long; at most ${clusterNameBytesMax} are allowed`,
    );
  }
  const generation = new TextEncoder().encode(hello.log.generation);
  const siblings = new TextEncoder().encode(hello.siblings);
  const texts = [id, clusterName, generation];
  if (hello.partitioner !== undefined) texts.push(siblings, new TextEncoder().encode(hello.partitioner));
  else if (siblings.length > 0) texts.push(siblings);
  const bytes = texts.reduce((length, text) => length + 1 + text.length, helloFixedBytes);
  const { incarnation, life: nonce, epoch, fingerprint, log } = hello;
  const writer = new FieldWriter(new Uint8Array(bytes)).uint32(incarnation).uint32(nonce);
  writer.uint32(epoch).uint32(fingerprint).uint48(log.entries).uint32(log.since);
  for (const text of texts) writer.uint8(text.length).bytes(text);
  return encodeMessage(kindHello, writer.output);
}

export function encodeRelease(release: string | undefined): Uint8Array {
  return encodeMessage(kindRelease, new TextEncoder().encode(JSON.stringify({ release })));
}

export function encodeWelcome(): Uint8Array {
  return encodeMessage(kindWelcome, new Uint8Array(0));
}

/** Encodes a refusal, preceded by any messages that carry its details. */
export function encodeRefusal(refusal: HandshakeRefusal): Uint8Array {
  const text = new TextEncoder().encode(sanitize(refusal.message));
  const body = new Uint8Array(1 + text.length);
  body[0] = refusalCodes.indexOf(refusal.code);
  body.set(text, 1);
  const { known: knownIncarnation, recordVersion, offer } = refusal;
  const message = concatBytes(
    offer === undefined ? new Uint8Array(0) : encodeOffer(offer),
    encodeMessage(kindRefusal, body),
  );
  if (knownIncarnation !== undefined)
    return concatBytes(
      encodeUint32s(kindKnownIncarnation, [knownIncarnation.incarnation, knownIncarnation.life]),
      message,
    );
  if (recordVersion === undefined) return message;
  return concatBytes(encodeUint32s(kindRecordVersion, [recordVersion]), message);
}

function encodeOffer({ knowsPeer, clusterId, disk: generation }: ClusterOffer): Uint8Array {
  const text = new TextEncoder().encode(clusterId + generation);
  return encodeMessage(kindClusterOffer, concatBytes(Uint8Array.of(Number(knowsPeer)), text));
}

function encodeUint32s(kind: number, values: readonly number[]): Uint8Array {
  return encodeMessage(kind, new FieldWriter(new Uint8Array(4 * values.length)).words(values).output);
}

function encodeMessage(kind: number, body: Uint8Array): Uint8Array {
  const writer = new FieldWriter(new Uint8Array(messageHeaderBytes + body.length));
  return writer.uint8(kind).uint16(body.length).bytes(body).output;
}

/** Reads handshake messages from a stream that arrives in chunks of any size. */
export class HandshakeReader {
  #pending: Uint8Array = new Uint8Array(0);
  #hasPreface = false;
  /** Details from the messages that precede a refusal. */
  #refusalDetails: Pick<HandshakeRefusal, 'known' | 'recordVersion' | 'offer'> = {};

  /** Adds received bytes. Call `next` afterwards until it returns undefined. */
  push(chunk: Uint8Array): void {
    this.#pending = concatBytes(this.#pending, chunk);
  }

  /** The next complete message; undefined if more bytes are needed. Throws `FRAME_INVALID`. */
  next(): HandshakeMessage | undefined {
    return this.#hasPreface ? this.#nextMessage() : this.#nextPreface();
  }

  /** The bytes received after the last handshake message. They belong to the first frames. */
  leftoverBytes(): Uint8Array {
    return this.#pending;
  }

  #nextPreface(): HandshakeMessage | undefined {
    const bytes = this.#pending;
    for (let index = 0; index < Math.min(bytes.length, 4); index++) {
      if (bytes[index] !== ((magic >>> (24 - 8 * index)) & 0xff)) {
        throw invalidFrameError(
          'the other end does not speak the mini-dynamo peer protocol; check whether another program is using that address',
        );
      }
    }
    if (bytes.length < prefaceBytes) return undefined;
    this.#hasPreface = true;
    this.#pending = bytes.subarray(prefaceBytes);
    return { kind: 'preface', version: bytes[4] ?? 0 };
  }

  #nextMessage(): HandshakeMessage | undefined {
    const bytes = this.#pending;
    if (bytes.length < messageHeaderBytes) return undefined;
    const bodyLength = readUint16(bytes, 1);
    if (bodyLength > bodyBytesMax && bytes[0] !== kindRelease)
      throw invalidFrameError(`handshake message too large: its header claims ${bodyLength} bytes`);
    const end = messageHeaderBytes + bodyLength;
    if (bytes.length < end) return undefined;
    const body = bytes.subarray(messageHeaderBytes, end);
    this.#pending = bytes.subarray(end);
    switch (bytes[0]) {
      case kindHello:
        return { kind: 'hello', hello: decodeHello(body) };
      case kindRelease:
        return decodeRelease(body);
      case kindWelcome:
        return { kind: 'welcome' };
      case kindRefusal:
        return { kind: 'refusal', refusal: { ...decodeRefusal(body), ...this.#refusalDetails } };
      case kindKnownIncarnation:
        if (body.length !== knownIncarnationBytes)
          throw invalidFrameError('invalid handshake: the known-incarnation message has the wrong length');
        this.#refusalDetails = { known: { incarnation: readUint32(body, 0), life: readUint32(body, 4) } };
        return this.#nextMessage();
      case kindRecordVersion:
        if (body.length !== recordVersionBytes)
          throw invalidFrameError('invalid handshake: the record-version message has the wrong length');
        this.#refusalDetails = { recordVersion: readUint32(body, 0) };
        return this.#nextMessage();
      case kindClusterOffer:
        this.#refusalDetails = { ...this.#refusalDetails, offer: decodeOffer(body) };
        return this.#nextMessage();
      default:
        throw invalidFrameError(`received a handshake message of unknown kind ${bytes[0]}`);
    }
  }
}

function decodeRelease(body: Uint8Array): HandshakeMessage {
  let fields: UnknownFields<{ release: string }>;
  try {
    fields = asObject(JSON.parse(new TextDecoder().decode(body)));
  } catch {
    throw invalidFrameError('the release in the handshake is not JSON');
  }
  const release = typeof fields.release === 'string' ? sanitize(fields.release) : undefined;
  return { kind: 'release', release };
}

function decodeHello(body: Uint8Array): Hello {
  const reader = new FieldReader(body, 0, () =>
    invalidFrameError('invalid handshake: the field lengths in the hello message do not add up'),
  );
  const nextText = (): string => new TextDecoder().decode(reader.bytes(reader.uint8()));
  const [incarnation, nonce, epoch, fingerprint] = [
    reader.uint32(),
    reader.uint32(),
    reader.uint32(),
    reader.uint32(),
  ];
  const [entries, since] = [reader.uint48(), reader.uint32()];
  const [id, clusterText, generation] = [nextText(), nextText(), nextText()];
  const siblings = reader.remainingBytes > 0 ? nextText() : '';
  const partitionerName = reader.remainingBytes > 0 ? nextText() : undefined;
  if (partitionerName !== undefined && !isPartitionerName(partitionerName))
    throw invalidFrameError('the partitioner in the handshake is unknown');
  const partitioner = partitionerName === undefined ? {} : { partitioner: partitionerName };
  if (!isNodeId(id)) throw invalidFrameError('the node id in the handshake is invalid');
  if (!isGenerationId(generation)) throw invalidFrameError('the disk generation in the handshake is invalid');
  const log = { generation, since, entries };
  return {
    id,
    ...parseClusterName(clusterText),
    siblings,
    ...partitioner,
    incarnation,
    life: nonce,
    epoch,
    fingerprint,
    log,
  };
}

function parseClusterName(text: string): Pick<Hello, 'clusterName' | 'clusterId'> {
  const slashIndex = text.lastIndexOf('/');
  const clusterId = text.slice(slashIndex + 1);
  return slashIndex >= 0 && isClusterId(clusterId)
    ? { clusterName: text.slice(0, slashIndex), clusterId }
    : { clusterName: text };
}

function decodeOffer(body: Uint8Array): ClusterOffer {
  const text = new TextDecoder().decode(body.subarray(1));
  const [clusterId, generation] = [text.slice(0, clusterIdLength), text.slice(clusterIdLength)];
  if (!isClusterId(clusterId) || !isGenerationId(generation))
    throw invalidFrameError('the cluster id or disk generation in a handshake refusal is invalid');
  return { clusterId, disk: generation, knowsPeer: body[0] === 1 };
}

function decodeRefusal(body: Uint8Array): HandshakeRefusal {
  // A later version may send an unknown code, but its message can still be shown.
  const code = refusalCodes[body[0] ?? 0] ?? 'PROTOCOL_INVALID';
  return { code, message: sanitize(new TextDecoder().decode(body.subarray(1))) };
}

function concatBytes(first: Uint8Array, second: Uint8Array): Uint8Array {
  const joined = new Uint8Array(first.length + second.length);
  joined.set(first);
  joined.set(second, first.length);
  return joined;
}

/** Sanitises text from a peer for logging. A line break would let the peer forge a log entry. */
function sanitize(text: string): string {
  return text.slice(0, refusalTextLengthMax).replaceAll(/[^\x20-\x7e]/g, '?');
}

function invalidFrameError(message: string): StoreError {
  return new StoreError('FRAME_INVALID', message);
}
