/**
 * Transfers records to a replica, so that this node may delete them: hints, and records of partitions that it does not own.
 *
 * The receiver fsyncs the records before it replies, whatever the durability setting: a copy that was on a disk must not end up only in
 * memory.
 */

import type { NodeId } from '../../core/config.ts';
import type { ErrorCode } from '../../core/errors.ts';
import { runOf } from '../../core/record/entry-run.ts';
import type { StoredRecord } from '../../core/record/record.ts';
import type { PutRequest, RefusedRecord } from '../../protocol/messages.ts';
import type { NodeContext } from '../node-context.ts';

/** The result of handing over records. */
export type HandOver =
  /**
   * For each record, the reason for its refusal; undefined if the receiver has that version or a later one.
   */
  | { readonly kind: 'answered'; readonly refusals: readonly (ErrorCode | undefined)[] }
  /** The outcome is unknown for all the records. */
  | { readonly kind: 'failed'; readonly reason: string };

/** Hands records to a node, which may be this one. Never rejects. */
export async function handOver(
  { calls, config, replica, checksum }: Pick<NodeContext, 'calls' | 'config' | 'replica' | 'checksum'>,
  receiver: NodeId,
  records: readonly StoredRecord[],
  path: PutRequest['path'] = 'handoff',
): Promise<HandOver> {
  const run = runOf(records, checksum);
  if (receiver === config.id) {
    const refusals = await replica.takeOver(run, { origin: replica.arrivals.originOf(path, receiver), path });
    return { kind: 'answered', refusals: codesOf(refusals, records.length) };
  }
  const request = { kind: 'put', hintFor: undefined, path, ageMsMax: undefined, run } as const;
  const result = await calls.askOne(receiver, request, config.timing.requestTimeoutMs);
  if (result.kind === 'refused') return { kind: 'failed', reason: `${result.code}: ${result.message}` };
  if (result.kind !== 'stored') return { kind: 'failed', reason: result.kind };
  if (result.count !== records.length)
    return { kind: 'failed', reason: 'the reply does not match the request' };
  return { kind: 'answered', refusals: codesOf(result.refusals, records.length) };
}

/** One code for each record: its refusal, or undefined if it was taken. */
function codesOf(refusals: readonly RefusedRecord[], records: number): (ErrorCode | undefined)[] {
  const codes = new Array<ErrorCode | undefined>(records).fill(undefined);
  for (const { index, code } of refusals) codes[index] = code;
  return codes;
}

/**
 * True if this node may delete the record. A record below the tombstone GC watermark (`STALE_VERSION`) is obsolete: all replicas have
 * already converged up to that time.
 */
export function isSettled(refusal: ErrorCode | undefined): boolean {
  return refusal === undefined || refusal === 'STALE_VERSION';
}

/** Splits records into batches within the limits. A record larger than `bytesMax` gets a batch of its own. */
export function cutIntoBatches(
  records: readonly StoredRecord[],
  limit: { readonly recordsMax: number; readonly bytesMax: number },
): StoredRecord[][] {
  const batches: StoredRecord[][] = [];
  let batch: StoredRecord[] = [];
  let bytes = 0;
  for (const record of records) {
    const isFull = batch.length >= limit.recordsMax || bytes + record.length > limit.bytesMax;
    if (isFull && batch.length > 0) {
      batches.push(batch);
      batch = [];
      bytes = 0;
    }
    batch.push(record);
    bytes += record.length;
  }
  if (batch.length > 0) batches.push(batch);
  return batches;
}
