/**
 * The wire format of internode messages (version 1, big-endian). The transport adds the frame length.
 *
 *   0  u8   protocol version, 1
 *   1  u8   kind; 64 is added for a traced request (traced-frame.ts)
 *   2  u16  monotonic time of the requester when it sent the request, in ticks (peers/rpc/request-age.ts); echoed in replies
 *   4  u32  placement epoch
 *   8  u32  incarnation of the requester
 *  12  u32  sequence
 *  16  u48  sender's clock, wall milliseconds
 *  22  u16  sender's clock, counter
 *  24       body, which depends on the kind
 *
 *   ping (1)      u48 number of entries in the sender's log · optional sum · then, optionally, at compatibility level 5 or higher:
 *                 u8 1 if the sender has no sum, and sent an empty one as padding · for each node to probe (rumour): u8 length · node id
 *   pong (129)    optional sum · optional condition (only after a sum)
 *   sum           Merkle hash of the partitions that both nodes own: u32 high · u32 low · u32 count
 *   condition     the sender's status: u48 system time in ms · u8 flags: 1 `vouches`, 2 `takesRecords`, 4 the sum is only
 *                 padding, 8 `takesMessages`, 16 `isNew`, 32 `isMovingHomes`, 64 `lacksRegion`, 128 `hasSlowDisk`
 *                 (a node ignores flags that it doesn't know) · u32 its epoch · u32 partitions to fetch ·
 *                 u32 records to hand over · optionally `lag` or, from level 5, `parts` (told apart by their length)
 *   lag           replication lag behind another region: u32 ms · u32 number of lagging partitions
 *   parts         u8 flags that say which fields follow · 1: lag · 2: u48 ms of the latest confirmed timestamp · 4: naming
 *   naming        the Sentinel master: u8 flags: 1 `seesMaster`, 2 `isEligible`, 4 `isQueried`, 8 `isForced`, 16 `reachesHome`,
 *                 32 a port follows · u48 term · u8 length · node id, or none · optional u16 Sentinel port
 *                 (nodes that don't know the last three flags ignore them, and the port)
 *   refused (134) u8 code length · code · message (UTF-8)
 *
 * `Ping`, `NodeCondition` and `Naming` in messages.ts explain the fields and flags. The other message kinds
 * are described in the files that encode them. Requests have kind numbers below 128.
 *
 * Records use their on-disk encoding, and are not copied on receipt. Every length is checked before use. Invalid bytes throw
 * `FRAME_INVALID`, `RECORD_INVALID` or `FORMAT_UNSUPPORTED`.
 */

import type { NodeId } from '../core/config.ts';
import { isErrorCode } from '../core/errors.ts';
import { shortText } from '../core/bytes/field-codecs.ts';
import { limits } from '../core/limits.ts';
import { emptyRangeHash, type RangeHash } from '../core/merkle/range-hash.ts';
import {
  publishReplyCodecs,
  publishRequestCodec,
  subscriptionsReplyCodec,
  subscriptionsRequestCodec,
} from './pubsub-messages.ts';
import { promiseReply, prepareRequest, leaseReplies, leaseRequests } from './prepare-codec.ts';
import { floorReplyCodecs, floorRequestCodecs } from './floor-messages.ts';
import { forwardReplies, forwardRequests } from './forward-messages.ts';
import { antiEntropyReplyCodecs, antiEntropyRequestCodecs } from './anti-entropy-messages.ts';
import { keyTraceReply, keyTraceRequests } from './key-trace-messages.ts';
import { formOf, FormTable, nodeIdIn, sum } from './message-form.ts';
import {
  beginFrame,
  bodyReader,
  invalidFrame,
  newFrame,
  readHeader,
  type MessageHeader,
} from './message-frame.ts';
import type { Naming, NodeCondition, Message, Ping, RegionLag, Reply, Request, Traced } from './messages.ts';
import { pageReplies, pageRequests } from './page-messages.ts';
import { clusterRecordReplyCodec, clusterRecordRequestCodec } from './cluster-record-messages.ts';
import { clientReplies, clientRequests } from './request-codec.ts';
import { isTraced, withoutTraceparent, withTraceparent } from './traced-frame.ts';
import { watchRequests } from './watch-message.ts';
import type { FieldReader } from '../core/bytes/field-io.ts';
import type { Partitioner } from '../core/ring/partitioner.ts';

const messageTextMax = 512;
const pingFixedBytes = 6;
const sumBytes = 12;
const conditionBytes = 19;
const regionLagBytes = 8;
const confirmedBytes = 6;
const namingFixedBytes = 8;
const portBytes = 2;
/** The lag that is sent for a region whose initial sync has not finished. Longer lags are capped at this value. */
const unknownLagMs = 0xffff_ffff;
const kinds = { ping: 1, pong: 129, refused: 134 } as const;

type Pong = Reply & { readonly kind: 'pong' };
type Refused = Reply & { readonly kind: 'refused' };

const encoder = new TextEncoder();
const decoder = new TextDecoder();

const requests = new FormTable<Request>([
  ...clientRequests,
  formOf('ping', kinds.ping, encodePing, decodePing),
  prepareRequest,
  ...leaseRequests,
  ...antiEntropyRequestCodecs,
  ...keyTraceRequests,
  ...floorRequestCodecs,
  clusterRecordRequestCodec,
  publishRequestCodec,
  subscriptionsRequestCodec,
  ...watchRequests,
  ...pageRequests,
  ...forwardRequests,
]);

const replies = new FormTable<Reply>([
  ...clientReplies,
  formOf('pong', kinds.pong, encodePong, decodePong),
  formOf('refused', kinds.refused, encodeRefused, decodeRefused),
  promiseReply,
  ...leaseReplies,
  ...antiEntropyReplyCodecs,
  keyTraceReply,
  ...floorReplyCodecs,
  clusterRecordReplyCodec,
  ...publishReplyCodecs,
  subscriptionsReplyCodec,
  ...pageReplies,
  ...forwardReplies,
]);

/** Encodes a request as one frame. A large payload (`longTailOf`) is omitted, and must be sent after the frame. */
export function encodeRequest(header: MessageHeader, request: Request & Traced): Uint8Array {
  const frame = requests.encode(header, request);
  return request.traceparent === undefined ? frame : withTraceparent(frame, request.traceparent);
}

/** Encodes a reply as one frame. A large payload (`longTailOf`) is omitted, and must be sent after the frame. */
export function encodeReply(header: MessageHeader, reply: Reply): Uint8Array {
  return replies.encode(header, reply);
}

/** Decodes one frame. Records in the result are views into the frame, not copies. */
export function decodeMessage(bytes: Uint8Array, partitioner: Partitioner): Message {
  const header = readHeader(bytes);
  const kind = bytes[1] ?? 0;
  if (isTraced(kind)) {
    const { frame, traceparent } = withoutTraceparent(bytes);
    return { type: 'request', header, request: requests.decode(frame, partitioner), traceparent };
  }
  if (kind < 128) return { type: 'request', header, request: requests.decode(bytes, partitioner) };
  return { type: 'reply', header, reply: replies.decode(bytes, partitioner) };
}

function encodePing(header: MessageHeader, { logEntries, sharedSum, rumours }: Ping): Uint8Array {
  const rumourBytes = rumours?.reduce((bytes, id) => bytes + 1 + id.length, 1) ?? 0;
  const hasSum = sharedSum !== undefined || rumours !== undefined;
  const writer = beginFrame(header, kinds.ping, pingFixedBytes + (hasSum ? sumBytes : 0) + rumourBytes);
  writer.uint48(logEntries);
  if (hasSum) sum.write(writer, sharedSum ?? emptyRangeHash);
  if (rumours !== undefined) writer.uint8(Number(sharedSum === undefined));
  for (const id of rumours ?? []) shortText.write(writer, id);
  return writer.frame;
}

function decodePing(bytes: Uint8Array): Ping {
  const reader = bodyReader(bytes);
  const ping = { kind: 'ping', logEntries: reader.uint48() } as const;
  const shared = decodeSharedSum(reader);
  if (reader.restBytes === 0) return { ...ping, ...shared };
  const hasSum = reader.uint8() === 0;
  const rumours: NodeId[] = [];
  while (reader.restBytes > 0) {
    if (rumours.length > limits.membersMax)
      throw invalidFrame('a heartbeat lists more nodes to probe than a cluster can have');
    rumours.push(nodeIdIn(shortText.read(reader)));
  }
  return { ...ping, ...(hasSum ? shared : {}), rumours };
}

function encodePong(header: MessageHeader, { sharedSum, condition }: Pong): Uint8Array {
  if (condition === undefined && sharedSum === undefined) return newFrame(header, kinds.pong, 0);
  const bytes = sumBytes + (condition === undefined ? 0 : conditionBytes + optionalBytesOf(condition));
  const writer = beginFrame(header, kinds.pong, bytes);
  sum.write(writer, sharedSum ?? emptyRangeHash);
  if (condition === undefined) return writer.frame;
  const { wallMs, vouches, takesRecords, takesMessages, epoch, toFetch, toHandOver } = condition;
  const flags =
    Number(vouches) |
    (Number(takesRecords) << 1) |
    (Number(sharedSum === undefined) << 2) |
    (Number(takesMessages) << 3) |
    (Number(condition.isNew === true) << 4) |
    (Number(condition.isMovingHomes === true) << 5) |
    (Number(condition.lacksRegion === true) << 6) |
    (Number(condition.hasSlowDisk === true) << 7);
  writer.uint48(wallMs).uint8(flags).uint32(epoch).uint32(toFetch).uint32(toHandOver);
  const { regionLag, confirmedMs, naming } = condition;
  if (hasParts(condition)) {
    writer.uint8(bitsOf(regionLag !== undefined, confirmedMs !== undefined, naming !== undefined));
  }
  if (regionLag !== undefined) {
    writer.uint32(Math.min(Math.round(regionLag.ms), unknownLagMs)).uint32(regionLag.partitions);
  }
  if (confirmedMs !== undefined) writer.uint48(confirmedMs);
  if (naming !== undefined) {
    const { seesMaster, isEligible, isQueried, isForced = false, reachesHome = false, sentinelPort } = naming;
    writer.uint8(
      bitsOf(seesMaster, isEligible, isQueried, isForced, reachesHome, sentinelPort !== undefined),
    );
    shortText.write(writer.uint48(naming.term), naming.master ?? '');
    if (sentinelPort !== undefined) writer.uint16(sentinelPort);
  }
  return writer.frame;
}

function hasParts({ confirmedMs, naming }: NodeCondition): boolean {
  return confirmedMs !== undefined || naming !== undefined;
}

function optionalBytesOf(condition: NodeCondition): number {
  const { regionLag, confirmedMs, naming } = condition;
  return (
    Number(hasParts(condition)) +
    (regionLag === undefined ? 0 : regionLagBytes) +
    (confirmedMs === undefined ? 0 : confirmedBytes) +
    (naming === undefined ? 0 : namingFixedBytes + (naming.master?.length ?? 0)) +
    (naming?.sentinelPort === undefined ? 0 : portBytes)
  );
}

/** Packs flags into a bit field, with the first flag in the lowest bit. */
function bitsOf(...flags: readonly boolean[]): number {
  return flags.reduce((bits, flag, index) => bits | (Number(flag) << index), 0);
}

function decodePong(bytes: Uint8Array): Pong {
  const reader = bodyReader(bytes);
  const shared = decodeSharedSum(reader);
  if (reader.restBytes === 0) return { kind: 'pong', ...shared };
  const wallMs = reader.uint48();
  const flags = reader.uint8();
  const condition = {
    wallMs,
    vouches: (flags & 1) !== 0,
    takesRecords: (flags & 2) !== 0,
    takesMessages: (flags & 8) !== 0,
    epoch: reader.uint32(),
    toFetch: reader.uint32(),
    toHandOver: reader.uint32(),
    ...((flags & 16) === 0 ? {} : { isNew: true }),
    ...((flags & 32) === 0 ? {} : { isMovingHomes: true }),
    ...((flags & 64) === 0 ? {} : { lacksRegion: true }),
    ...((flags & 128) === 0 ? {} : { hasSlowDisk: true }),
    ...decodeOptionalParts(reader),
  };
  return (flags & 4) === 0 ? { kind: 'pong', ...shared, condition } : { kind: 'pong', condition };
}

function decodeOptionalParts(
  reader: FieldReader,
): Pick<NodeCondition, 'regionLag' | 'confirmedMs' | 'naming'> {
  if (reader.restBytes === 0) return {};
  const parts = reader.restBytes === regionLagBytes ? 1 : reader.uint8();
  return {
    ...((parts & 1) === 0 ? {} : { regionLag: decodeRegionLag(reader) }),
    ...((parts & 2) === 0 ? {} : { confirmedMs: reader.uint48() }),
    ...((parts & 4) === 0 ? {} : { naming: decodeNaming(reader) }),
  };
}

function decodeNaming(reader: FieldReader): Naming {
  const [flags, term, id] = [reader.uint8(), reader.uint48(), shortText.read(reader)];
  const named = id === '' ? undefined : nodeIdIn(id);
  return {
    term,
    master: named,
    seesMaster: (flags & 1) !== 0,
    isEligible: (flags & 2) !== 0,
    isQueried: (flags & 4) !== 0,
    ...((flags & 8) === 0 ? {} : { isForced: true }),
    ...((flags & 16) === 0 ? {} : { reachesHome: true }),
    ...((flags & 32) === 0 ? {} : { sentinelPort: reader.uint16() }),
  };
}

function decodeRegionLag(reader: FieldReader): RegionLag {
  const ms = reader.uint32();
  return { ms: ms === unknownLagMs ? Infinity : ms, partitions: reader.uint32() };
}

function decodeSharedSum(reader: FieldReader): { readonly sharedSum?: RangeHash } {
  return reader.restBytes === 0 ? {} : { sharedSum: sum.read(reader) };
}

function encodeRefused(header: MessageHeader, reply: Refused): Uint8Array {
  const code = encoder.encode(reply.code);
  const text = encoder.encode(reply.message.slice(0, messageTextMax));
  const writer = beginFrame(header, kinds.refused, 1 + code.length + text.length);
  return writer.uint8(code.length).bytes(code).bytes(text).frame;
}

function decodeRefused(bytes: Uint8Array): Refused {
  const reader = bodyReader(bytes);
  const code = decoder.decode(reader.bytes(reader.uint8()));
  const message = decoder.decode(reader.bytes(Math.min(reader.restBytes, messageTextMax)));
  return { kind: 'refused', code: isErrorCode(code) ? code : 'INTERNAL', message };
}
