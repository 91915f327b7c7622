/**
 * Messages that distribute and vote on the cluster record. They are accepted in any epoch. They are rare, so
 * their body is JSON.
 *
 *   26 record   u32 timeout ms · {"step":"ask"} or "tell", "prepare", "accept", with its other fields
 *  154 record   {"version":7,"disk":"k3f9xa",…}
 */

import type { NodeId, QuorumSettings } from '../core/config.ts';
import type { Ballot, Proposal, Voter } from '../core/cluster/ballot.ts';
import type { ClusterRecord } from '../core/cluster/cluster-record.ts';
import { parseClusterRecord, serializeClusterRecord } from '../core/cluster/cluster-record-json.ts';
import { isNodeId } from '../core/config.ts';
import { defineCodec, readJsonObject } from './codec-table.ts';
import { beginFrame, bodyReader, invalidFrame, type MessageHeader } from './message-frame.ts';

/**
 * `ask` requests the newest cluster record, and `tell` sends one. `prepare` and `accept` are the Paxos phases that choose the record with
 * the given `version`.
 */
export type ClusterRecordAction =
  | { readonly step: 'ask' }
  | { readonly step: 'tell'; readonly record: ClusterRecord }
  | { readonly step: 'prepare'; readonly version: number; readonly ballot: Ballot }
  | ({ readonly step: 'accept'; readonly version: number } & Proposal);

export type ClusterRecordRequest = ClusterRecordAction & {
  readonly kind: 'record';
  readonly timeoutMs: number;
};

export interface ClusterRecordReply extends Omit<Voter, 'id'> {
  readonly kind: 'record';
  /** The sender's cluster record, included if the requester's copy may be older. */
  readonly record?: ClusterRecord;
  /** Whether the prepare or accept succeeded. */
  readonly isTaken: boolean;
  /** The members that the sender can reach. */
  readonly hears: readonly NodeId[];
  /** The sender's software version. */
  readonly program?: string | undefined;
  /** The sender's N, R and W, in the reply to `ask`. */
  readonly quorum?: QuorumSettings | undefined;
  /** Whether the sender is configured for manual upgrades, in which only an operator raises the compatibility level. */
  readonly awaitsOperator?: boolean;
  /** The highest ballot that the sender has promised. */
  readonly promised?: Ballot;
  /** The last proposal that the sender accepted. */
  readonly accepted?: Proposal;
}

export const clusterRecordKinds = { request: 26, reply: 154 } as const;

const encoder = new TextEncoder();

function encodeRecordRequest(header: MessageHeader, request: ClusterRecordRequest): Uint8Array {
  const { kind: _, timeoutMs, ...action } = request;
  const text = encoder.encode(serializeBody(action, 'record' in action ? action.record : undefined));
  return beginFrame(header, clusterRecordKinds.request, 4 + text.length)
    .uint32(timeoutMs)
    .bytes(text).output;
}

/** Throws `FRAME_INVALID` or `RECORD_INVALID`. */
function decodeRecordRequest(bytes: Uint8Array): ClusterRecordRequest {
  const reader = bodyReader(bytes);
  const timeoutMs = reader.uint32();
  const fields = readJsonObject(reader);
  const { step, version, ballot, record } = fields;
  const base = { kind: 'record', timeoutMs } as const;
  if (step === 'ask') return { ...base, step };
  if (step === 'tell') return { ...base, step, record: parseRecord(record) };
  if (typeof version !== 'number') throw invalidFrame('a cluster record request has no version');
  if (step === 'prepare') return { ...base, step, version, ballot: parseBallot(ballot) };
  if (step === 'accept')
    return { ...base, step, version, ballot: parseBallot(ballot), record: parseRecord(record) };
  throw invalidFrame('unknown kind of cluster record request');
}

function encodeRecordReply(header: MessageHeader, reply: ClusterRecordReply): Uint8Array {
  const { kind: _, accepted, ...fields } = reply;
  const text = encoder.encode(
    serializeBody(
      { ...fields, ...(accepted && { ballot: accepted.ballot }) },
      fields.record,
      accepted?.record,
    ),
  );
  return beginFrame(header, clusterRecordKinds.reply, text.length).bytes(text).output;
}

/** Throws `FRAME_INVALID` or `RECORD_INVALID`. */
function decodeRecordReply(bytes: Uint8Array): ClusterRecordReply {
  const fields = readJsonObject(bodyReader(bytes));
  const { record, disk, isFirstDisk, isTaken, hears, program, awaitsOperator } = fields;
  const { promised, ballot, accepted, quorum } = fields;
  if (typeof disk !== 'string') throw invalidFrame('a cluster record reply has no disk id');
  return {
    kind: 'record',
    disk,
    isFirstDisk: isFirstDisk === true,
    isTaken: isTaken === true,
    hears: Array.isArray(hears) ? hears.filter((id: unknown) => typeof id === 'string').filter(isNodeId) : [],
    ...(typeof program === 'string' ? { program } : {}),
    ...(quorum === undefined ? {} : { quorum: parseQuorum(quorum) }),
    ...(awaitsOperator === true ? { awaitsOperator } : {}),
    ...(record === undefined ? {} : { record: parseRecord(record) }),
    ...(promised === undefined ? {} : { promised: parseBallot(promised) }),
    ...(accepted === undefined
      ? {}
      : { accepted: { ballot: parseBallot(ballot), record: parseRecord(accepted) } }),
  };
}

export const clusterRecordRequestCodec = defineCodec(
  'record',
  clusterRecordKinds.request,
  encodeRecordRequest,
  decodeRecordRequest,
);
export const clusterRecordReplyCodec = defineCodec(
  'record',
  clusterRecordKinds.reply,
  encodeRecordReply,
  decodeRecordReply,
);

/** Serializes the fields as JSON, and the cluster records with `serializeClusterRecord`. */
function serializeBody(fields: object, record: ClusterRecord | undefined, accepted?: ClusterRecord): string {
  const fieldsJson = JSON.stringify({ ...fields, record: undefined }).slice(1, -1);
  const records = [
    ...(record === undefined ? [] : [`"record":${serializeClusterRecord(record)}`]),
    ...(accepted === undefined ? [] : [`"accepted":${serializeClusterRecord(accepted)}`]),
  ];
  return `{${[fieldsJson, ...records].filter((text) => text !== '').join(',')}}`;
}

function parseRecord(value: unknown): ClusterRecord {
  return parseClusterRecord(JSON.stringify(value));
}

function parseBallot(value: unknown): Ballot {
  const { round, node, incarnation }: { readonly [name in keyof Ballot]?: unknown } =
    typeof value === 'object' && value !== null ? value : {};
  if (!isInteger(round) || !isInteger(incarnation) || typeof node !== 'string' || !isNodeId(node)) {
    throw invalidFrame('a ballot must have a valid round, node id and incarnation');
  }
  return { round, node, incarnation };
}

function isInteger(value: unknown): value is number {
  return typeof value === 'number' && Number.isSafeInteger(value);
}

function parseQuorum(value: unknown): QuorumSettings {
  const { n, r, w } = (value ?? {}) as Readonly<Record<string, unknown>>;
  if (typeof n === 'number' && typeof r === 'number' && typeof w === 'number') return { n, r, w };
  throw invalidFrame('a cluster record reply has invalid quorums');
}
