/**
 * The wire format of internode messages (version 1, big-endian). The transport adds the frame length.
 *
 *   0  u8   protocol version, 1
 *   1  u8   kind; 64 is added for a traced request (traced-frame.ts)
 *   2  u16  monotonic time of the sender, in ticks (`MessageHeader.sentTick`)
 *   4  u32  placement epoch
 *   8  u32  incarnation of the requester
 *  12  u32  sequence
 *  16  u48  sender's clock, wall milliseconds
 *  22  u16  sender's clock, counter
 *  24       body, which depends on the kind
 *
 *   ping (1)      u48 number of entries in the sender's log · optional hash · then, optionally:
 *                 u8 1 if the sender has no hash, and sent an empty one as padding · for each node to probe: u8 length · node id
 *   pong (129)    optional hash · optional status (only after a hash)
 *   hash          Merkle hash of the partitions that both nodes own: u32 high · u32 low · u32 count
 *   status        u48 system time in ms · u8 flags: 1 `isAuthoritative`, 2 `isWritable`, 4 the hash is only
 *                 padding, 8 unused, 16 `isNew`, 32 `isMovingHomes`, 64 `isRegionUnreachable`, 128 `hasSlowDisk`
 *                 (a node ignores flags that it doesn't know) · u32 its epoch · u32 partitions to fetch ·
 *                 u32 records to hand over · optionally `lag` or `parts` (told apart by their length)
 *   lag           replication lag behind another region: u32 ms · u32 number of lagging partitions
 *   parts         u8 flags that say which fields follow · 1: lag · 2: u48 ms of the latest confirmed timestamp · 4: master view ·
 *                 8: vote (only after a master view)
 *   master view   u8 flags: 1 `seesMaster`, 2 `isHealthy`, 4 `isQueried`, 8 `isForced`, 16 `reachesHome`,
 *                 32 a port follows, 64 and 128 `disk` · u48 term · u8 length · node id, or none · optional u16 Sentinel port
 *   vote          u8 flags: 1 `isBusy`, 2 `hasResponsiveQuorum`, 4 `isLimping`, 8 `isThrottled` ·
 *                 u8 length · id of the lagging node, or none
 *   refused (134) u8 code length · code · message (UTF-8)
 *
 * `Ping`, `NodeStatus` and `MasterView` in messages.ts explain the fields and flags. The other message kinds
 * are described in the files that encode them. Requests have kind numbers below 128.
 *
 * Records use their on-disk encoding, and are not copied on receipt. Every length is checked before use. Invalid bytes throw
 * `FRAME_INVALID`, `RECORD_INVALID` or `FORMAT_UNSUPPORTED`.
 */

import type { NodeId } from '../core/config.ts';
import { isErrorCode, type ErrorCode } from '../core/errors.ts';
import { shortText } from '../core/bytes/field-codecs.ts';
import { limits } from '../core/limits.ts';
import { emptyRangeHash, type RangeHash } from '../core/merkle/range-hash.ts';
import {
  publishReplyCodecs,
  publishRequestCodec,
  subscriptionsReplyCodec,
  subscriptionsRequestCodec,
} from './pubsub-messages.ts';
import { promiseCodec, prepareCodec, leaseReplyCodecs, leaseRequestCodecs } from './prepare-codec.ts';
import { directCommitReplyCodecs, directCommitRequestCodecs } from './direct-commit-messages.ts';
import { floorReplyCodecs, floorRequestCodecs } from './floor-messages.ts';
import { forwardReplyCodecs, forwardRequestCodecs } from './forward-messages.ts';
import { antiEntropyReplyCodecs, antiEntropyRequestCodecs } from './anti-entropy-messages.ts';
import { keyTraceReplyCodec, keyTraceRequestCodecs } from './key-trace-messages.ts';
import { defineCodec, CodecTable, parseNodeId, rangeHashField } from './codec-table.ts';
import {
  beginFrame,
  bodyReader,
  invalidFrame,
  newFrame,
  readHeader,
  type MessageHeader,
} from './message-frame.ts';
import {
  diskStates,
  type LagReport,
  type MasterView,
  type NodeStatus,
  type Message,
  type Ping,
  type RegionLag,
  type Reply,
  type Request,
  type TraceContext,
} from './messages.ts';
import { pageReplyCodecs, pageRequestCodecs } from './page-messages.ts';
import { clusterRecordReplyCodec, clusterRecordRequestCodec } from './cluster-record-messages.ts';
import { dataReplyCodecs, dataRequestCodecs } from './request-codec.ts';
import { isTraced, withoutTraceparent, withTraceparent } from './traced-frame.ts';
import { watchRequestCodecs } from './watch-message.ts';
import type { FieldReader } from '../core/bytes/field-io.ts';
import type { Partitioner } from '../core/ring/partitioner.ts';

const refusalTextMax = 512;
const pingFixedBytes = 6;
const hashBytes = 12;
const statusBytes = 19;
const regionLagBytes = 8;
const confirmedMsBytes = 6;
const masterViewFixedBytes = 8;
const lagReportFixedBytes = 2;
const portBytes = 2;
/** The lag that is sent for a region whose initial sync has not finished. Longer lags are capped at this value. */
const unknownLagMs = 0xffff_ffff;
const kinds = { ping: 1, pong: 129, refused: 134 } as const;

type Pong = Reply & { readonly kind: 'pong' };
type RefusedReply = Reply & { readonly kind: 'refused' };

const encoder = new TextEncoder();
const decoder = new TextDecoder();

const requestCodecs = new CodecTable([
  ...dataRequestCodecs,
  defineCodec('ping', kinds.ping, encodePing, decodePing),
  prepareCodec,
  ...leaseRequestCodecs,
  ...directCommitRequestCodecs,
  ...antiEntropyRequestCodecs,
  ...keyTraceRequestCodecs,
  ...floorRequestCodecs,
  clusterRecordRequestCodec,
  publishRequestCodec,
  subscriptionsRequestCodec,
  ...watchRequestCodecs,
  ...pageRequestCodecs,
  ...forwardRequestCodecs,
]);

const replyCodecs = new CodecTable([
  ...dataReplyCodecs,
  defineCodec('pong', kinds.pong, encodePong, decodePong),
  defineCodec('refused', kinds.refused, encodeRefused, decodeRefused),
  promiseCodec,
  ...leaseReplyCodecs,
  ...directCommitReplyCodecs,
  ...antiEntropyReplyCodecs,
  keyTraceReplyCodec,
  ...floorReplyCodecs,
  clusterRecordReplyCodec,
  ...publishReplyCodecs,
  subscriptionsReplyCodec,
  ...pageReplyCodecs,
  ...forwardReplyCodecs,
]);

/** Encodes a request as one frame. A large payload (`largeTail`) is omitted, and must be sent after the frame. */
export function encodeRequest(header: MessageHeader, request: Request & TraceContext): Uint8Array {
  const frame = requestCodecs.encode(header, request);
  return request.traceparent === undefined ? frame : withTraceparent(frame, request.traceparent);
}

/** Encodes a reply as one frame. A large payload (`largeReplyTail`) is omitted, and must be sent after the frame. */
export function encodeReply(header: MessageHeader, reply: Reply): Uint8Array {
  return replyCodecs.encode(header, reply);
}

/** Decodes one frame. Records in the result are views into the frame, not copies. */
export function decodeMessage(bytes: Uint8Array, partitioner: Partitioner): Message {
  const header = readHeader(bytes);
  const kind = bytes[1] ?? 0;
  if (isTraced(kind)) {
    const { frame, traceparent } = withoutTraceparent(bytes);
    return { type: 'request', header, request: requestCodecs.decode(frame, partitioner), traceparent };
  }
  if (kind < 128) return { type: 'request', header, request: requestCodecs.decode(bytes, partitioner) };
  return { type: 'reply', header, reply: replyCodecs.decode(bytes, partitioner) };
}

export function createRefusal(code: ErrorCode, message: string): RefusedReply {
  return { kind: 'refused', code, message };
}

function encodePing(header: MessageHeader, { logEntries, sharedHash, suspects }: Ping): Uint8Array {
  const suspectBytes = suspects?.reduce((bytes, id) => bytes + 1 + id.length, 1) ?? 0;
  const hasHash = sharedHash !== undefined || suspects !== undefined;
  const writer = beginFrame(header, kinds.ping, pingFixedBytes + (hasHash ? hashBytes : 0) + suspectBytes);
  writer.uint48(logEntries);
  if (hasHash) rangeHashField.write(writer, sharedHash ?? emptyRangeHash);
  if (suspects !== undefined) writer.uint8(Number(sharedHash === undefined));
  for (const id of suspects ?? []) shortText.write(writer, id);
  return writer.output;
}

function decodePing(bytes: Uint8Array): Ping {
  const reader = bodyReader(bytes);
  const ping = { kind: 'ping', logEntries: reader.uint48() } as const;
  const hashPart = decodeSharedHash(reader);
  if (reader.remainingBytes === 0) return { ...ping, ...hashPart };
  const hasHash = reader.uint8() === 0;
  const suspects: NodeId[] = [];
  while (reader.remainingBytes > 0) {
    if (suspects.length > limits.membersMax)
      throw invalidFrame('a heartbeat lists more nodes to probe than a cluster can have');
    suspects.push(parseNodeId(shortText.read(reader)));
  }
  return { ...ping, ...(hasHash ? hashPart : {}), suspects };
}

function encodePong(header: MessageHeader, { sharedHash, status }: Pong): Uint8Array {
  if (status === undefined && sharedHash === undefined) return newFrame(header, kinds.pong, 0);
  const bytes = hashBytes + (status === undefined ? 0 : statusBytes + optionalFieldBytes(status));
  const writer = beginFrame(header, kinds.pong, bytes);
  rangeHashField.write(writer, sharedHash ?? emptyRangeHash);
  if (status === undefined) return writer.output;
  const { wallMs, isAuthoritative, isWritable, epoch, partitionsToFetch, recordsToHandOff } = status;
  const flags =
    Number(isAuthoritative) |
    (Number(isWritable) << 1) |
    (Number(sharedHash === undefined) << 2) |
    (Number(status.isNew === true) << 4) |
    (Number(status.isMovingHomes === true) << 5) |
    (Number(status.isRegionUnreachable === true) << 6) |
    (Number(status.hasSlowDisk === true) << 7);
  writer.uint48(wallMs).uint8(flags).uint32(epoch).uint32(partitionsToFetch).uint32(recordsToHandOff);
  const { regionLag, confirmedMs, masterView } = status;
  if (hasOptionalFields(status)) {
    writer.uint8(
      packFlags(
        regionLag !== undefined,
        confirmedMs !== undefined,
        masterView !== undefined,
        masterView?.lag !== undefined,
      ),
    );
  }
  if (regionLag !== undefined) {
    writer.uint32(Math.min(Math.round(regionLag.ms), unknownLagMs)).uint32(regionLag.partitions);
  }
  if (confirmedMs !== undefined) writer.uint48(confirmedMs);
  if (masterView !== undefined) {
    const {
      seesMaster,
      isHealthy,
      isQueried,
      isForced = false,
      reachesHome = false,
      sentinelPort,
      disk = 'working',
    } = masterView;
    writer.uint8(
      packFlags(seesMaster, isHealthy, isQueried, isForced, reachesHome, sentinelPort !== undefined) |
        (diskStates.indexOf(disk) << 6),
    );
    shortText.write(writer.uint48(masterView.term), masterView.master ?? '');
    if (sentinelPort !== undefined) writer.uint16(sentinelPort);
    if (masterView.lag !== undefined) {
      const {
        isBusy,
        hasResponsiveQuorum,
        isLimping,
        isThrottled = false,
        laggingNode = '',
      } = masterView.lag;
      shortText.write(
        writer.uint8(packFlags(isBusy, hasResponsiveQuorum, isLimping, isThrottled)),
        laggingNode,
      );
    }
  }
  return writer.output;
}

function hasOptionalFields({ confirmedMs, masterView }: NodeStatus): boolean {
  return confirmedMs !== undefined || masterView !== undefined;
}

function optionalFieldBytes(status: NodeStatus): number {
  const { regionLag, confirmedMs, masterView } = status;
  return (
    Number(hasOptionalFields(status)) +
    (regionLag === undefined ? 0 : regionLagBytes) +
    (confirmedMs === undefined ? 0 : confirmedMsBytes) +
    (masterView === undefined ? 0 : masterViewFixedBytes + (masterView.master?.length ?? 0)) +
    (masterView?.sentinelPort === undefined ? 0 : portBytes) +
    (masterView?.lag === undefined ? 0 : lagReportFixedBytes + (masterView.lag.laggingNode?.length ?? 0))
  );
}

/** Packs flags into a bit field, with the first flag in the lowest bit. */
function packFlags(...flags: readonly boolean[]): number {
  return flags.reduce((bits, flag, index) => bits | (Number(flag) << index), 0);
}

function decodePong(bytes: Uint8Array): Pong {
  const reader = bodyReader(bytes);
  const hashPart = decodeSharedHash(reader);
  if (reader.remainingBytes === 0) return { kind: 'pong', ...hashPart };
  const wallMs = reader.uint48();
  const flags = reader.uint8();
  const status = {
    wallMs,
    isAuthoritative: (flags & 1) !== 0,
    isWritable: (flags & 2) !== 0,
    epoch: reader.uint32(),
    partitionsToFetch: reader.uint32(),
    recordsToHandOff: reader.uint32(),
    ...((flags & 16) === 0 ? {} : { isNew: true }),
    ...((flags & 32) === 0 ? {} : { isMovingHomes: true }),
    ...((flags & 64) === 0 ? {} : { isRegionUnreachable: true }),
    ...((flags & 128) === 0 ? {} : { hasSlowDisk: true }),
    ...decodeOptionalFields(reader),
  };
  return (flags & 4) === 0 ? { kind: 'pong', ...hashPart, status } : { kind: 'pong', status };
}

function decodeOptionalFields(
  reader: FieldReader,
): Pick<NodeStatus, 'regionLag' | 'confirmedMs' | 'masterView'> {
  if (reader.remainingBytes === 0) return {};
  const presentFields = reader.remainingBytes === regionLagBytes ? 1 : reader.uint8();
  return {
    ...((presentFields & 1) === 0 ? {} : { regionLag: decodeRegionLag(reader) }),
    ...((presentFields & 2) === 0 ? {} : { confirmedMs: reader.uint48() }),
    ...((presentFields & 4) === 0
      ? {}
      : {
          masterView: {
            ...decodeMasterView(reader),
            ...((presentFields & 8) === 0 ? {} : { lag: decodeLagReport(reader) }),
          },
        }),
  };
}

function decodeMasterView(reader: FieldReader): MasterView {
  const [flags, term, id] = [reader.uint8(), reader.uint48(), shortText.read(reader)];
  const master = id === '' ? undefined : parseNodeId(id);
  const disk = diskStates[flags >> 6] ?? 'working';
  return {
    term,
    master,
    seesMaster: (flags & 1) !== 0,
    isHealthy: (flags & 2) !== 0,
    isQueried: (flags & 4) !== 0,
    ...((flags & 8) === 0 ? {} : { isForced: true }),
    ...((flags & 16) === 0 ? {} : { reachesHome: true }),
    ...((flags & 32) === 0 ? {} : { sentinelPort: reader.uint16() }),
    ...(disk === 'working' ? {} : { disk }),
  };
}

function decodeLagReport(reader: FieldReader): LagReport {
  const [flags, id] = [reader.uint8(), shortText.read(reader)];
  return {
    ...(id === '' ? {} : { laggingNode: parseNodeId(id) }),
    isBusy: (flags & 1) !== 0,
    hasResponsiveQuorum: (flags & 2) !== 0,
    isLimping: (flags & 4) !== 0,
    ...((flags & 8) === 0 ? {} : { isThrottled: true }),
  };
}

function decodeRegionLag(reader: FieldReader): RegionLag {
  const ms = reader.uint32();
  return { ms: ms === unknownLagMs ? Infinity : ms, partitions: reader.uint32() };
}

function decodeSharedHash(reader: FieldReader): { readonly sharedHash?: RangeHash } {
  return reader.remainingBytes === 0 ? {} : { sharedHash: rangeHashField.read(reader) };
}

function encodeRefused(header: MessageHeader, reply: RefusedReply): Uint8Array {
  const code = encoder.encode(reply.code);
  const text = encoder.encode(reply.message.slice(0, refusalTextMax));
  const writer = beginFrame(header, kinds.refused, 1 + code.length + text.length);
  return writer.uint8(code.length).bytes(code).bytes(text).output;
}

function decodeRefused(bytes: Uint8Array): RefusedReply {
  const reader = bodyReader(bytes);
  const code = decoder.decode(reader.bytes(reader.uint8()));
  const message = decoder.decode(reader.bytes(Math.min(reader.remainingBytes, refusalTextMax)));
  return createRefusal(isErrorCode(code) ? code : 'INTERNAL', message);
}
