/**
 * The RPCs that raise tombstone floors. The tombstone floor is the garbage collection watermark: tombstones with timestamps up to it
 * may be purged.
 *
 * The leader of some partitions asks every member for its closed timestamp, and checks that the replicas hold the same versions up to
 * the lowest of these timestamps (`partition-sums` in anti-entropy-messages.ts). Then it sends the new floors to all members.
 */

import type { NodeId } from '../core/config.ts';
import { limits } from '../core/limits.ts';
import { partitionFloor, type PartitionFloor } from './anti-entropy-messages.ts';
import { formsOf, nodeIdIn, timeoutMs } from './message-form.ts';
import { items, shortText, uint32, uint48, type Field } from '../core/fields.ts';

export type FloorRequest =
  | { readonly kind: 'floor-report'; readonly timeoutMs: number }
  | {
      readonly kind: 'raise-floors';
      readonly timeoutMs: number;
      /** At most `limits.floorsPerMessage`. */
      readonly floors: readonly PartitionFloor[];
    };

export interface FloorReport {
  readonly kind: 'floor-report';
  /**
   * The sender's closed timestamp, which holds across restarts: it will coordinate no more writes with
   * timestamps up to this time, and accepts no new writes or hints with such timestamps.
   */
  readonly promiseMs: number;
  /** The hint with the earliest timestamp that the sender keeps. */
  readonly oldestHint: { readonly target: NodeId; readonly wallMs: number } | undefined;
  /** Partitions of which the sender holds records without owning them. These records may have any age. */
  readonly foreign: readonly number[];
}

export type FloorReply = FloorReport | { readonly kind: 'floors-raised'; readonly dropped: number };

/** Without a hint, its time is 0 and its target is empty. */
const oldestHint: Field<FloorReport['oldestHint']> = {
  bytes: (hint) => 7 + (hint?.target.length ?? 0),
  write: (writer, hint) => shortText.write(writer.uint48(hint?.wallMs ?? 0), hint?.target ?? ''),
  read: (reader) => {
    const wallMs = reader.uint48();
    const target = shortText.read(reader);
    return target === '' ? undefined : { target: nodeIdIn(target), wallMs };
  },
};

export const floorRequests = formsOf<FloorRequest>({
  'floor-report': [24, { timeoutMs }],
  'raise-floors': [25, { timeoutMs, floors: items(partitionFloor, limits.floorsPerMessage) }],
});

export const floorReplies = formsOf<FloorReply>({
  'floor-report': [152, { promiseMs: uint48, oldestHint, foreign: items(uint32, limits.partitionsMax) }],
  'floors-raised': [153, { dropped: uint32 }],
});
