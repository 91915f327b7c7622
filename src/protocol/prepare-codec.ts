/**
 * The encoding of Paxos prepare (`claim`) and promise (`claimed`) messages. Their header is described in message-codec.ts. Big-endian.
 *
 *   5    claim      u32 timeout ms · u32 CRC-32 of the run · run of prepares (core/record/entry-run.ts)
 *   133  claimed    for each prepare: u48 floor of its partition · u8 flags (1 a record follows, 2 fetch the
 *                   record separately, 4 a refusal follows, 8 a cutoff follows) · u48 eviction cutoff ·
 *                   its record or refusal (request-codec.ts)
 *
 * A run is a batch of records. The floor is the tombstone GC watermark.
 */

import { decodeRun } from '../core/record/entry-run.ts';
import type { StoredRecord } from '../core/record/record.ts';
import { limits } from '../core/limits.ts';
import type { Partitioner } from '../core/ring/partitioner.ts';
import { formOf, formsOf, timeoutMs, tokenKey } from './message-form.ts';
import { beginFrame, bodyReader, invalidFrame, type MessageHeader } from './message-frame.ts';
import type { PromiseReply, PrepareRequest, RefusedRecord, LeaseRequest, LeaseReply } from './messages.ts';
import { longTailOf, readRecord, readRefusal, refusalBytes } from './request-codec.ts';
import { flag } from '../core/bytes/field-codecs.ts';

const kinds = { claim: 5, claimed: 133 } as const;

const recordFollows = 1;
const askForRecord = 2;
const refusalFollows = 4;
const cutoffFollows = 8;
const cutoffBytes = 6;
const answerBytes = 7;

function encodePrepare(header: MessageHeader, { timeoutMs, run }: PrepareRequest): Uint8Array {
  const writer = beginFrame(header, kinds.claim, 8 + run.end - run.start);
  return writer.uint32(Math.ceil(timeoutMs)).uint32(run.checksum).range(run).frame;
}

function decodePrepare(bytes: Uint8Array, partitioner: Partitioner): PrepareRequest {
  const reader = bodyReader(bytes);
  const timeoutMs = reader.uint32();
  const checksum = reader.uint32();
  const run = decodeRun(
    bytes,
    partitioner,
    bytes.length - reader.restBytes,
    checksum,
    limits.keysPerMessageMax,
  );
  return { kind: 'claim', timeoutMs, run };
}

function encodePromise(header: MessageHeader, reply: PromiseReply): Uint8Array {
  const { records, unsure, refusals, floorsMs, cutoffsMs } = reply;
  const refused = new Map(refusals.map(({ index, code, message }) => [index, refusalBytes(code, message)]));
  const isCutOff = longTailOf(reply) !== undefined;
  let length = records.length * (answerBytes + (cutoffsMs === undefined ? 0 : cutoffBytes));
  for (const refusal of refused.values()) length += refusal.length;
  if (!isCutOff) for (const record of records) length += record?.length ?? 0;
  const writer = beginFrame(header, kinds.claimed, length);
  for (const [index, record] of records.entries()) {
    writer.uint48(floorsMs[index] ?? 0);
    const refusal = refused.get(index);
    const ofRecord = record === undefined ? (unsure.has(index) ? askForRecord : 0) : recordFollows;
    const what = refusal === undefined ? ofRecord : refusalFollows;
    if (cutoffsMs === undefined) writer.uint8(what);
    else writer.uint8(what | cutoffFollows).uint48(cutoffsMs[index] ?? 0);
    if (refusal !== undefined) writer.bytes(refusal);
    else if (record !== undefined && !isCutOff) writer.range(record);
  }
  return writer.frame;
}

function decodePromise(bytes: Uint8Array, partitioner: Partitioner): PromiseReply {
  const reader = bodyReader(bytes);
  const records: (StoredRecord | undefined)[] = [];
  const floorsMs: number[] = [];
  const cutoffsMs: number[] = [];
  const unsure = new Set<number>();
  const refusals: RefusedRecord[] = [];
  while (reader.restBytes > 0) {
    const index = records.length;
    if (index >= limits.keysPerMessageMax)
      throw invalidFrame(`a Paxos promise has more than ${index} entries`);
    floorsMs.push(reader.uint48());
    const flags = reader.uint8();
    const what = flags & ~cutoffFollows;
    cutoffsMs.push(flags === what ? 0 : reader.uint48());
    if (what > refusalFollows || what === 3) throw invalidFrame(`a Paxos promise has invalid flags ${what}`);
    if (what === refusalFollows) refusals.push({ index, ...readRefusal(reader) });
    if (what === askForRecord) unsure.add(index);
    records.push(what === recordFollows ? readRecord(bytes, reader, partitioner) : undefined);
  }
  const reply = { kind: 'claimed', records, unsure, refusals, floorsMs } as const;
  return cutoffsMs.some((cutoffMs) => cutoffMs > 0) ? { ...reply, cutoffsMs } : reply;
}

export const prepareRequest = formOf('claim', kinds.claim, encodePrepare, decodePrepare);
export const promiseReply = formOf('claimed', kinds.claimed, encodePromise, decodePromise);

const leaseFields = { timeoutMs, key: tokenKey };

export const leaseRequests = formsOf<LeaseRequest>({
  'take-turn': [6, leaseFields],
  'end-turn': [7, leaseFields],
});
export const leaseReplies = formsOf<LeaseReply>({ turn: [135, { isWanted: flag }] });
