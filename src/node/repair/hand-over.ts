/**
 * Transfers records to a replica, so that this node can delete its own copies. This is used for hints, and for records in partitions that
 * this node does not own.
 *
 * The receiver fsyncs the records before it replies, regardless of the durability setting. Otherwise a record that was on disk could end up
 * only in memory.
 */

import type { NodeId } from '../../core/config.ts';
import type { ErrorCode } from '../../core/errors.ts';
import { buildRun } from '../../core/record/entry-run.ts';
import type { StoredRecord } from '../../core/record/record.ts';
import type { PutRequest, RefusedRecord } from '../../protocol/messages.ts';
import type { NodeContext } from '../quorum/node-context.ts';

export type HandOverResult =
  /**
   * The receiver replied. `refusals` has an error code for each record, or undefined if the receiver now has that version or a later one.
   */
  | { readonly kind: 'answered'; readonly refusals: readonly (ErrorCode | undefined)[] }
  /** The transfer failed, and it is unknown which records the receiver has stored. */
  | { readonly kind: 'failed'; readonly code: ErrorCode; readonly reason: string };

/** Transfers records to `receiverId`, which may be this node. Never rejects. */
export async function handOver(
  nodeContext: NodeContext,
  receiverId: NodeId,
  records: readonly StoredRecord[],
  path: PutRequest['path'] = 'handoff',
): Promise<HandOverResult> {
  const { rpc, config, replica, checksum } = nodeContext;
  const run = buildRun(records, checksum);
  if (receiverId === config.id) {
    const refusals = await replica.putDurably(run, {
      origin: replica.arrivals.encodeOrigin(path, receiverId),
      path,
    });
    return { kind: 'answered', refusals: toErrorCodes(refusals, records.length) };
  }
  const request = { kind: 'put', hintFor: undefined, path, ageMsMax: undefined, run } as const;
  const result = await rpc.callOne(receiverId, request, config.timing.requestTimeoutMs);
  if (result.kind === 'refused')
    return { kind: 'failed', code: result.code, reason: `${result.code}: ${result.message}` };
  if (result.kind !== 'stored') return { kind: 'failed', code: 'REQUEST_TIMEOUT', reason: result.kind };
  if (result.count !== records.length)
    return { kind: 'failed', code: 'FRAME_INVALID', reason: 'the reply does not match the request' };
  return { kind: 'answered', refusals: toErrorCodes(result.refusals, records.length) };
}

/** Returns one entry per record: the error code if the record was refused, or undefined if it was accepted. */
function toErrorCodes(refusals: readonly RefusedRecord[], recordCount: number): (ErrorCode | undefined)[] {
  const codes = new Array<ErrorCode | undefined>(recordCount).fill(undefined);
  for (const { index, code } of refusals) codes[index] = code;
  return codes;
}

/**
 * Whether this node may delete its copy of a record, given the receiver's reply. It may if the record was accepted, or refused as older
 * than the tombstone floor (`STALE_VERSION`). Such a record is obsolete, because all replicas have already converged up to that
 * time.
 */
export function canDeleteCopy(refusal: ErrorCode | undefined): boolean {
  return refusal === undefined || refusal === 'STALE_VERSION';
}

/** Splits records into batches within the limits. A record larger than `bytesMax` gets a batch of its own. */
export function splitIntoBatches(
  records: readonly StoredRecord[],
  batchLimits: { readonly recordsMax: number; readonly bytesMax: number },
): StoredRecord[][] {
  const batches: StoredRecord[][] = [];
  let batch: StoredRecord[] = [];
  let bytes = 0;
  for (const record of records) {
    const isFull = batch.length >= batchLimits.recordsMax || bytes + record.length > batchLimits.bytesMax;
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
