/**
 * The encoding of Paxos prepare (`claim`) and promise (`claimed`) messages. Their header is described in message-codec.ts. Big-endian.
 *
 *   5    claim      u32 timeout ms · u32 CRC-32 of the run · run of prepares (core/record/entry-run.ts)
 *   133  claimed    for each prepare: u48 floor of its partition · u8 flags (1 a record follows, 2 fetch the
 *                   record separately, 4 a refusal follows, 8 a cutoff follows) · u48 eviction cutoff ·
 *                   its record or refusal (request-codec.ts)
 */

import { decodeRun } from '../core/record/entry-run.ts';
import type { StoredRecord } from '../core/record/record.ts';
import { limits } from '../core/limits.ts';
import type { Partitioner } from '../core/ring/partitioner.ts';
import { defineCodec, defineCodecs, timeoutMs, tokenKey } from './codec-table.ts';
import { beginFrame, bodyReader, invalidFrame, type MessageHeader } from './message-frame.ts';
import {
  leaseResults,
  type PromiseReply,
  type PrepareRequest,
  type RefusedRecord,
  type LeaseRequest,
  type LeaseReply,
  type EndLeaseRequest,
  type KeyLeaseRequest,
  type KeyLeaseReply,
} from './messages.ts';
import { largeReplyTail, readRecord, readRefusal, encodeRefusal } from './request-codec.ts';
import { flag, listOf, oneOf, uint32 } from '../core/bytes/field-codecs.ts';

const kinds = { prepare: 5, promise: 133 } as const;

const recordFollows = 1;
const fetchSeparately = 2;
const refusalFollows = 4;
const cutoffFollows = 8;
const cutoffBytes = 6;
const entryBytes = 7;

function encodePrepare(header: MessageHeader, { timeoutMs, run }: PrepareRequest): Uint8Array {
  const writer = beginFrame(header, kinds.prepare, 8 + run.end - run.start);
  return writer.uint32(Math.ceil(timeoutMs)).uint32(run.checksum).range(run).output;
}

function decodePrepare(bytes: Uint8Array, partitioner: Partitioner): PrepareRequest {
  const reader = bodyReader(bytes);
  const timeoutMs = reader.uint32();
  const checksum = reader.uint32();
  const run = decodeRun(
    bytes,
    partitioner,
    bytes.length - reader.remainingBytes,
    checksum,
    limits.keysPerMessageMax,
  );
  return { kind: 'claim', timeoutMs, run };
}

function encodePromise(header: MessageHeader, reply: PromiseReply): Uint8Array {
  const { records, nonAuthoritativeIndexes, refusals, tombstoneFloorsMs, cutoffsMs } = reply;
  const encodedRefusals = new Map(
    refusals.map(({ index, code, message }) => [index, encodeRefusal(code, message)]),
  );
  const hasLargeTail = largeReplyTail(reply) !== undefined;
  let length = records.length * (entryBytes + (cutoffsMs === undefined ? 0 : cutoffBytes));
  for (const refusal of encodedRefusals.values()) length += refusal.length;
  if (!hasLargeTail) for (const record of records) length += record?.length ?? 0;
  const writer = beginFrame(header, kinds.promise, length);
  for (const [index, record] of records.entries()) {
    writer.uint48(tombstoneFloorsMs[index] ?? 0);
    const refusal = encodedRefusals.get(index);
    const recordFlag =
      record === undefined ? (nonAuthoritativeIndexes.has(index) ? fetchSeparately : 0) : recordFollows;
    const entryKind = refusal === undefined ? recordFlag : refusalFollows;
    if (cutoffsMs === undefined) writer.uint8(entryKind);
    else writer.uint8(entryKind | cutoffFollows).uint48(cutoffsMs[index] ?? 0);
    if (refusal !== undefined) writer.bytes(refusal);
    else if (record !== undefined && !hasLargeTail) writer.range(record);
  }
  return writer.output;
}

function decodePromise(bytes: Uint8Array, partitioner: Partitioner): PromiseReply {
  const reader = bodyReader(bytes);
  const records: (StoredRecord | undefined)[] = [];
  const tombstoneFloorsMs: number[] = [];
  const cutoffsMs: number[] = [];
  const nonAuthoritativeIndexes = new Set<number>();
  const refusals: RefusedRecord[] = [];
  while (reader.remainingBytes > 0) {
    const index = records.length;
    if (index >= limits.keysPerMessageMax)
      throw invalidFrame(`a Paxos promise has more than ${index} entries`);
    tombstoneFloorsMs.push(reader.uint48());
    const flags = reader.uint8();
    const entryKind = flags & ~cutoffFollows;
    cutoffsMs.push(flags === entryKind ? 0 : reader.uint48());
    if (entryKind > refusalFollows || entryKind === 3)
      throw invalidFrame(`a Paxos promise has invalid flags ${entryKind}`);
    if (entryKind === refusalFollows) refusals.push({ index, ...readRefusal(reader) });
    if (entryKind === fetchSeparately) nonAuthoritativeIndexes.add(index);
    records.push(entryKind === recordFollows ? readRecord(bytes, reader, partitioner) : undefined);
  }
  const reply = { kind: 'claimed', records, nonAuthoritativeIndexes, refusals, tombstoneFloorsMs } as const;
  return cutoffsMs.some((cutoffMs) => cutoffMs > 0) ? { ...reply, cutoffsMs } : reply;
}

export const prepareCodec = defineCodec('claim', kinds.prepare, encodePrepare, decodePrepare);
export const promiseCodec = defineCodec('claimed', kinds.promise, encodePromise, decodePromise);

const keyLeaseFields = { timeoutMs, key: tokenKey };
/** A transaction has fewer keys, and this many fit in a frame of any size. */
const leaseKeysMax = 16_000;

export const leaseRequestCodecs = defineCodecs<LeaseRequest | EndLeaseRequest | KeyLeaseRequest>({
  'take-lease': [
    62,
    { timeoutMs, id: uint32, mayWait: flag, extraMs: uint32, keyHashes: listOf(uint32, leaseKeysMax) },
  ],
  'end-lease': [63, { id: uint32 }],
  'take-turn': [6, keyLeaseFields],
  'end-turn': [7, keyLeaseFields],
});
export const leaseReplyCodecs = defineCodecs<LeaseReply | KeyLeaseReply>({
  lease: [190, { result: oneOf(leaseResults) }],
  turn: [135, { isContended: flag }],
});
