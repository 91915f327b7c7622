/**
 * The RPCs that advance tombstone floors.
 *
 * For the partitions that it leads, a node first asks every member for its closed timestamp. It then checks that the
 * replicas hold the same versions up to the lowest closed timestamp (`partition-sums` in anti-entropy-messages.ts). Finally it sends the
 * new floors to all members.
 */

import type { NodeId } from '../core/config.ts';
import { limits } from '../core/limits.ts';
import { partitionFloorField, type PartitionFloor } from './anti-entropy-messages.ts';
import { defineCodecs, parseNodeId, timeoutMs } from './codec-table.ts';
import { listOf, shortText, uint32, uint48, type Field } from '../core/bytes/field-codecs.ts';

export type FloorRequest =
  | { readonly kind: 'floor-report'; readonly timeoutMs: number }
  | {
      readonly kind: 'raise-floors';
      readonly timeoutMs: number;
      /** The new floors; at most `limits.floorsPerMessage`. */
      readonly floors: readonly PartitionFloor[];
    };

export interface FloorReport {
  readonly kind: 'floor-report';
  /**
   * The sender's closed timestamp. The sender promises, even across restarts, not to coordinate or accept any new write or hint with a
   * timestamp at or below this time.
   */
  readonly closedTimestampMs: number;
  /** The oldest hint that the sender stores, by timestamp. */
  readonly oldestHint: { readonly target: NodeId; readonly wallMs: number } | undefined;
  /** Partitions that the sender does not own but still has records for. These records may be arbitrarily old. */
  readonly foreignPartitions: readonly number[];
}

export type FloorReply = FloorReport | { readonly kind: 'floors-raised'; readonly dropped: number };

/** Encodes the absence of a hint as time 0 and an empty target. */
const oldestHint: Field<FloorReport['oldestHint']> = {
  bytes: (hint) => 7 + (hint?.target.length ?? 0),
  write: (writer, hint) => shortText.write(writer.uint48(hint?.wallMs ?? 0), hint?.target ?? ''),
  read: (reader) => {
    const wallMs = reader.uint48();
    const target = shortText.read(reader);
    return target === '' ? undefined : { target: parseNodeId(target), wallMs };
  },
};

export const floorRequestCodecs = defineCodecs<FloorRequest>({
  'floor-report': [24, { timeoutMs }],
  'raise-floors': [25, { timeoutMs, floors: listOf(partitionFloorField, limits.floorsPerMessage) }],
});

export const floorReplyCodecs = defineCodecs<FloorReply>({
  'floor-report': [
    152,
    { closedTimestampMs: uint48, oldestHint, foreignPartitions: listOf(uint32, limits.partitionsMax) },
  ],
  'floors-raised': [153, { dropped: uint32 }],
});
